package bind

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// aggregate adds an aggregate to the block, and returns its column. bindArg binds its arguments.
func (b *block) aggregate(t *parse.Term, bindArg func(expr.Node) expr.Node) expr.Node {
	if b.rel.Node == nil {
		refuse("it has an aggregate in FROM")
	}
	defer func(was bool) { b.afterGroup = was }(b.afterGroup)
	b.afterGroup = false
	a := &plan.Aggregate{Distinct: t.Distinct}
	var reads plan.Set
	var args []*plan.Scalar
	for _, n := range t.Args {
		arg := b.scalar(bindArg(n))
		args, a.Args, reads = append(args, arg), append(a.Args, b.project(&b.rel, arg.Node)), reads.Union(arg.Reads)
	}
	if t.Filter != nil {
		a.Filter = b.predicate(b.bind(t.Filter))
		reads = reads.Union(a.Filter.Reads)
	}
	ids := make([]plan.Column, len(t.Order))
	for i, by := range t.Order {
		key := b.scalar(b.bind(by.Expr))
		if b.isConstant(key) || t.Distinct && (len(args) == 0 || !isSame(key.Node, args[0].Node)) {
			refuse("%s has an unusual ORDER BY", t.Name)
		}
		ids[i], reads = b.project(&b.rel, key.Node), reads.Union(key.Reads)
	}
	if !reads.Within(nil) && !reads.Overlaps(b.rel.Produces) {
		refuse("%s belongs to an outer query", t.Name)
	}
	a.Order, a.Result = b.order(t.Order, ids), b.newColumn(b.resolveAggregate(a, t.Name, args))
	b.aggregates, b.Plain = append(b.aggregates, a), b.Plain && len(args) == 0
	return ref(a.Result)
}

// resolveAggregate sets the function of a, and returns the type of its result.
func (b *binder) resolveAggregate(a *plan.Aggregate, name string, args []*plan.Scalar) (t expr.Type) {
	is := func(count int, names ...string) bool { return len(args) == count && slices.Contains(names, name) }
	if len(args) > 0 {
		t = args[0].Type()
	}
	var err error
	switch {
	case is(0, "count"), is(1, "count"):
		a.Function, t = plan.Count, expr.Type{Kind: expr.BigInt}
	case IsUntyped(t):
		refuse("it uses the aggregate %s without a typed argument", name)
	case is(1, "sum"):
		a.Function = plan.Sum
		t, err = expr.SumType(t)
	case is(1, "avg"):
		a.Function = plan.Average
		t, err = expr.AverageType(t)
	case is(1, "min"), is(1, "bool_and") && t.Kind == expr.Bool, is(2, "arg_min", "min_by"):
		a.Function = plan.Min
		b.checkOrdered(a.Args[len(args)-1])
	case is(1, "max"), is(1, "bool_or") && t.Kind == expr.Bool, is(2, "arg_max", "max_by"):
		a.Function = plan.Max
		b.checkOrdered(a.Args[len(args)-1])
	case is(1, "any_value", "first"):
		a.Function, a.KeepsNulls = plan.First, name == "first"
	case is(1, "list", "array_agg"):
		a.Function, a.KeepsNulls, t = plan.Collect, true, b.listType(a.Args[0])
	case is(2, "string_agg") && isText(t) && isText(args[1].Type()) && b.isConstant(args[1]):
		a.Function = plan.Concatenate
	default:
		refuse("it uses the aggregate %s(%s)", name, t.Declared())
	}
	check(err)
	return t
}

func isText(t expr.Type) bool { return t.Kind == expr.Text && t.Enum == nil }
