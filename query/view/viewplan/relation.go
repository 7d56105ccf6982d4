package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// relation is an operator before lowering. A projection adds one column, Name, to those of its input.
type relation struct {
	flowplan.Node
	inputs     []*relation
	symbols    []string    // its columns
	conditions []expr.Node // of a filter or a join
	value      expr.Node   // of a projection
	generated  bool        // a join that the query does not have in this form

	table  *catalog.Table // of a source
	ids    []int64        // for each symbol of a source, as in catalog.Source
	events catalog.EventTime
}

// above returns an operator on in, which keeps the columns of in and adds n.Name.
func above(in *relation, n flowplan.Node) *relation {
	return &relation{Node: n, inputs: []*relation{in}, symbols: union(in.symbols, n.Name)}
}

func (r *relation) provides(n expr.Node) bool { return subset(symbolsIn(n), r.symbols) }

// contributes reports whether the expressions read a column of r.
func (r *relation) contributes(nodes ...expr.Node) bool {
	return len(intersect(symbolsIn(nodes...), r.symbols)) > 0
}

func (r *relation) require(n expr.Node) {
	if !r.provides(n) {
		refuse("it reads a column that is not available in that clause")
	}
}

func (r *relation) isJoin() bool {
	return r.Op == flowplan.InnerJoin || r.Op == flowplan.LeftJoin || r.Op == flowplan.MarkJoin
}

func assign(r *relation, symbol string, n expr.Node) *relation {
	r = above(r, flowplan.Node{Op: flowplan.Project, Name: symbol})
	r.value = n
	return r
}

// rowwise reports whether r handles each row of its only input independently of the others.
func (r *relation) rowwise() bool {
	return slices.Contains([]flowplan.Op{flowplan.Filter, flowplan.Project, flowplan.Temporal, flowplan.Tick, flowplan.Expand, flowplan.Admit, flowplan.Freeze}, r.Op)
}

// followsClock reports whether the output of r changes with the time alone.
func (r *relation) followsClock() bool { return r.Op == flowplan.Temporal || r.Op == flowplan.Tick }

// overJoin reports whether r is a join, possibly below row-wise operators.
func (r *relation) overJoin() bool { return r.isJoin() || r.rowwise() && r.inputs[0].overJoin() }

// distinctOf returns a Group without aggregates.
func distinctOf(r *relation, keys ...string) *relation {
	return &relation{Node: flowplan.Node{Op: flowplan.Group, Keys: keys}, inputs: []*relation{r}, symbols: keys}
}

// contains reports whether r or an operator below it is of one of the given kinds.
func (r *relation) contains(ops ...flowplan.Op) bool {
	return slices.Contains(ops, r.Op) || slices.ContainsFunc(r.inputs, func(in *relation) bool { return in.contains(ops...) })
}
