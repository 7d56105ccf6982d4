package viewplan

import (
	"cmp"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/query/plan"
)

func (tr *translator) group(in *relation, op *plan.Group) *relation {
	r := &relation{Node: flowplan.Node{Op: flowplan.Group}}
	for _, of := range op.Aggregates {
		var a flowplan.Aggregate
		in, a = tr.aggregate(in, of)
		r.Aggregates = append(r.Aggregates, a)
	}
	if op.Sets != nil {
		tr.symbols.requireVersion2("ROLLUP, CUBE or GROUPING SETS")
		in = tr.perSet(in, op)
		r.Keys = tr.symbolsOf(in, op.SetNumber)
	}
	r.Keys = union(r.Keys, tr.symbolsOf(in, op.Keys...)...)
	for _, c := range (plan.Set{}).With(op.Keys...).Columns() {
		if key := tr.columns[c]; tr.symbols.hasScales(key) {
			r.Aggregates = append(r.Aggregates, flowplan.Aggregate{Func: "first", Arg: key, Name: tr.define(c)})
		}
	}
	r.inputs, r.symbols = []*relation{in}, r.Keys
	for _, a := range r.Aggregates {
		r.symbols = union(r.symbols, a.Name)
	}
	tr.keepTotals(r, op)
	return r
}

// argument returns r with a column for the first argument of a function, which is NULL in the rows
// that FILTER excludes. The symbol is empty if there is neither.
func (tr *translator) argument(r *relation, of *plan.Aggregate) (*relation, string) {
	switch {
	case len(of.Args) > 0:
		return r, tr.symbolOf(r, of.Args[0])
	case of.Filter != nil:
		return tr.included(r, of)
	}
	return r, ""
}

// included returns r with a column that is NULL only in the rows that FILTER excludes.
func (tr *translator) included(r *relation, of *plan.Aggregate) (*relation, string) {
	n := boolean(true)
	if of.Filter != nil {
		n = onlyIf(of.Filter.Node, n)
	}
	return tr.computed(r, n)
}

// constantArgument returns the argument i of a function, which r computes.
func (tr *translator) constantArgument(r *relation, of *plan.Aggregate, i int) (v datum.Value) {
	for symbol := tr.symbolOf(r, of.Args[i]); r.Name != symbol && len(r.inputs) > 0; {
		r = r.inputs[0]
	}
	if r.Op == flowplan.Project && symbolsIn(r.value) == nil {
		var err error
		v, err = tr.symbols.compile(r.value).Eval(datum.Values(nil))
		check(err)
	}
	if v.IsNull() {
		refuse("the %s argument of %s must be a constant other than NULL", []string{"first", "second"}[i], of.Name)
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
func (tr *translator) aggregate(r *relation, of *plan.Aggregate) (*relation, flowplan.Aggregate) {
	a := flowplan.Aggregate{Func: cmp.Or(tallyOf(of), "first")}
	r, a.Arg = tr.argument(r, of)
	switch of.Function {
	case plan.Count, plan.Sum, plan.Average:
		a.Distinct = of.Distinct
	case plan.Variance:
		tr.symbols.requireVersion2(of.Name)
	case plan.Min, plan.Max:
		if len(of.Order) > 0 {
			refuseCall("it uses %s with ORDER BY", of.Name)
		}
		a.Order = tr.order(r, []plan.Order{{Column: of.Args[len(of.Args)-1], Desc: of.Function == plan.Max}})
	case plan.First:
		if len(of.Order) > 0 {
			r = tr.sortAggregate(r, of, &a)
		} else if of.KeepsNulls {
			refuse("it uses the aggregate %s without ORDER BY", of.Name)
		}
	case plan.Collect:
		a.Func, a.Distinct = flowplan.List, of.Distinct
		r = tr.sortAggregate(r, of, &a)
	case plan.Concatenate:
		a.Func, a.Distinct, a.Separator = flowplan.StringAgg, of.Distinct, []byte(tr.constantArgument(r, of, 1).Str())
		r = tr.sortAggregate(r, of, &a)
	}
	a.Name, a.Wide = tr.symbols.add(tr.resultType(of)), tr.isWide(of)
	tr.columns[of.Result] = a.Name
	return r, a
}

// isWide reports whether a function is a sum of BIGINTs that is only read as a DECIMAL, as in PostgreSQL's
// sum, avg and stddev.
func (tr *translator) isWide(of *plan.Aggregate) bool {
	return tr.symbols.version > flowplan.FirstVersion && of.Name == "sum" && !tr.query.NarrowSums.Has(of.Result) &&
		tr.query.Fields[of.Args[0]].Type.Kind == datum.BigInt
}

func (tr *translator) resultType(of *plan.Aggregate) datum.Type {
	if tr.isWide(of) {
		return dataflow.WideSum
	}
	return tr.query.Fields[of.Result].Type
}

// sortAggregate gives a the ORDER BY of its call, in which NULL is a value like any other.
func (tr *translator) sortAggregate(r *relation, of *plan.Aggregate, a *flowplan.Aggregate) *relation {
	tr.symbols.requireVersion2(of.Name)
	a.Order, a.When = tr.order(r, of.Order), a.Arg
	if of.KeepsNulls {
		r, a.When = tr.included(r, of)
	}
	return r
}
