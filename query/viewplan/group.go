package viewplan

import (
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

// aggregate translates an aggregate, and returns r with a column for its argument.
func (p *planner) aggregate(r *relation, of *plan.Aggregate) (*relation, dataflow.Aggregate) {
	a := dataflow.Aggregate{Func: "first"}
	if len(of.Args) > 0 {
		a.Arg = p.symbolOf(r, of.Args[0])
	} else if of.Filter != nil {
		r, a.Arg = p.extend(p.resolve(r, expr.Case{Whens: []expr.When{{Cond: of.Filter.Node, Then: expr.Literal{Value: datum.BoolOf(true)}}}}))
	}
	switch f := of.Function; {
	case len(of.Order) > 0:
		refuse("it uses %s with ORDER BY", of.Name)
	case f == plan.Count || f == plan.Average:
		a.Func, a.Distinct = of.Name, of.Distinct
	case f == plan.Sum: // also count_if
		a.Func, a.Distinct = "sum", of.Distinct
	case f == plan.Min || f == plan.Max:
		a.Order = p.order(r, []plan.Order{{Column: of.Args[len(of.Args)-1], Desc: f == plan.Max}})
	case f != plan.First || of.KeepsNulls:
		refuse("it uses the aggregate %s", of.Name)
	}
	a.Name = p.define(of.Result)
	return r, a
}
