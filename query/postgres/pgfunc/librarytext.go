package pgfunc

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgeval"
)

func textSignatures() []Signature {
	var o overloadSet
	o.template("||", "text bytea", "(T, T) T", "CAST($1 || $2 AS $T)")
	o.scalar("||", "", "(text, anynonarray) text", converting((*Env).castToText, spelled("CAST($1 || $2 AS TEXT)")))
	o.scalar("||", "", "(anynonarray, text) text", converting((*Env).castToText, spelled("CAST($1 || $2 AS TEXT)")))
	o.template("length char_length character_length", "", "(text) int4", "CAST(length($1) AS INTEGER)")
	o.scalar("octet_length", "text bpchar", "(T) int4", withPadding(spelled("CAST(strlen($1) AS INTEGER)")))
	o.template("bit_length", "", "(text) int4", "CAST(8 * strlen($1) AS INTEGER)")
	o.template("lower md5", "", "(text) text", "$n($1)")
	o.template("upper initcap reverse", "", "(text) text", "pg_$n($1)")
	o.template("ascii", "", "(text) int4", "ascii($1)")
	o.template("hashtextextended", "", "(text, int8) int8", "pg_$n($*)")
	o.template("hashtext", "", "(text) int4", "pg_$n($1)")
	o.template("chr", "", "(int4) text", "pg_chr($1)")
	o.scalar("btrim", "", "(text, text?) text", spelled("trim($1, $2)", "' '"))
	o.scalar("ltrim rtrim", "", "(text, text?) text", spelled("$n($1, $2)", "' '"))
	o.template("left right repeat", "", "(text, int4) text", "$n($*)")
	o.template("lpad rpad", "", "(text, int4, text?) text", "pg_$n($*)")
	o.template("replace translate", "", "(text, text, text) text", "$n($*)")
	o.template("strpos position", "", "(text, text) int4", "CAST(strpos($*) AS INTEGER)")
	o.template("starts_with ^@", "", "(text, text) bool", "starts_with($*)")
	o.scalar("substr substring", "", "(text, int4, int4?) text", substring)
	o.template("overlay", "", "(text, text, int4, int4?) text", "pg_overlay($*)")
	o.template("split_part", "", "(text, text, int4) text", "pg_split_part($*)")
	o.template("string_to_array", "", "(text, text, text?) _text", "CAST(pg_string_to_array($*) AS TEXT[])")
	o.set("string_to_table", "", "(text, text, text?) text", spelled("CAST(pg_string_to_array($*) AS TEXT[])"))
	return o
}

// substring uses Kalam's function where the positions are known to be positive.
func substring(e *Env, c Call) (Result, error) {
	for _, x := range c.Args[1:] {
		if n, _ := x.integer(); n < 1 {
			return e.spell("pg_substr($*)", c)
		}
	}
	return e.spell("substr($*)", c)
}

func formatSignatures() []Signature {
	var o overloadSet
	o.scalar("concat", "", "(any...) text", converting((*Env).textFormat, spelled("concat($*)")))
	o.scalar("concat_ws", "", "(text, any...) text", converting((*Env).textFormat, spelled("concat_ws($*)")))
	o.scalar("format", "", "(text, any?...) text", converting((*Env).textFormat, spelled("pg_format($*)")))
	o.template("quote_ident", "", "(text) text", "pg_quote_ident($1)")
	o.scalar("quote_literal", "", "(any) text", converting((*Env).castToText, spelled("pg_quote_literal($1)")))
	o.scalar("quote_nullable", "", "(any) text", converting((*Env).castToText, spelled("coalesce(pg_quote_literal($1), 'NULL')")))
	o.template("to_hex", "", "(int4) text", "pg_to_hex($1, 32)")
	o.template("to_hex", "", "(int8) text", "pg_to_hex($1, 64)")
	o.template("to_char", numberTypes, "(T, text) text", "pg_number_to_char($*)")
	o.template("to_char", "timestamp interval", "(T, text) text", "pg_time_to_char($*)")
	o.scalar("to_char", "", "(timestamptz, text) text", spelled("pg_time_to_char$Z($*)"))
	o.template("to_date", "", "(text, text) date", "pg_to_date($*)")
	o.scalar("to_timestamp", "", "(text, text) timestamptz", spelled("pg_to_timestamp$Z($*)"))
	return o
}

