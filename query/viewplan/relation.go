package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
)

// relation is an operator before lowering. A projection adds one column, Name, to those of its input.
type relation struct {
	dataflow.Node
	inputs     []*relation
	symbols    []string    // its columns
	conditions []expr.Node // of a filter or a join
	value      expr.Node   // of a projection
	generated  bool        // a join that the query does not have in this form

	table *catalog.Table // of a source
	ids   []int64        // for each symbol of a source, as in catalog.Source
}

// above returns an operator on in, which keeps the columns of in and adds n.Name.
func above(in *relation, n dataflow.Node) *relation {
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

// userColumns returns the symbol of _user for each reference to a user table in r.
func (r *relation) userColumns() (all []string) {
	if r.table != nil && r.table.Kind == catalog.User {
		return r.symbols[:1]
	}
	for _, in := range r.inputs {
		all = append(all, in.userColumns()...)
	}
	ranksAll := r.Op == dataflow.Top && r.Limit == 0
	if (r.Op == dataflow.Window || ranksAll) && !subset(all, r.Keys) { // like a self-join, it shows the rows of other users
		return slices.Repeat(all, 2)
	}
	return all
}

func (r *relation) isJoin() bool {
	return r.Op == dataflow.InnerJoin || r.Op == dataflow.LeftJoin || r.Op == dataflow.MarkJoin
}

func (r *relation) hasLeftJoin() bool {
	return r.Op == dataflow.LeftJoin || slices.ContainsFunc(r.inputs, (*relation).hasLeftJoin)
}

// extend returns r with a column for n, and the symbol of that column.
func (p *planner) extend(r *relation, n expr.Node) (*relation, string) {
	if c, ok := n.(expr.Column); ok && r.provides(n) {
		return r, c.Name
	}
	r = assign(r, p.symbol(p.typeOf(n)), n)
	return r, r.Name
}

func assign(r *relation, symbol string, n expr.Node) *relation {
	r = above(r, dataflow.Node{Op: dataflow.Project, Name: symbol})
	r.value = n
	return r
}

func (p *planner) join(op dataflow.Op, left, right *relation, conditions []expr.Node) *relation {
	r := &relation{Node: dataflow.Node{Op: op}, inputs: []*relation{left, right}, symbols: union(left.symbols, right.symbols...)}
	if op == dataflow.MarkJoin {
		r.Name = p.symbol(datum.Type{Kind: datum.Bool})
		r.symbols = union(left.symbols, r.Name)
	}
	return p.joinOn(r, conditions)
}

// joinOn adds conditions to the ON clause of a join.
func (p *planner) joinOn(r *relation, conditions []expr.Node) *relation {
	if r.Op == dataflow.InnerJoin {
		return p.filterAll(r, conditions)
	}
	for _, n := range conditions {
		if r.inputs[1].provides(n) {
			r.inputs[1] = p.filter(r.inputs[1], n)
		} else {
			r.conditions = append(r.conditions, n)
		}
	}
	return r
}

func (p *planner) filterAll(r *relation, conditions []expr.Node) *relation {
	for _, n := range conditions {
		r = p.filter(r, n)
	}
	return r
}

// filter applies one condition to r, as close to the sources as possible.
func (p *planner) filter(r *relation, n expr.Node) *relation {
	if limitRows(r, n) {
		return r
	}
	if r.Op == dataflow.LeftJoin && rejectsNull(n, r.inputs[1]) {
		r.Op = dataflow.InnerJoin
	}
	switch own := intersect(symbolsIn(n), r.symbols); { // the others belong to outer queries
	case (r.overJoin() || r.overAsOf()) && subset(own, r.inputs[0].symbols):
		r.inputs[0] = p.filter(r.inputs[0], n)
	case r.Op == dataflow.InnerJoin && subset(own, r.inputs[1].symbols):
		r.inputs[1] = p.filter(r.inputs[1], n)
	case usesClock(n):
		return p.temporal(r, n)
	case r.Op == dataflow.InnerJoin || r.Op == dataflow.Filter:
		r.conditions = append(r.conditions, n)
	default:
		r = above(r, dataflow.Node{Op: dataflow.Filter})
		r.conditions = []expr.Node{n}
	}
	return r
}

// rowwise reports whether r handles each row of its only input independently of the others.
func (r *relation) rowwise() bool {
	return slices.Contains([]dataflow.Op{dataflow.Filter, dataflow.Project, dataflow.Temporal, dataflow.Expand, dataflow.Admit, dataflow.Freeze}, r.Op)
}

// overJoin reports whether r is a join, possibly below row-wise operators.
func (r *relation) overJoin() bool { return r.isJoin() || r.rowwise() && r.inputs[0].overJoin() }

// rejectsNull reports whether n is an equality with a column of r.
func rejectsNull(n expr.Node, r *relation) bool {
	b, _ := n.(expr.Binary)
	return b.Op == "=" && slices.ContainsFunc([]expr.Node{b.L, b.R}, func(side expr.Node) bool {
		_, plain := side.(expr.Column)
		return plain && r.provides(side)
	})
}

// mirrored maps a comparison to the one with its operands swapped.
var mirrored = map[string]string{"<": ">", "<=": ">=", ">": "<", ">=": "<=", "=": "="}

// limitRows limits a Top operator below r if n is an upper bound for its row number. It reports
// whether n then holds for all rows.
func limitRows(r *relation, n expr.Node) bool {
	b, _ := n.(expr.Binary)
	if between, ok := n.(expr.Between); ok && !between.Not {
		limitRows(r, expr.Binary{Op: "<=", L: between.X, R: between.High})
		return false
	}
	if _, swapped := b.L.(expr.Literal); swapped {
		b = expr.Binary{Op: mirrored[b.Op], L: b.R, R: b.L}
	}
	column, plain := b.L.(expr.Column)
	bound, _ := b.R.(expr.Literal)
	if !plain || !bound.Value.Kind().IsInteger() || !slices.Contains([]string{"<", "<=", "="}, b.Op) {
		return false
	}
	for r.rowwise() {
		r = r.inputs[0]
	}
	limitRank(r, column.Name, bound.Value.Int())
	if r.Op != dataflow.Top || r.Name != column.Name {
		return false
	}
	limit := max(0, bound.Value.Int())
	if b.Op == "<" {
		limit--
	}
	if most := int(max(1, limit)); r.Limit == 0 || most < r.Limit {
		r.Limit = most
	}
	return limit == 1 || limit > 1 && b.Op != "="
}
