package viewplan

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/parse"
)

// group plans GROUP BY, the aggregates and HAVING.
func (b *block) group() {
	n, groups := dataflow.Node{Op: dataflow.Group}, map[string]string{}
	for _, key := range b.groupKeys() {
		if text := string(expr.Encode(key)); groups[text] == "" {
			groups[text] = b.materialize(key)
			n.Keys = union(n.Keys, groups[text])
		}
		if _, constant := key.(expr.Literal); constant { // an equal constant elsewhere stays one
			delete(groups, string(expr.Encode(key)))
		}
	}
	symbols := n.Keys
	for _, text := range slices.Sorted(maps.Keys(groups)) {
		if key := groups[text]; b.hasScales(key) {
			groups[text] = b.symbol(b.typeOf(ref(key)))
			n.Aggregates = append(n.Aggregates, dataflow.Aggregate{Func: "first", Arg: key, Name: groups[text]})
			symbols = union(symbols, groups[text])
		}
	}
	for i := range b.Terms {
		if t := &b.Terms[i]; t.Kind == parse.AggregateTerm {
			a := b.aggregate(t)
			n.Aggregates, b.terms[i], symbols = append(n.Aggregates, a), a.Name, union(symbols, a.Name)
		}
	}
	if len(symbols) == 0 && b.Having == nil {
		return
	}
	b.rel, b.groups = &relation{Node: n, inputs: []*relation{b.rel}, symbols: symbols}, groups
	b.where(expr.Replace(b.Having, b.bindHaving))
}

// hasScales reports whether a group must take the value of a key from one of its rows. The keys of
// dataflow.Group lack the scales of the numbers in JSONB.
func (p *planner) hasScales(key string) bool { return p.exact && p.typeOf(ref(key)).HoldsJSONB() }

// bindHaving binds a part of HAVING, in which a grouped expression takes precedence over an alias,
// and an alias over any other column.
func (b *block) bindHaving(n expr.Node) expr.Node {
	if bound := b.bind(n, false); b.groups[string(expr.Encode(bound))] != "" {
		return bound
	}
	if _, ok := n.(expr.Column); ok {
		return b.bind(n, true)
	}
	return nil
}

func (b *block) groupKeys() (keys []expr.Node) {
	for _, n := range b.GroupBy {
		keys = append(keys, b.bindListed(n, false))
	}
	aggregates := func(symbol string) bool {
		i, ok := parse.TermOf(ref(symbol))
		if ok && b.Terms[i].Kind != parse.AggregateTerm {
			refuse("it has GROUP BY ALL with a subquery or a window function")
		}
		return ok
	}
	for _, it := range b.items {
		if read := symbolsIn(it.value); b.GroupByAll && len(read) > 0 && !slices.ContainsFunc(read, aggregates) {
			keys = append(keys, it.value)
		}
	}
	return keys
}

// aggregate adds the columns for the arguments of an aggregate. They are NULL in rows that its
// FILTER excludes.
func (b *block) aggregate(t *parse.Term) dataflow.Aggregate {
	args, filter := t.Args, b.bind(t.Filter, false)
	if len(args) == 0 && filter != nil {
		args = []expr.Node{expr.Literal{Value: expr.BoolOf(true)}}
	}
	var symbols []string
	for _, n := range args {
		if n = b.bind(n, false); t.Name == "count_if" || t.Name == "bool_and" || t.Name == "bool_or" {
			n = expr.Cast{X: n, Type: expr.Type{Kind: expr.Bool}}
		}
		if filter != nil {
			n = expr.Case{Whens: []expr.When{{Cond: filter, Then: n}}}
		}
		symbols = append(symbols, b.materialize(n))
	}
	is := func(arguments int, names ...string) bool {
		return len(symbols) == arguments && slices.Contains(names, t.Name)
	}
	a := dataflow.Aggregate{Func: "first"}
	switch {
	case is(0, "count"), is(1, "count", "sum", "avg"):
		a.Func, a.Distinct = t.Name, t.Distinct
	case is(1, "count_if"):
		a.Func, a.Distinct = "sum", t.Distinct
	case is(1, "min", "bool_and"), is(2, "arg_min", "argmin", "min_by"):
		a.Order = []dataflow.Order{{Column: symbols[len(symbols)-1]}}
	case is(1, "max", "bool_or"), is(2, "arg_max", "argmax", "max_by"):
		a.Order = []dataflow.Order{{Column: symbols[len(symbols)-1], Desc: true}}
	case is(1, "any_value"):
	default:
		refuse("it uses the aggregate %s", t.Name)
	}
	var of expr.Type
	if len(symbols) > 0 {
		a.Arg, of = symbols[0], b.typeOf(ref(symbols[0]))
	}
	result, err := dataflow.AggregateType(a.Func, of)
	check(err)
	a.Name = b.symbol(result)
	return a
}
