package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/query/plan"
)

// nearest is a subquery such as SELECT ... WHERE k = o.k AND t <= o.t ORDER BY t DESC LIMIT 1. The
// binder gives ASOF JOIN the same form. The left operands of its comparisons read rows.
type nearest struct {
	rows          *plan.Node
	local         []*plan.Condition // read only rows
	equal, bounds []expr.Binary
	sorted, items []*plan.Project // below and above the LIMIT
	order         []plan.Order
}

// projections returns the projections in which n ends, inputs first, and the node below them.
func projections(n *plan.Node) (all []*plan.Project, _ *plan.Node) {
	for op, ok := n.Op.(*plan.Project); ok; op, ok = n.Op.(*plan.Project) {
		all, n = slices.Insert(all, 0, op), n.Inputs[0]
	}
	return all, n
}

// nearestOf returns nil unless an AsOf operator can compute a subquery.
func (p *planner) nearestOf(n *plan.Node) *nearest {
	q := new(nearest)
	q.items, n = projections(n)
	limit, ok := n.Op.(*plan.Limit)
	if !ok || rowCount(limit.Count) != 1 || rowCount(limit.Offset) != 0 {
		return nil
	}
	sort, ok := n.Inputs[0].Op.(*plan.Sort)
	if !ok {
		return nil
	}
	q.sorted, n = projections(n.Inputs[0].Inputs[0])
	filter, ok := n.Op.(*plan.Join)
	if !ok || len(n.Inputs) > 1 || !n.Inputs[0].Free.Within(nil) {
		return nil
	}
	q.rows, q.order = n.Inputs[0], sort.Order
	for _, c := range filter.On {
		switch b, ok := p.Comparison(c.Node, q.rows.Produces); {
		case c.Reads.Within(q.rows.Produces):
			q.local = append(q.local, c)
		case !ok:
			return nil
		case b.Op == "=":
			q.equal = append(q.equal, b)
		default:
			q.bounds = append(q.bounds, b)
		}
	}
	if !q.followsOrder() {
		return nil
	}
	return q
}

// followsOrder reports whether all bounds compare the first sort value, and exactly one of them excludes
// the first rows. It moves that one to the front. The others only limit the distance.
func (q *nearest) followsOrder() bool {
	first := plan.Ref(q.order[0].Column)
	for _, op := range q.sorted {
		if !op.Value.Reads.Within(q.rows.Produces) {
			return false
		} else if op.Column == q.order[0].Column {
			first = op.Value.Node
		}
	}
	var near, far []expr.Binary
	for _, b := range q.bounds {
		if !same(b.L, first) {
			return false
		} else if q.order[0].Desc == (b.Op[0] == '<') {
			near = append(near, b)
		} else {
			far = append(far, b)
		}
	}
	q.bounds = slices.Concat(near, far)
	return len(near) == 1
}

// asOf joins each row of left with its nearest row, or with NULLs. found tells whether the subquery
// has a row. If not, the columns of q.rows may still show one that is too distant.
func (p *planner) asOf(left *relation, q *nearest) (r *relation, found expr.Node) {
	p.requireVersion2("an ASOF join")
	right, n := p.where(p.build(q.rows), q.local), dataflow.Node{Op: dataflow.AsOf, Strict: len(q.bounds[0].Op) == 1}
	for _, op := range q.sorted {
		right, p.columns[op.Column] = p.extend(p.resolve(right, op.Value.Node))
	}
	compared := func(b expr.Binary) (outer, inner string) {
		_, x := p.resolve(left, b.R)
		_, y := p.resolve(right, b.L)
		left, outer = p.extend(left, p.cast(x, p.commonType(x, y)))
		right, inner = p.extend(right, p.cast(y, p.commonType(x, y)))
		return outer, inner
	}
	for _, b := range q.equal {
		outer, inner := compared(b)
		n.Keys, n.RightKeys = append(n.Keys, outer), append(n.RightKeys, inner)
	}
	for _, by := range p.order(right, q.order) { // the operator takes the last row
		n.RightOrder = append(n.RightOrder, dataflow.Order{Column: by.Column, Desc: !by.Desc, NullsFirst: !by.NullsFirst})
	}
	n.Order = slices.Clone(n.RightOrder[:1])
	n.Order[0].Column, n.RightOrder[0].Column = compared(q.bounds[0])
	r = &relation{Node: n, inputs: []*relation{left, right}, symbols: union(left.symbols, right.symbols...)}
	found = expr.Unary{Op: "IS NOT NULL", X: ref(n.RightOrder[0].Column)}
	for _, b := range q.bounds[1:] {
		_, near := p.resolve(r, b)
		found = binary(found, "AND", near)
	}
	for _, op := range q.items {
		in, value := p.resolve(r, op.Value.Node)
		r, p.columns[op.Column] = p.extend(in, onlyIf(found, value))
	}
	return r, found
}

// joinedAsOf translates an inner or left join whose right input is q.
func (p *planner) joinedAsOf(n *plan.Node, op *plan.Join, q *nearest) *relation {
	r, found := p.asOf(p.build(n.Inputs[0]), q)
	if op.Kind == plan.Inner {
		return p.where(p.filter(r, found), op.On)
	}
	on := p.subqueriesLast(op.On)
	if len(on) == 0 && len(q.bounds) == 1 {
		return r
	}
	for _, condition := range on {
		r, condition = p.resolve(r, condition)
		found = binary(found, "AND", condition)
	}
	for _, c := range n.Inputs[1].Produces.Columns() {
		if value := ref(p.columns[c]); r.provides(value) {
			r, p.columns[c] = p.extend(r, onlyIf(found, value))
		}
	}
	return r
}

// overAsOf reports whether r is an AsOf, possibly below row-wise operators.
func (r *relation) overAsOf() bool {
	return r.Op == dataflow.AsOf || r.rowwise() && r.inputs[0].overAsOf()
}

func (p *planner) lowerAsOf(r *relation, need []string) (*dataflow.Node, []string) {
	n := r.Node
	left := p.withOrder(union(intersect(need, r.inputs[0].symbols), n.Keys...), n.Order)
	right := p.withOrder(union(intersect(need, r.inputs[1].symbols), n.RightKeys...), n.RightOrder)
	n.Inputs = []*dataflow.Node{p.exactly(r.inputs[0], left), p.exactly(r.inputs[1], right)}
	return &n, slices.Concat(left, right)
}
