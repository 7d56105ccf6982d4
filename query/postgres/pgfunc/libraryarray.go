package pgfunc

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func arraySignatures() []Signature {
	var o overloadSet
	o.template("array_length", "", "(anyarray, int4) int4", "pg_array_length($*)")
	o.template("array_ndims", "", "(anyarray) int4", "nullif(pg_array_ndims($1), 0)")
	o.template("cardinality", "", "(anyarray) int4", "pg_cardinality($1)")
	o.scalar("array_lower", "", "(anyarray, int4) int4", bounded("(CASE WHEN pg_array_length($*) > 0 THEN $L END)"))
	o.scalar("array_upper", "", "(anyarray, int4) int4", bounded("(pg_array_length($*) + $L - 1)"))
	o.scalar("array_dims", "", "(anyarray) text", bounded("nullif(pg_array_dims($1, $L), '')"))
	o.scalar("array_position", "", "(anyarray, anyelement) int4", flat(bounded("pg_$n($*, $L)")))
	o.scalar("array_position", "", "(anyarray, anyelement, int4) int4", flat(bounded("pg_$n($1, $2, $L, $3)")))
	o.scalar("array_positions", "", "(anyarray, anyelement) _int4", flat(bounded("CAST(pg_$n($*, $L) AS INTEGER[])")))
	o.template("@>", "", "(anyarray, anyarray) bool", "pg_array_contains($*)")
	o.template("<@", "", "(anyarray, anyarray) bool", "pg_array_contains($2, $1)")
	o.template("&&", "", "(anyarray, anyarray) bool", "pg_array_overlap($*)")
	o.scalar("array_cat", "", "(anyarray, anyarray) anyarray", rebuilt("pg_array_cat($*)"))
	o.scalar("array_append", "", "(anyarray, anyelement) anyarray", rebuilt("pg_array_cat($1, ARRAY[$2])"))
	o.scalar("array_prepend", "", "(anyelement, anyarray) anyarray", swapped(rebuilt("pg_array_cat(ARRAY[$2], $1)")))
	for _, s := range o[len(o)-3:] {
		o.scalar("||", "", s.Declaration[strings.Index(s.Declaration, "("):], s.Emit)
	}
	o.scalar("array_remove", "", "(anyarray, anyelement) anyarray", rebuilt("pg_array_replace($*)"))
	o.scalar("array_replace", "", "(anyarray, anyelement, anyelement) anyarray", rebuilt("pg_array_replace($*)"))
	o.scalar("array_to_string", "", "(anyarray, text, text?) text", arrayToString)
	return o
}

func countsFromZero(array Expr) bool { return array.fromVector || isVectorType(array.Type) }

// bounded is spelled for a template in which $L is the lower bound of the first argument.
func bounded(template string) emitter {
	return func(e *Env, c Call) (Result, error) {
		lower := "1"
		if countsFromZero(c.Args[0]) {
			lower = "0"
		}
		return e.spell(strings.ReplaceAll(template, "$L", lower), c)
	}
}

// flat restricts f to one-dimensional arrays of scalars.
func flat(f emitter) emitter {
	return func(e *Env, c Call) (Result, error) {
		if slices.ContainsFunc(c.Args, func(x Expr) bool {
			return x.Type.IsArray() && x.Type.Element().IsArray() || baseOf(x.Type).OID == pgvalue.Record
		}) {
			return Result{}, notSupported("%s with a multidimensional array or with records", c.Name)
		}
		return f(e, c)
	}
}

// rebuilt converts a JSON array of texts to an array like the first argument.
func rebuilt(template string) emitter {
	return flat(func(e *Env, c Call) (Result, error) {
		r, err := e.spell(template, c)
		element := baseOf(c.Args[0].Type)
		if element.OID != pgvalue.Numeric {
			element = withoutModifier(element)
		}
		r.Expr = arrayOfTexts(r.Node, element)
		r.fromVector = countsFromZero(c.Args[0])
		return r, err
	})
}

func arrayOfTexts(json *sqltree.Node, element pgvalue.Type) Expr {
	return castAs(sqltree.Fill("CAST($1 AS TEXT[])", json), element.Array())
}

