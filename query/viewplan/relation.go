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

	table *catalog.Table // of a source
	ids   []int64        // for each symbol of a source, as in catalog.Source
}

// above returns an operator on in, which keeps the columns of in and adds n.Name.
func above(in *relation, n dataflow.Node) *relation {
	return &relation{Node: n, inputs: []*relation{in}, symbols: union(in.symbols, n.Name)}
}

func (r *relation) provides(n expr.Node) bool { return subset(symbolsIn(n), r.symbols) }

func (r *relation) require(n expr.Node) {
	if !r.provides(n) {
		refuse("a subquery can refer to the outer query only in the WHERE clause of a plain EXISTS or IN; use a join instead")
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
	return all
}

func (r *relation) isJoin() bool {
	return r.Op == dataflow.InnerJoin || r.Op == dataflow.LeftJoin || r.Op == dataflow.MarkJoin
}

// extend returns r with a column for n, and the symbol of that column.
func (p *planner) extend(r *relation, n expr.Node) (*relation, string) {
	r.require(n)
	if c, ok := n.(expr.Column); ok {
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
	for _, n := range conditions {
		switch r.require(n); {
		case op == dataflow.InnerJoin:
			r = p.filter(r, n)
		case right.provides(n):
			r.inputs[1] = p.filter(r.inputs[1], n)
		default:
			r.conditions = append(r.conditions, n)
		}
	}
	if op == dataflow.MarkJoin {
		r.Name = p.symbol(datum.Type{Kind: datum.Bool})
		r.symbols = union(left.symbols, r.Name)
	}
	return r
}

// filter applies one condition to r, as close to the sources as possible.
func (p *planner) filter(r *relation, n expr.Node) *relation {
	r.require(n)
	if limitRows(r, n) {
		return r
	}
	if r.Op == dataflow.LeftJoin && rejectsNull(n, r.inputs[1]) {
		r.Op = dataflow.InnerJoin
	}
	switch {
	case r.overJoin() && r.inputs[0].provides(n):
		r.inputs[0] = p.filter(r.inputs[0], n)
	case r.Op == dataflow.InnerJoin && r.inputs[1].provides(n):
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
	return slices.Contains([]dataflow.Op{dataflow.Filter, dataflow.Project, dataflow.Temporal, dataflow.Expand}, r.Op)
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

// equality is a join condition that can be a part of the join key.
type equality struct {
	sides [2]expr.Node
	exact bool // the comparison converts no two values to the same one
}

// equalities separates the key of a join from its other conditions.
func (p *planner) equalities(r *relation) (key []equality, others []expr.Node) {
	for _, n := range r.conditions {
		b, _ := n.(expr.Binary)
		if b.Op == "=" && !r.inputs[0].provides(b.L) {
			b.L, b.R = b.R, b.L
		}
		if b.Op != "=" || !r.inputs[0].provides(b.L) || !r.inputs[1].provides(b.R) || symbolsIn(b.L) == nil || symbolsIn(b.R) == nil {
			others = append(others, n)
			continue
		}
		x, y := p.typeOf(b.L).Plain(), p.typeOf(b.R).Plain()
		exact := comparesExactly(x, y)
		if exact || isNumber(x) && isNumber(y) || isInstant(x) && isInstant(y) {
			key = append(key, equality{[2]expr.Node{b.L, b.R}, exact})
		} else {
			others = append(others, n)
		}
	}
	return key, others
}

// comparesExactly reports whether a comparison converts no two values to the same one.
func comparesExactly(x, y datum.Type) bool {
	exact := func(t datum.Type) bool { return isNumber(t) && t.Kind != datum.Real && t.Kind != datum.Double }
	return x.Equal(y) && x.Kind != datum.List || exact(x) && exact(y)
}

func isNumber(t datum.Type) bool {
	return t.Kind.IsInteger() || t.Kind == datum.Real || t.Kind == datum.Double || t.Kind == datum.Decimal && t.Precision <= 19
}

func isInstant(t datum.Type) bool {
	return t.Kind == datum.Date || t.Kind == datum.Timestamp || t.Kind == datum.TimestampTZ
}
