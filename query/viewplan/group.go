package viewplan

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

func (p *planner) group(in *relation, op *plan.Group) *relation {
	r := &relation{Node: dataflow.Node{Op: dataflow.Group, Keys: p.symbolsOf(in, op.Keys...)}}
	for _, of := range op.Aggregates {
		var a dataflow.Aggregate
		in, a = p.aggregate(in, of)
		r.Aggregates = append(r.Aggregates, a)
	}
	for _, c := range (plan.Set{}).With(op.Keys...).Columns() {
		if key := p.columns[c]; p.hasScales(key) {
			r.Aggregates = append(r.Aggregates, dataflow.Aggregate{Func: "first", Arg: key, Name: p.define(c)})
		}
	}
	r.inputs, r.symbols = []*relation{in}, r.Keys
	for _, a := range r.Aggregates {
		r.symbols = union(r.symbols, a.Name)
	}
	return r
}

// hasScales reports whether a group must take the value of a key from one of its rows. The keys of
// dataflow.Group lack the scales of the numbers in JSONB.
func (p *planner) hasScales(key string) bool { return p.Exact && p.typeOf(ref(key)).HoldsJSONB() }

// argument returns r with a column for the first argument of a function, which is NULL in the rows
// that FILTER excludes. The symbol is empty if there is neither.
func (p *planner) argument(r *relation, of *plan.Aggregate) (*relation, string) {
	switch {
	case len(of.Args) > 0:
		return r, p.symbolOf(r, of.Args[0])
	case of.Filter != nil:
		return p.included(r, of)
	}
	return r, ""
}

// included returns r with a column that is NULL only in the rows that FILTER excludes.
func (p *planner) included(r *relation, of *plan.Aggregate) (*relation, string) {
	n := boolean(true)
	if of.Filter != nil {
		n = onlyIf(of.Filter.Node, n)
	}
	return p.extend(p.resolve(r, n))
}

// constantArgument returns the second argument of a function, which r computes.
func (p *planner) constantArgument(r *relation, of *plan.Aggregate) (v datum.Value) {
	for symbol := p.symbolOf(r, of.Args[1]); r.Name != symbol && len(r.inputs) > 0; {
		r = r.inputs[0]
	}
	if r.Op == dataflow.Project && symbolsIn(r.value) == nil {
		v, _ = expr.Constant(r.value)
	}
	if v.IsNull() {
		refuse("the second argument of %s must be a constant other than NULL", of.Name)
	}
	return v
}

// tallyOf returns the function of an aggregate that only counts and adds, or "".
func tallyOf(of *plan.Aggregate) string {
	if of.Function == plan.Sum { // also count_if
		return "sum"
	}
	if of.Function == plan.Count || of.Function == plan.Average || of.Function == plan.Variance {
		return of.Name
	}
	return ""
}

// aggregate translates an aggregate, and returns r with a column for its argument.
func (p *planner) aggregate(r *relation, of *plan.Aggregate) (*relation, dataflow.Aggregate) {
	a := dataflow.Aggregate{Func: cmp.Or(tallyOf(of), "first")}
	r, a.Arg = p.argument(r, of)
	switch of.Function {
	case plan.Count, plan.Sum, plan.Average:
		a.Distinct = of.Distinct
	case plan.Variance:
		p.requireVersion2(of.Name)
	case plan.Min, plan.Max:
		if len(of.Order) > 0 {
			refuse("it uses %s with ORDER BY", of.Name)
		}
		a.Order = p.order(r, []plan.Order{{Column: of.Args[len(of.Args)-1], Desc: of.Function == plan.Max}})
	case plan.First:
		if len(of.Order) > 0 {
			r = p.sortAggregate(r, of, &a)
		} else if of.KeepsNulls {
			refuse("it uses the aggregate %s without ORDER BY", of.Name)
		}
	case plan.Collect:
		a.Func, a.Distinct = dataflow.List, of.Distinct
		r = p.sortAggregate(r, of, &a)
	case plan.Concatenate:
		a.Func, a.Distinct, a.Separator = dataflow.StringAgg, of.Distinct, []byte(p.constantArgument(r, of).Str())
		r = p.sortAggregate(r, of, &a)
	}
	a.Name = p.define(of.Result)
	return r, a
}

// sortAggregate gives a the ORDER BY of its call, in which NULL is a value like any other.
func (p *planner) sortAggregate(r *relation, of *plan.Aggregate, a *dataflow.Aggregate) *relation {
	p.requireVersion2(of.Name)
	a.Order, a.When = p.order(r, of.Order), a.Arg
	if of.KeepsNulls {
		r, a.When = p.included(r, of)
	}
	return r
}

// collected returns a lowered Group with the Collect that its aggregates need.
func (p *planner) collected(group *dataflow.Node) *dataflow.Node {
	n := &dataflow.Node{Op: dataflow.Collect, Inputs: []*dataflow.Node{group}}
	for _, a := range group.Aggregates {
		if a.Collects() {
			n.Fields = append(n.Fields, datum.Field{Name: a.Name, Type: p.typeOf(ref(a.Name))})
		}
	}
	if n.Fields == nil {
		return group
	}
	return n
}
