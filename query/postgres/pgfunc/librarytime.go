package pgfunc

import (
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

const timestampTypes = "timestamp timestamptz"

func clockSignatures() []Signature {
	var o overloadSet
	o.template("now current_timestamp transaction_timestamp statement_timestamp", "", "() timestamptz", "now()")
	o.template("clock_timestamp", "", "() timestamptz", "pg_$n()")
	for name, t := range map[string]string{"current_date": "date", "localtimestamp": "timestamp", "localtime": "time", "current_time": "timetz"} {
		o.scalar(name, t, "() T", func(e *Env, _ Call) (Result, error) { return Result{Expr: e.nowAs(pgvalue.Named(t))}, nil })
	}
	o.scalar("age", timestampTypes, "(T) interval", func(e *Env, c Call) (Result, error) {
		today := e.convertTime(e.nowAs(pgvalue.Builtin(pgvalue.Date)), withoutModifier(c.Args[0].Type))
		return e.Call(Call{Name: "age", Args: []Expr{today, c.Args[0]}})
	})
	return o
}

func (e *Env) nowAs(t pgvalue.Type) Expr {
	return e.convertTime(exprOf(pgvalue.TimestampTZ, sqltree.Fill("now()")), t)
}

func timeOperators() []Signature {
	var o overloadSet
	commutative := func(op, left, right, result string, f emitter) {
		o.scalar(op, "", "("+left+", "+right+") "+result, f)
		o.scalar(op, "", "("+right+", "+left+") "+result, swapped(f))
	}
	shift := func(left, right, result string, f emitter) {
		commutative("+", left, right, result, f)
		o.scalar("-", "", "("+left+", "+right+") "+result, f)
	}
	plain := spelled("($1 $n $2)")
	shift("date", "int4", "date", plain)
	shift("date", "interval", "timestamp", plain)
	shift("time", "interval", "time", plain)
	shift("timestamp", "interval", "timestamp", plain)
	shift("timestamptz", "interval", "timestamptz", shiftInstant)
	commutative("+", "date", "time", "timestamp", spelled("($1 + pg_time_diff($2, CAST('00:00:00' AS TIME)))"))
	commutative("*", "interval", "float8", "interval", spelled("pg_interval_mul($*)"))
	o.template("/", "", "(interval, float8) interval", "pg_interval_div($*)")
	o.template("+", "interval", "(T, T) T", "pg_interval_add($*)")
	o.template("-", "interval", "(T, T) T", "pg_interval_add($1, pg_interval_neg($2))")
	o.template("-", "interval", "(T) T", "pg_interval_neg($1)")
	o.template("-", "date", "(T, T) int4", "pg_date_diff($*)")
	o.template("-", "time "+timestampTypes, "(T, T) interval", "pg_time_diff($*)")
	return o
}

// shiftInstant uses Kalam's operator for an interval of a fixed length.
func shiftInstant(e *Env, c Call) (Result, error) {
	if text := c.Args[1].Constant; text != nil {
		v, err := pgvalue.ParseText(*text, c.Args[1].Type, e.Zone)
		if months, days, _ := v.IntervalParts(); err == nil && months == 0 && (days == 0 || e.IsUTC()) {
			return e.spell("($1 $n $2)", c)
		}
	}
	if c.Name == "-" {
		return e.spell("pg_add_interval$Z($1, pg_interval_neg($2))", c)
	}
	return e.spell("pg_add_interval$Z($*)", c)
}

func timeSignatures() []Signature {
	const fields = "int4, int4, int4, int4, int4, float8"
	var o overloadSet
	o.scalar("extract", "date time interval "+timestampTypes, "(text, T) numeric", extractField)
	o.scalar("date_part", "date time interval "+timestampTypes, "(text, T) float8", extractField)
	o.scalar("date_trunc", timestampTypes, "(text, T) T", truncateTime)
	o.template("date_trunc", "timestamptz", "(text, T, text) T", "pg_date_trunc_in_zone($3, $2, $1)")
	o.template("date_trunc", "interval", "(text, T) T", "pg_interval_trunc($2, $1)")
	o.template("date_bin", timestampTypes, "(interval, T, T) T", "CAST(pg_date_bin($*) AS $T)")
	o.scalar("timezone", "", "(text, timestamptz) timestamp", atTimeZone("pg_to_local($2, $1)", "TIMESTAMP"))
	o.scalar("timezone", "", "(text, timestamp) timestamptz", atTimeZone("pg_from_local($2, $1)", "TIMESTAMPTZ"))
	o.template("timezone", "", "(interval, timestamptz) timestamp", "(CAST($2 AS TIMESTAMP) + pg_zone_offset($1))")
	o.template("timezone", "", "(interval, timestamp) timestamptz", "CAST($2 - pg_zone_offset($1) AS TIMESTAMPTZ)")
	o.template("age", "timestamp", "(T, T) interval", "pg_age($*)")
	o.scalar("age", "timestamptz", "(T, T) interval", spelled("pg_age$Z($*)"))
	o.template("isfinite", "date "+timestampTypes, "(T) bool", "isfinite($1)")
	o.template("isfinite", "interval", "(T) bool", "(CASE WHEN $1 IS NOT NULL THEN true END)")
	for _, periods := range []string{"T, T, T, T", "T, interval, T, T", "T, T, T, interval", "T, interval, T, interval"} {
		o.scalar("overlaps", "time "+timestampTypes, "("+periods+") bool", overlaps)
	}
	o.template("justify_hours justify_days justify_interval", "interval", "(T) T", "pg_$n($1)")
	o.template("to_timestamp", "", "(float8) timestamptz", "pg_from_epoch($1)")
	o.template("make_date", "", "(int4, int4, int4) date", "pg_$n($*)")
	o.template("make_time", "", "(int4, int4, float8) time", "pg_$n($*)")
	o.template("make_interval", "", "(int4, "+fields+") interval", "pg_$n($*)")
	o.template("make_timestamp", "", "("+fields+") timestamp", "CAST(pg_$n($*) AS TIMESTAMP)")
	o.scalar("make_timestamptz", "", "("+fields+") timestamptz", spelled("pg_make_timestamp$Z($*)"))
	return o
}

// overlaps compares two periods, whose bounds may be in either order. If one bound is NULL, the other
// is the start.
func overlaps(e *Env, c Call) (r Result, err error) {
	for i := 0; i < len(c.Args); i += 2 {
		from, to := c.Args[i], c.Args[i+1]
		if to.Type.OID == pgvalue.Interval {
			if to, err = e.Operator("+", from, to); err != nil {
				return r, err
			}
		}
		bounds := Call{Args: []Expr{from, to}}
		c.Args[i].Node = e.fillTemplate("least($*)", bounds)
		c.Args[i+1].Node = e.fillTemplate("(CASE WHEN $1 > $2 THEN $1 WHEN $1 <= $2 THEN $2 END)", bounds)
	}
	return e.spell("(CASE WHEN $1 > $3 THEN $1 < $4 OR $2 < $4 WHEN $1 < $3 THEN $3 < $2 OR $4 < $2 "+
		"WHEN $2 IS NOT NULL AND $4 IS NOT NULL THEN true END)", c)
}

// withIntervalFields gives a call of make_interval all its arguments, by position.
func withIntervalFields(c Call) Call {
	names, positional := strings.Fields("years months weeks days hours mins secs"), len(c.Args)-len(c.Names)
	if c.Name != "make_interval" || positional > len(names) {
		return c
	}
	args := slices.Repeat([]Expr{exprOf(pgvalue.Int4, sqltree.Fill("0"))}, len(names))
	copy(args, c.Args[:positional])
	for i, name := range c.Names {
		at := slices.Index(names, name)
		if at < positional {
			return c
		}
		args[at], names[at] = c.Args[positional+i], ""
	}
	c.Args, c.Names = args, nil
	return c
}

// zoneFor returns the environment for a value of type t. Only a timestamptz depends on the zone.
func (e *Env) zoneFor(t pgvalue.Type) *Env {
	if baseOf(t).OID == pgvalue.TimestampTZ || slices.ContainsFunc(t.Fields, func(f pgvalue.Column) bool { return e.zoneFor(f.Type) == e }) {
		return e
	}
	return &Env{Zone: time.UTC, Notation: e.Notation, Functions: e.Functions}
}

func constantUnit(x Expr) string {
	if x.Constant == nil {
		return ""
	}
	return pgeval.Unit(*x.Constant)
}

func isAmong(word, words string) bool { return slices.Contains(strings.Fields(words), word) }

func extractField(e *Env, c Call) (Result, error) {
	if c.Name == "date_part" && c.Args[1].Type.OID == pgvalue.Date {
		c.Args[1] = castAs(c.Args[1].Node, pgvalue.Builtin(pgvalue.Timestamp))
	}
	unit, x, t := constantUnit(c.Args[0]), c.Args[1], pgvalue.Builtin(pgvalue.Float8)
	if e = e.zoneFor(x.Type); c.Name == "extract" {
		t = fieldType(unit, x.Type)
	}
	template, native := "pg_$n$Z($*)", "date_part('"+unit+"', $2)"
	if x.Type.OID == pgvalue.TimestampTZ {
		native = "date_part('" + unit + "', CAST($2 AS TIMESTAMP))"
	}
	switch {
	case !e.IsUTC() && unit != "epoch" || oneOf(x.Type, pgvalue.Interval, pgvalue.Time):
	case unit == "epoch":
		template = "pg_$n($*)"
	case isAmong(unit, "quarter month week day dow isodow doy"), isAmong(unit, "hour minute") && x.Type.OID != pgvalue.Date:
		template = native
	case unit == "year" && x.isSimple(): // Kalam has a year 0, and no infinite years
		r, err := e.spell(template, c)
		year := e.fillTemplate(native, c)
		return Result{Expr: castAs(sqltree.Fill("CASE WHEN $1 > 0 THEN $2 ELSE $3 END", year, castAs(year, t).Node, castAs(r.Node, t).Node), t)}, err
	}
	r, err := e.spell(template, c)
	return Result{Expr: castAs(r.Node, t)}, err
}

// fieldType returns the type of extract. An empty unit is not known yet.
func fieldType(unit string, from pgvalue.Type) pgvalue.Type {
	switch {
	case unit == "epoch" && from.OID == pgvalue.Date:
		return numericOf(15, 0, false)
	case unit == "epoch" || unit == "":
		return numericOf(22, 6, unit == "")
	case unit == "second":
		return numericOf(8, 6, false)
	case unit == "millisecond":
		return numericOf(8, 3, false)
	}
	return numericOf(10, 0, false)
}

func truncateTime(e *Env, c Call) (Result, error) {
	unit, t, template := constantUnit(c.Args[0]), withoutModifier(c.Args[1].Type), "pg_date_trunc$Z($2, $1)"
	if e = e.zoneFor(t); e.IsUTC() && isAmong(unit, "year quarter month week day hour minute second") {
		template = "date_trunc('" + unit + "', $2)"
	}
	return e.spell("CAST("+template+" AS "+t.Held.String()+")", c)
}

func atTimeZone(template, result string) emitter {
	return func(e *Env, c Call) (Result, error) {
		if zone := c.Args[0].Constant; zone != nil && isAmong(strings.ToUpper(*zone), "UTC ETC/UTC GMT") {
			return e.spell("CAST($2 AS "+result+")", c)
		}
		return e.spell(template, c)
	}
}
