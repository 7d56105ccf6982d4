package pgfunc

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgeval"
)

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
