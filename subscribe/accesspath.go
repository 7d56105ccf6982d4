package subscribe

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/predicate"
)

// candidates returns the rows at v that q could match. q must have the schema version of v. Its own
// definition of the table may have other indexes.
func (q *liveQuery) candidates(v *materializer.View) *predicate.Rows {
	return predicate.Filtered(cmp.Or(v.Catalog().TableByID(q.table.ID), q.table), q.conditions, q.bound.owner)
}

// rowsPath returns the path to the initial rows of q. It keeps the events of a stream in the order
// of their versions.
func (q *liveQuery) rowsPath(v *materializer.View) *access.Path {
	rows := q.candidates(v)
	t := rows.Table
	if t.Kind != catalog.Events {
		return access.To(rows, nil)
	}
	if p := access.To(rows, keyOrder(t)); p.Index == nil || p.Ordered {
		return p
	}
	unindexed := *t
	unindexed.Indexes, unindexed.Keys = nil, nil
	return access.To(predicate.Filtered(&unindexed, q.conditions, q.bound.owner), nil)
}

func keyOrder(t *catalog.Table) (order []access.Order) {
	for _, place := range t.Schema().Key {
		order = append(order, access.Order{Place: place})
	}
	return order
}

// resultPath returns the path to the rows of a result, and the order of the matching rows in each of
// its parts. That is q.order followed by the key, which breaks ties, or q.order alone, or nil.
func (q *liveQuery) resultPath(v *materializer.View) (*access.Path, []access.Order) {
	rows := q.candidates(v)
	if q.order != nil {
		for _, order := range [][]access.Order{slices.Concat(q.order, keyOrder(q.table)), q.order} {
			if p := access.To(rows, order); p.Ordered {
				return p, order
			}
		}
	}
	return access.To(rows, nil), nil
}

// sortsLikeIndex reports whether keys and indexes hold the values of a type in their sort order.
func sortsLikeIndex(t expr.Type) bool { return row.CanBeKey(t.Kind) && !t.IsRich() }

// mayBeMisplaced reports whether r has a value so long that an index does not order it exactly.
func mayBeMisplaced(r row.Row, order []access.Order) bool {
	return slices.ContainsFunc(order, func(o access.Order) bool {
		v := r.Column(o.Place)
		return (v.Kind() == expr.Text || v.Kind() == expr.Blob) && len(v.Str()) >= catalog.MaxIndexedText
	})
}

// candidates returns the rows of t that the query could match for any caller.
func (s *parsedQuery) candidates(q *Request, t *catalog.Table, v visibility) *predicate.Rows {
	var where expr.Node
	if bound, err := s.bind(q.Params, t.Fields(), v); err == nil && checkExpansion(q, bound) == nil { // compile reports an error
		where = bound.Where
	}
	return predicate.Of(t, where, "")
}
