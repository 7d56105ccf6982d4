package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/aggregate"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// groupKeys binds GROUP BY. ALL stands for the items that read columns, but no aggregates.
func (b *block) groupKeys() (keys []expr.Node) {
	if !b.GroupByAll {
		return b.listed(b.GroupBy, false)
	}
	for _, it := range b.items {
		s := b.scalar(it.value)
		if slices.ContainsFunc(b.windows, func(w window) bool { return s.Reads.Has(w.op.Call.Result) }) {
			refuse("it has GROUP BY ALL with a window function")
		}
		if !s.Reads.Within(nil) && s.Reads.Within(b.rel.Produces) {
			keys = append(keys, it.value)
		}
	}
	return keys
}

// group adds GROUP BY, the aggregates and a bound HAVING, which may be nil.
func (b *block) group(having expr.Node) {
	aggregates := slices.ContainsFunc(b.Terms, func(t parse.Term) bool { return t.Kind == parse.AggregateTerm })
	if len(b.keys)+len(b.aggregates)+len(b.GroupingSets) > 0 || b.Standing && (aggregates || having != nil) {
		b.Plain = b.Plain && len(b.keys) == 0
		b.addGroup()
	} else if having != nil {
		refuse("it has HAVING without aggregates")
	}
	b.filter(b.substitute(having))
}

// aggregate adds an aggregate to the block, and returns its column. bindArg binds its arguments.
func (b *block) aggregate(t *parse.Term, bindArg func(expr.Node) expr.Node) expr.Node {
	if b.rel.Node == nil {
		refuse("it has an aggregate in FROM")
	}
	defer b.enter(inSelect)()
	a, filter := &plan.Aggregate{Name: t.Name, Distinct: t.Distinct}, b.bind(t.Filter)
	var reads plan.Set
	var args []*plan.Scalar
	for i, n := range t.Args {
		arg := b.argument(t.Name, i, bindArg(n), filter)
		args, a.Args, reads = append(args, arg), append(a.Args, b.project(&b.rel, arg.Node)), reads.Union(arg.Reads)
	}
	if filter != nil {
		a.Filter = b.predicate(filter)
		reads = reads.Union(a.Filter.Reads)
	}
	ids := make([]plan.Column, len(t.Order))
	for i, by := range t.Order {
		key := b.argument("", 0, b.bind(by.Expr), filter)
		if b.isConstant(key) || t.Distinct && !b.Stored && (len(args) == 0 || !isSame(key.Node, args[0].Node)) {
			refuse("%s has an unusual ORDER BY", t.Name)
		}
		ids[i], reads = b.project(&b.rel, key.Node), reads.Union(key.Reads)
	}
	if !reads.Within(nil) && !reads.Overlaps(b.rel.Produces) {
		refuse("%s belongs to an outer query", t.Name)
	}
	a.Order, a.Result = b.order(t.Order, ids), b.newColumn(b.resolveAggregate(a, args))
	b.aggregates, b.Plain = append(b.aggregates, a), b.Plain && len(args) == 0
	return plan.Ref(a.Result)
}

// argument compiles the bound argument i of an aggregate. filter may be nil.
func (b *binder) argument(function string, i int, n, filter expr.Node) *plan.Scalar {
	switch {
	case function == "string_agg" && i > 0: // the separator stays a constant
		return b.scalar(n)
	case b.Stored && function == "string_agg":
		n = castTo(datum.Text, n)
	case b.Stored && aggregate.IsVariance(function):
		n = castTo(datum.Double, n)
	}
	if b.Standing && slices.Contains([]string{"count_if", "bool_and", "bool_or"}, function) {
		n = expr.Cast{X: n, Type: datum.Type{Kind: datum.Bool}}
	}
	if b.Standing && filter != nil { // it must not fail for an excluded row
		n = expr.Case{Whens: []expr.When{{Cond: filter, Then: n}}}
	}
	return b.scalar(n)
}

// resolveAggregate sets the function of a, and returns the type of its result.
func (b *binder) resolveAggregate(a *plan.Aggregate, args []*plan.Scalar) (t datum.Type) {
	name := a.Name
	is := func(count int, names ...string) bool { return len(args) == count && slices.Contains(names, name) }
	if len(args) > 0 {
		t = args[0].Type()
	}
	var err error
	switch {
	case is(0, "count"), is(1, "count"):
		a.Function, t = plan.Count, bigint
	case IsUntyped(t) && !b.Standing:
		refuse("it uses the aggregate %s without a typed argument", name)
	case is(1, "sum", "count_if") && b.Stored && (t.Kind.IsInteger() || t.Kind == datum.Bool):
		a.Function, t = plan.Sum, bigint
	case is(1, "sum"):
		a.Function = plan.Sum
		t, err = aggregate.SumType(t)
	case is(1, "avg"):
		a.Function = plan.Average
		t, err = aggregate.AverageType(t)
	case b.Stored && aggregate.IsVariance(name) && len(args) == 1 && !a.Distinct:
		a.Function = plan.Variance
	case is(1, "min"), is(1, "bool_and") && t.Kind == datum.Bool, is(2, "arg_min", "argmin", "min_by"):
		a.Function = plan.Min
		b.checkOrdered(args[len(args)-1].Type())
	case is(1, "max"), is(1, "bool_or") && t.Kind == datum.Bool, is(2, "arg_max", "argmax", "max_by"):
		a.Function = plan.Max
		b.checkOrdered(args[len(args)-1].Type())
	case is(1, "any_value", "first"):
		a.Function, a.KeepsNulls = plan.First, name == "first"
	case is(1, "list", "array_agg"):
		a.Function, a.KeepsNulls, t = plan.Collect, true, listOf(t)
	case is(2, "string_agg") && isText(t) && isText(args[1].Type()) && b.isConstant(args[1]):
		a.Function = plan.Concatenate
	default:
		refuseCall("it uses the aggregate %s", name)
	}
	check(err)
	return t
}

func isText(t datum.Type) bool { return t.Kind == datum.Text && t.Enum == nil }
