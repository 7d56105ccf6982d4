package pgfunc

import (
	"cmp"
	"strings"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func (o *overloadSet) aggregate(names, types, declaration, template string) {
	o.add(names, types, Signature{Declaration: declaration, Template: template, Kind: Aggregate})
}

func (o *overloadSet) emitAggregate(names, types, declaration string, f func(*Env, Call) (Expr, error)) {
	o.add(names, types, Signature{Declaration: declaration, Kind: Aggregate, Emit: func(e *Env, c Call) (Result, error) {
		x, err := f(e, c)
		return Result{Expr: x}, err
	}})
}

func aggregateSignatures() []Signature {
	var o overloadSet
	o.aggregate("count", "", "() int8", "count$(*$)")
	o.aggregate("count", "", "(any) int8", "count$($1$)")
	o.aggregate("sum", "int2 int4", "(T) int8", "CAST(sum$($1$) AS BIGINT)")
	o.aggregate("sum", "float4", "(T) T", "CAST(sum$($1$) AS REAL)")
	o.aggregate("sum", "float8", "(T) T", "sum$($1$)")
	o.aggregate("avg", floatTypes, "(T) float8", "avg$($1$)")
	o.emitAggregate("sum", "int8 numeric", "(T) numeric", func(e *Env, c Call) (Expr, error) { return exactSum(e, c), nil })
	o.emitAggregate("avg", integerTypes+" numeric", "(T) numeric", exactAverage)
	o.emitAggregate("sum avg", "interval", "(T) T", sumOfIntervals)
	o.emitAggregate("min max", numberTypes+" oid xid8 uuid text bpchar date time timetz timestamp timestamptz interval inet anyarray anyenum", "(T) T",
		func(e *Env, c Call) (Expr, error) {
			return Expr{Node: e.fillTemplate(c.Name+"$($1$)", c), Type: c.Args[0].Type}, nil
		})
	o.aggregate("bool_and every", "bool", "(T) T", "bool_and$($1$)")
	o.aggregate("bool_or", "bool", "(T) T", "bool_or$($1$)")
	o.aggregate("bit_and bit_or bit_xor", integerTypes, "(T) T", "$n$($1$)")
	o.aggregate("any_value", "anyelement", "(T) T", "any_value$($1$)")
	o.aggregate("array_agg", "", "(anyelement) anyarray", "array_agg$($1$)")
	o.emitAggregate("string_agg", "text", "(T, T) T", func(e *Env, c Call) (Expr, error) {
		if c.Args[1].Constant != nil {
			return Expr{Node: e.fillTemplate("string_agg$($1, $2$)", c)}, nil
		}
		if c.Args[1].Param != nil {
			return Expr{Node: e.fillTemplate("string_agg$($1, coalesce($2, '')$)", c)}, nil
		}
		return Expr{Node: e.fillTemplate("pg_join_pairs(flatten(array_agg$(ARRAY[$2, $1]$)))", c)}, nil
	})
	return o
}

func countOf(e *Env, c Call) Expr { return exprOf(pgvalue.Int8, e.fillTemplate("count$($1$)", c)) }

func exactSum(e *Env, c Call) Expr {
	from := c.Args[0].Type
	sum := Expr{Node: e.fillTemplate("sum$($1$)", c), Type: numericOf(maxDigits, scaleOf(from), isUnscaled(from))}
	if isIntegerType(from) {
		return castAs(sum.Node, sum.Type)
	}
	return sum
}

func exactAverage(e *Env, c Call) (Expr, error) {
	if c.Distinct && IsVolatile(c.Args[0]) {
		return overList(e, c, exactAverage)
	}
	scale := computedScale
	if t := c.Args[0].Type; t.OID == pgvalue.Int8 {
		scale = maxDigits - wholeDigits(t)
	}
	return computeAtScale(scale, "div", exactSum(e, c), countOf(e, c)), nil
}

// needsList reports whether sums of different expressions of the argument would see different values.
func needsList(c Call) bool { return c.Distinct || IsVolatile(c.Args[0]) }

// overList translates an aggregate that consists of several, so that all read one list of the values.
func overList(e *Env, c Call, translate func(*Env, Call) (Expr, error)) (Expr, error) {
	values := e.fillTemplate("array_agg$($1$)", c)
	x, err := translate(e, Call{Name: c.Name, Args: []Expr{{Node: LambdaItem, Type: c.Args[0].Type}}})
	x.Node = x.Node.Replace(func(n *sqltree.Node) *sqltree.Node {
		if !n.Is(sqltree.Aggregate) {
			return nil
		}
		return sqltree.Call.With("list_aggregate", Transform(values, n.Arg(0).Arg(0)), sqltree.String.With(n.Text))
	})
	return x, err
}

func sumOfIntervals(e *Env, c Call) (Expr, error) {
	if needsList(c) {
		return overList(e, c, sumOfIntervals)
	}
	sum := exprOf(pgvalue.Interval, e.fillTemplate("(to_months(CAST(sum$(year($1) * 12 + month($1)$) AS INTEGER)) + "+
		"to_days(CAST(sum$(day($1)$) AS INTEGER)) + "+
		"to_microseconds(CAST(sum$((hour($1) * 60 + minute($1)) * 60000000 + microsecond($1)$) AS BIGINT)))", c))
	if c.Name == "sum" {
		return sum, nil
	}
	return e.Operator("/", sum, countOf(e, c))
}

func statisticsSignatures() []Signature {
	const spreads = "variance var_samp var_pop stddev stddev_samp stddev_pop"
	var o overloadSet
	o.aggregate(spreads, floatTypes, "(T) float8", "$n$($1$)")
	o.emitAggregate(spreads, integerTypes+" numeric", "(T) numeric", exactSpread)
	o.aggregate("covar_pop covar_samp regr_avgx regr_avgy regr_sxx regr_sxy regr_syy", "float8", "(T, T) T", "$n$($*$)")
	o.aggregate("regr_slope regr_intercept regr_r2", "float8", "(T, T) T", "(CASE WHEN regr_sxx$($*$) <> 0 THEN $n$($*$) END)")
	o.aggregate("corr", "float8", "(T, T) T", "(CASE WHEN regr_sxx$($*$) <> 0 AND regr_syy$($*$) <> 0 THEN corr$($*$) END)")
	o.aggregate("regr_count", "float8", "(T, T) int8", "CAST(regr_count$($*$) AS BIGINT)")
	o.emitAggregate("percentile_cont", "float8 _float8", "(T, float8) T", orderedSet)
	o.emitAggregate("percentile_disc", "", "(float8, anyelement) anyelement", discretePercentile)
	o.emitAggregate("percentile_disc", "", "(_float8, anyelement) anyarray", discretePercentile)
	o.emitAggregate("percentile_cont", "interval", "(float8, T) T", intervalPercentile)
	o.aggregate("mode", "anyelement", "(T) T", "list_aggregate(array_agg$($1$), 'mode')")
	return o
}

func exactSpread(e *Env, c Call) (Expr, error) {
	if needsList(c) {
		return overList(e, c, exactSpread)
	}
	x, err := e.Coerce(c.Args[0], pgvalue.Builtin(pgvalue.Numeric), Implicit)
	squares, name, correction := c, "stddev", Expr{Node: sqltree.Int(1)}
	squares.Args = []Expr{numericProduct(x, x)}
	if strings.HasPrefix(c.Name, "var") {
		name = "variance"
	}
	if strings.HasSuffix(c.Name, "_pop") {
		correction.Node = sqltree.Int(0)
	}
	return computeNumeric(name, countOf(e, c), exactSum(e, c), exactSum(e, squares), correction), err
}

func checkedFraction(n *sqltree.Node) *sqltree.Node {
	return sqltree.Fill("pg_float_domain($1, 'percentile')", n)
}

func orderedSet(_ *Env, c Call) (Expr, error) {
	fraction := checkedFraction(c.Args[0].Node)
	if c.Args[0].Type.IsArray() {
		fraction = mapElements(c.Args[0], exprOf(pgvalue.Float8, checkedFraction(LambdaItem))).Node
	}
	call, order := sqltree.Aggregate.With(c.Name, sqltree.List.Of(fraction)), sqltree.OrderBy.Of(c.Order[0].Apply(c.Args[1].Node))
	return Expr{Node: c.withClauses(sqltree.WithinGroup.Of(call, order))}, nil
}

// percentileInputs replaces the arguments of a percentile with the checked fraction, the list of the
// sorted values and their number.
func percentileInputs(e *Env, c Call, fraction *sqltree.Node) Call {
	var list *sqltree.Node
	if x := c.Args[1]; IsVolatile(x) { // an aggregate would evaluate it again for its order and its filter
		order := sqltree.String.With(map[bool]string{false: "ASC", true: "DESC"}[c.Order[0].Desc])
		c.Args, c.Order = []Expr{x}, nil
		present := sqltree.Lambda.With(LambdaItem.Text, sqltree.Fill("$1 IS NOT NULL", LambdaItem))
		list = sqltree.Fill("list_sort(list_filter($1, $2), $3)", e.fillTemplate("array_agg$($1$)", c), present, order)
	} else {
		c.Filter = sqltree.Fill("$1 AND $2 IS NOT NULL", cmp.Or(c.Filter, sqltree.True), x.Node)
		list = e.fillTemplate("array_agg$($2$)", c)
	}
	return Call{Args: []Expr{{Node: checkedFraction(fraction)}, {Node: list}, {Node: sqltree.Call.With("len", list)}}}
}

// discretePercentile computes the position itself, because DuckDB rounds it differently.
func discretePercentile(e *Env, c Call) (Expr, error) {
	const template = "list_extract($2, CASE WHEN $1 = 0 THEN 1 ELSE CAST(ceil($1 * $3) AS BIGINT) END)"
	fraction := c.Args[0]
	if x := c.Args[1]; IsVolatile(x) && Ordered(x).Node != x.Node {
		return x, notSupported("percentile_disc of a volatile value of type %s", x.Type)
	}
	if !fraction.Type.IsArray() {
		return Expr{Node: e.fillTemplate(template, percentileInputs(e, c, fraction.Node))}, nil
	}
	inputs := percentileInputs(e, c, LambdaItem)
	all := mapElements(fraction, Expr{Node: e.fillTemplate(template, inputs), Type: c.Args[1].Type})
	return Expr{Node: sqltree.Fill("(CASE WHEN $1 > 0 THEN $2 END)", inputs.Args[2].Node, all.Node)}, nil
}

func intervalPercentile(e *Env, c Call) (Expr, error) {
	const (
		at       = "($1 * ($3 - 1))"
		low      = "list_extract($2, CAST(floor" + at + " AS BIGINT) + 1)"
		high     = "list_extract($2, CAST(ceil" + at + " AS BIGINT) + 1)"
		distance = "pg_interval_add(" + high + ", pg_interval_neg(" + low + "))"
		template = "pg_interval_add(" + low + ", pg_interval_mul(" + distance + ", " + at + " - floor" + at + "))"
	)
	return Expr{Node: e.fillTemplate(template, percentileInputs(e, c, c.Args[0].Node))}, nil
}

func windowSignatures() []Signature {
	var o overloadSet
	for names, declaration := range map[string]string{
		"row_number rank dense_rank": "() int8",
		"percent_rank cume_dist":     "() float8",
		"lag lead":                   "(T, int4?, T?) T",
		"first_value last_value":     "(T) T",
	} {
		o.add(names, "anyelement", Signature{Declaration: declaration, Template: "$n$($*$)", Kind: Window})
	}
	return append(o,
		Signature{Declaration: "nth_value(anyelement, int4) anyelement", Template: "nth_value$($1, pg_positive($2, 'nth_value')$)", Kind: Window},
		Signature{Declaration: "ntile(int4) int4", Template: "CAST(ntile$(pg_positive($1, 'ntile')$) AS INTEGER)", Kind: Window})
}