func byteaSignatures() []Signature {
	var o overloadSet
	o.template("length octet_length", "", "(bytea) int4", "pg_bytea_length($1)")
	o.template("bit_length", "", "(bytea) int4", "(8 * pg_bytea_length($1))")
	o.template("substr substring", "", "(bytea, int4, int4?) bytea", "pg_bytea_substr($*)")
	o.template("overlay", "", "(bytea, bytea, int4, int4?) bytea", "pg_bytea_overlay($*)")
	o.template("position", "", "(bytea, bytea) int4", "pg_bytea_position($*)")
	o.template("int4send", "", "(int4) bytea", "pg_decode(pg_lpad(pg_to_hex($1, 32), 8, '0'), 'hex')")
	o.template("int8send", "", "(int8) bytea", "pg_decode(pg_lpad(pg_to_hex($1, 64), 16, '0'), 'hex')")
	o.template("uuid_send", "", "(uuid) bytea", "pg_decode(replace(CAST($1 AS TEXT), '-', ''), 'hex')")
	o.template("get_byte", "", "(bytea, int4) int4", "pg_get_byte($*)")
	o.template("set_byte", "", "(bytea, int4, int4) bytea", "pg_set_byte($*)")
	o.template("get_bit", "", "(bytea, int8) int4", "pg_get_bit($*)")
	o.template("set_bit", "", "(bytea, int8, int4) bytea", "pg_set_bit($*)")
	o.template("encode convert_from", "", "(bytea, text) text", "pg_$n($*)")
	o.template("decode convert_to", "", "(text, text) bytea", "pg_$n($*)")
	o.template("md5", "", "(bytea) text", "pg_encode(pg_md5($1), 'hex')")
	o.template("sha224 sha256 sha384 sha512", "", "(bytea) bytea", "pg_$n($1)")
	return o
}

func patternSignatures() []Signature {
	var o overloadSet
	o.scalar("~~ !~~ ~~* !~~*", "text bpchar", "(T, text) bool", withPadding(like))
	o.scalar("~ !~ ~* !~*", "text bpchar", "(T, text) bool", withPadding(regexpOperator))
	o.scalar("like_escape", "", "(text, text) text", escaping(pgeval.LikeEscape))
	o.scalar("similar_to_escape", "", "(text, text?) text", escaping(pgeval.SimilarToEscape))
	o.template("substring", "", "(text, text) text", "pg_regexp_substring($*, '')")
	o.template("substring", "", "(text, text, text) text", "pg_similar_substring($*)")
	o.template("regexp_count", "", "(text, text) int4", "pg_$n($*, '')")
	o.template("regexp_substr", "", "(text, text) text", "pg_$n($*, '')")
	o.scalar("regexp_like", "", "(text, text, text?) bool", spelled("pg_$n($1, $2, $3)", "''"))
	o.scalar("regexp_replace", "", "(text, text, text, text?) text", spelled("pg_$n($1, $2, $4, $3)", "''"))
	o.scalar("regexp_match", "", "(text, text, text?) _text", spelled("CAST(pg_$n($1, $2, $3) AS TEXT[])", "''"))
	o.set("regexp_matches", "", "(text, text, text?) _text", spelled("CAST(pg_$n($1, $2, $3) AS TEXT[][])", "''"))
	split := spelled("CAST(pg_regexp_split($1, $2, $3) AS TEXT[])", "''")
	o.scalar("regexp_split_to_array", "", "(text, text, text?) _text", split)
	o.set("regexp_split_to_table", "", "(text, text, text?) text", split)
	return o
}

// like omits ESCAPE where it can, because only a plain pattern can use an index.
func like(e *Env, c Call) (Result, error) {
	op := strings.NewReplacer("!", "NOT ", "~~*", "ILIKE", "~~", "LIKE").Replace(c.Name)
	if pattern := c.Args[1].Constant; pattern != nil && !strings.Contains(*pattern, `\`) {
		return e.spell("($1 "+op+" $2)", c)
	}
	return e.spell("($1 "+op+` $2 ESCAPE '\')`, c)
}

func regexpOperator(e *Env, c Call) (Result, error) {
	flags := strings.Repeat("i", strings.Count(c.Name, "*"))
	template := "pg_regexp_like($*, '" + flags + "')"
	if pattern := c.Args[1].Constant; pattern != nil {
		if portable, ok := pgeval.PortableRegexp(*pattern, flags); ok {
			template, c.Args[1] = "regexp_matches($*)", textLiteral(portable)
		}
	}
	if c.Name[0] == '!' {
		template = "(NOT " + template + ")"
	}
	return e.spell(template, c)
}

// escaping rewrites a constant pattern at once.
func escaping(rewrite func(pattern, escape string) (string, error)) emitter {
	return func(e *Env, c Call) (Result, error) {
		if len(c.Args) == 1 {
			c.Args = append(c.Args, textLiteral(`\`))
		}
		const longest = 4096 // nested calls could double the pattern each time
		pattern, escape := c.Args[0].Constant, c.Args[1].Constant
		if pattern == nil || escape == nil || len(*pattern) > longest {
			return e.spell("pg_$n($*)", c)
		}
		rewritten, err := rewrite(*pattern, *escape)
		return Result{Expr: textLiteral(rewritten)}, err
	}
}
