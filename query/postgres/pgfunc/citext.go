package pgfunc

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

// A citext is held as it was written, and compared in lower case.

// IsCitext reports whether t is citext or an array of it.
func IsCitext(t pgvalue.Type) bool { return baseOf(t).OID == pgvalue.Citext }

// IgnoresCase is like IsCitext, but also looks at the fields of a row.
func IgnoresCase(t pgvalue.Type) bool {
	return IsCitext(t) || slices.ContainsFunc(baseOf(t).Fields, func(f pgvalue.Column) bool { return IgnoresCase(f.Type) })
}

// Folded returns the value by which a citext is compared. It returns other types unchanged.
func Folded(x Expr) Expr {
	switch {
	case !IgnoresCase(x.Type):
		return x
	case x.Type.Name != nil:
		return Ordered(x)
	case x.Type.IsArray():
		return mapElements(x, Folded(Expr{Node: LambdaItem, Type: baseOf(x.Type)}))
	case x.Type.OID == pgvalue.Record:
		return foldedRecord(x)
	}
	return Expr{Node: sqltree.Call.With("lower", x.Node), Type: x.Type}
}

func foldedRecord(x Expr) Expr {
	fields := make([]*sqltree.Node, len(x.Type.Fields))
	for i, f := range x.Type.Fields {
		name := "f" + strconv.Itoa(i+1)
		fields[i] = sqltree.Field.With(name, Folded(Expr{Node: sqltree.Call.With("struct_extract", x.Node, sqltree.String.With(name)), Type: f.Type}).Node)
	}
	return Expr{Node: sqltree.Fill("(CASE WHEN $1 IS NOT NULL THEN $2 END)", x.Node, sqltree.Call.With(parse.RecordFunction, fields...)), Type: x.Type}
}

func citextSignatures() []Signature {
	var o overloadSet
	for _, pattern := range []string{"citext", "text"} {
		for operators, f := range map[string]emitter{"~~ !~~": like, "~ !~": regexpOperator} {
			o.scalar(operators, pattern, "(citext, T) bool", func(e *Env, c Call) (Result, error) {
				c.Name += "*"
				return f(e, c)
			})
		}
	}
	o.aggregate("min max", "", "(citext) citext", "arg_$n$($1, lower($1)$)")
	o.template("strpos", "", "(citext, citext) int4", "CAST(strpos(lower($1), lower($2)) AS INTEGER)")
	o.template("translate", "", "(citext, citext, text) text", "translate(translate($1, lower($2), $3), pg_upper($2), $3)")
	o.template("replace", "", "(citext, citext, citext) text", "pg_regexp_replace($1, $2, 'giq', $3)")
	o.template("split_part", "", "(citext, citext, int4) text", "list_extract(CAST(pg_regexp_split($1, $2, 'iq') AS TEXT[]), $3)")
	o.scalar("regexp_match regexp_split_to_array", "", "(citext, citext, text?) _text", withoutCase(2))
	o.scalar("regexp_replace", "", "(citext, citext, text, text?) text", withoutCase(3))
	o.set("regexp_matches", "", "(citext, citext, text?) _text", withoutCase(2))
	o.set("regexp_split_to_table", "", "(citext, citext, text?) text", withoutCase(2))
	return o
}

// citextParameters has the functions of citextSignatures, each with the number of its leading citext parameters.
var citextParameters = map[string]int{
	"min": 1, "max": 1, "strpos": 2, "translate": 2, "replace": 3, "split_part": 2,
	"regexp_match": 2, "regexp_matches": 2, "regexp_replace": 2, "regexp_split_to_array": 2, "regexp_split_to_table": 2,
}

// HasCitextOverload reports whether the extension citext has a function with a name.
func HasCitextOverload(name string) bool { return citextParameters[name] > 0 }

// CallsCitext reports whether PostgreSQL resolves a call to a function of that extension.
func CallsCitext(c Call) bool {
	leading := c.Args[:min(citextParameters[c.Name], len(c.Args))]
	return slices.ContainsFunc(leading, func(x Expr) bool { return oneOf(x.Type, pgvalue.Citext) }) &&
		!slices.ContainsFunc(leading, func(x Expr) bool { return !oneOf(x.Type, pgvalue.Citext, pgvalue.Unknown) })
}

// withoutCase calls the regexp function for texts, and puts i before its argument with the flags.
func withoutCase(flags int) emitter {
	return func(e *Env, c Call) (Result, error) {
		for i := range c.Args {
			c.Args[i].Type = pgvalue.Builtin(pgvalue.Text)
		}
		if len(c.Args) == flags {
			c.Args = append(c.Args, textLiteral("i"))
		} else {
			c.Args[flags] = exprOf(pgvalue.Text, sqltree.Fill("('i' || $1)", c.Args[flags].Node))
		}
		return e.Call(c)
	}
}

// foldArguments folds the citexts that a function only compares, and refuses one that would have to return them too.
func foldArguments(c Call) error {
	for i, x := range c.Args {
		switch name := c.Name; {
		case !IgnoresCase(x.Type):
			for k, by := range c.Order {
				if IgnoresCase(by.Type) && by.Node.Equal(x.Node) { // PostgreSQL sorts by the argument after its cast
					c.Order[k].Expr = x
				}
			}
		case name == "count" && c.Distinct, isAmong(name, "@> <@ && array_position array_positions"):
			c.Args[i] = Folded(x)
		case c.Distinct && strings.HasSuffix(name, "_agg"), isAmong(name, "array_remove array_replace mode"):
			return notSupported("this use of %s with citext", name)
		}
	}
	return nil
}
