package plan

import "slices"

// FindUsed sets Used. It is the last step of binding.
func (q *Query) FindUsed() {
	for _, o := range q.Outputs {
		q.use(o.Column)
	}
	q.useNode(q.Root)
}

func (q *Query) use(c Column) {
	if q.Used.Has(c) {
		return
	}
	q.Used = q.Used.With(c)
	l := q.Lazy[c]
	if l == nil {
		return
	}
	q.useScalars(l.Fields)
	if l.Rows != nil && l.Kind != Exists {
		q.use(l.Value)
	}
	if l.Rows != nil {
		q.useNode(l.Rows)
	}
}

func (q *Query) useScalars(all []*Scalar) {
	for _, s := range all {
		for _, c := range s.Columns() {
			q.use(Column(c))
		}
	}
}

// useNode visits the readers of a column before its definition.
func (q *Query) useNode(n *Node) {
	if p, ok := n.Op.(*Project); !ok || q.Used.Has(p.Column) {
		u := n.Op.uses()
		q.useScalars(u.scalars)
		for _, c := range u.columns {
			q.use(c)
		}
	}
	for _, in := range slices.Backward(n.Inputs) {
		q.useNode(in)
	}
}
