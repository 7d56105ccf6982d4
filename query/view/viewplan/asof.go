package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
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
func (tr *translator) nearestOf(n *plan.Node) *nearest {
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
		switch b, ok := tr.query.Comparison(c.Node, q.rows.Produces); {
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
func (tr *translator) asOf(left *relation, q *nearest) (r *relation, found expr.Node) {
	tr.symbols.requireVersion2("an ASOF join")
	right, n := tr.where(tr.build(q.rows), q.local), flowplan.Node{Op: flowplan.AsOf, Strict: len(q.bounds[0].Op) == 1}
	for _, op := range q.sorted {
		right, tr.columns[op.Column] = tr.symbols.extend(tr.resolve(right, op.Value.Node))
	}
	compared := func(b expr.Binary) (outer, inner string) {
		_, x := tr.resolve(left, b.R)
		_, y := tr.resolve(right, b.L)
		left, outer = tr.symbols.extend(left, tr.symbols.cast(x, tr.symbols.commonType(x, y)))
		right, inner = tr.symbols.extend(right, tr.symbols.cast(y, tr.symbols.commonType(x, y)))
		return outer, inner
	}
	for _, b := range q.equal {
		outer, inner := compared(b)
		n.Keys, n.RightKeys = append(n.Keys, outer), append(n.RightKeys, inner)
	}
	for _, by := range tr.order(right, q.order) { // the operator takes the last row
		n.RightOrder = append(n.RightOrder, flowplan.Order{Column: by.Column, Desc: !by.Desc, NullsFirst: !by.NullsFirst})
	}
	n.Order = slices.Clone(n.RightOrder[:1])
	n.Order[0].Column, n.RightOrder[0].Column = compared(q.bounds[0])
	r = &relation{Node: n, inputs: []*relation{left, right}, symbols: union(left.symbols, right.symbols...)}
	found = expr.Unary{Op: "IS NOT NULL", X: ref(n.RightOrder[0].Column)}
	for _, b := range q.bounds[1:] {
		_, near := tr.resolve(r, b)
		found = binary(found, "AND", near)
	}
	for _, op := range q.items {
		in, value := tr.resolve(r, op.Value.Node)
		r, tr.columns[op.Column] = tr.symbols.extend(in, onlyIf(found, value))
	}
	return r, found
}

// joinedAsOf translates an inner or left join whose right input is q.
func (tr *translator) joinedAsOf(n *plan.Node, op *plan.Join, q *nearest) *relation {
	r, found := tr.asOf(tr.build(n.Inputs[0]), q)
	if op.Kind == plan.Inner {
		return tr.where(tr.rewriter.filter(r, found), op.On)
	}
	on := tr.subqueriesLast(op.On)
	if len(on) == 0 && len(q.bounds) == 1 {
		return r
	}
	for _, condition := range on {
		r, condition = tr.resolve(r, condition)
		found = binary(found, "AND", condition)
	}
	for _, c := range n.Inputs[1].Produces.Columns() {
		if value := ref(tr.columns[c]); r.provides(value) {
			r, tr.columns[c] = tr.symbols.extend(r, onlyIf(found, value))
		}
	}
	return r
}

// overAsOf reports whether r is an AsOf, possibly below row-wise operators.
func (r *relation) overAsOf() bool {
	return r.Op == flowplan.AsOf || r.rowwise() && r.inputs[0].overAsOf()
}