func arrayToString(e *Env, c Call) (Result, error) {
	if base := baseOf(c.Args[0].Type); base.OID != pgvalue.Bool {
		item, err := e.textFormat(Expr{Node: LambdaItem, Type: base})
		if err != nil {
			return Result{}, err
		}
		c.Args[0] = mapElements(c.Args[0], item)
	}
	return e.spell("pg_array_to_string($*)", c)
}

func seriesSignatures() []Signature {
	var o overloadSet
	o.set("unnest", "", "(anyarray) anyelement", func(_ *Env, c Call) (Result, error) {
		list := c.Args[0].Node
		for t := c.Args[0].Type.Element(); t.IsArray(); t = t.Element() {
			list = sqltree.Call.With("flatten", list)
		}
		return Result{Expr: Expr{Node: list, Type: baseOf(c.Args[0].Type)}}, nil
	})
	o.set("generate_subscripts", "", "(anyarray, int4) int4", bounded("CAST(range($L, $L + pg_array_length($*)) AS INTEGER[])"))
	o.set("_pg_expandarray", "", "(anyarray) record", flat(func(_ *Env, c Call) (Result, error) {
		array := c.Args[0]
		return Result{Set: []SetColumn{
			setColumn("x", baseOf(array.Type), array.Node),
			setColumn("n", pgvalue.Builtin(pgvalue.Int4), sqltree.Fill("CAST(generate_series(1, len($1)) AS INTEGER[])", array.Node)),
		}}, nil
	}))
	o.set("generate_series", "int4 int8", "(T, T) T", nativeSeries("$*"))
	o.set("generate_series", "int4 int8", "(T, T, T) T", nativeSeries("$1, $2, pg_series_step($3)"))
	o.set("generate_series", "numeric", "(T, T, T?) T", numericSeries)
	o.set("generate_series", timestampTypes, "(T, T, interval) T", timeSeries)
	return o
}

func setColumn(name string, t pgvalue.Type, list *sqltree.Node) SetColumn {
	return SetColumn{Column: pgvalue.Column{Name: name, Type: t}, List: list}
}

func nativeSeries(arguments string) emitter {
	return func(e *Env, c Call) (Result, error) {
		t, call := withoutModifier(c.Args[0].Type), e.fillTemplate("generate_series("+arguments+")", c)
		alias := sqltree.Word.With("pg_series")
		items := sqltree.List.Of(castAs(sqltree.Path.Of(alias, LambdaItem), t).Node)
		from := sqltree.From.Of(sqltree.Columns.Of(sqltree.As.Of(call, alias), sqltree.Group.Of(LambdaItem)))
		return Result{Expr: Expr{Node: castAs(call, t.Array()).Node}, Table: sqltree.Group.Of(sqltree.Query.Of(sqltree.Select.Of(items), from))}, nil
	}
}

func numericSeries(e *Env, c Call) (Result, error) {
	scale := scaleOf(c.Args[0].Type)
	if len(c.Args) == 3 {
		scale = max(scale, scaleOf(c.Args[2].Type))
	}
	t := numericOf(maxDigits, scale, isUnscaled(c.Args[0].Type) || scale > scaleOf(c.Args[0].Type))
	r, err := spelled("pg_numeric_series($1, $2, $3)", "1")(e, c)
	r.Node, r.Type = arrayOfTexts(r.Node, t).Node, t
	return r, err
}

// timeSeries leaves positive constant steps to DuckDB, whose series have no limit.
func timeSeries(e *Env, c Call) (Result, error) {
	t, step := withoutModifier(c.Args[0].Type), c.Args[2].Constant
	if e = e.zoneFor(t); step != nil && *step != "00:00:00" && !strings.Contains(*step, "-") && (e.IsUTC() || !strings.Contains(*step, " ")) {
		return nativeSeries("CAST($1 AS TIMESTAMP), CAST($2 AS TIMESTAMP), $3")(e, c)
	}
	r, err := e.spell("pg_time_series$Z($*)", c)
	r.Node = arrayOfTexts(r.Node, t).Node
	return r, err
}
