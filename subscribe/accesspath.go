package subscribe

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/bind"
	"kalamlog.dev/kalam/query/exec"
	"kalamlog.dev/kalam/query/predicate"
)

// search returns the search for the rows at v that q could match. q must have the schema version of
// v. Its own definition of the table may have other indexes.
func (q *liveQuery) search(v *materializer.View) *exec.Search {
	s := &exec.Search{Table: v.Catalog().TableByID(q.table.ID), Filter: q.conditions, User: q.bound.owner}
	if s.Table == nil {
		s.Table = q.table
	} else if s.NeedsPlan() {
		s.Plan = bind.Search(v.Catalog(), s.Table, q.bound.Where, q.sorted.nodes)
	}
	return s
}

func (q *liveQuery) pathChoice(v *materializer.View, s *exec.Search) *pathChoice {
	planned, _ := s.Paths(nil)
	return &pathChoice{view: v, rows: s.Rows(), planned: planned, policy: expr.Conjuncts(q.bound.policy)}
}

// rowsPaths returns the paths to the initial rows of q. It keeps the events of a stream in the order
// of their versions.
func (q *liveQuery) rowsPaths(v *materializer.View) []*access.Path {
	s := q.search(v)
	if q.table.Kind != catalog.Events {
		return q.pathChoice(v, s).cheapest()
	}
	order := keyOrder(q.table)
	paths, ordered := s.Paths(order)
	if ordered == len(order) || len(paths) == 1 && paths[0].Index == nil {
		return paths
	}
	return []*access.Path{access.Through(nil, s.Rows(), nil)}
}

func keyOrder(t *catalog.Table) (order []access.Order) {
	for _, place := range t.Schema().Key {
		order = append(order, access.Order{Place: place})
	}
	return order
}

// resultScan reads rows for a result.
type resultScan struct {
	*tableScan
	order   []access.Order // of the matching rows in each part
	extreme int            // the only aggregate for which it reads, or -1
}

// orderedScans returns a scan for each of q.extremes if keys or indexes have all their orders.
// Otherwise it returns one scan, whose order is a prefix of q.order, or none.
func (r *Registry) orderedScans(v *materializer.View, q *liveQuery, s *exec.Search) (scans []resultScan) {
	for i := range q.extremes {
		order := q.extremes[i : i+1]
		if paths, ordered := s.OrderedPaths(order); ordered > 0 {
			scans = append(scans, resultScan{r.newSortedScan(v, paths, firstReserve+1), order, i})
		}
	}
	if scans != nil && len(scans) == len(q.extremes) {
		return scans
	}
	paths, ordered := s.OrderedPaths(q.order)
	if ordered == 0 {
		return nil
	}
	wanted := q.plan.Offset + q.plan.Limit + firstReserve + 2 // the last one ends the part
	return []resultScan{{r.newSortedScan(v, paths, wanted), q.order[:ordered], -1}}
}

// sortValues are the computed values by which a result sorts the rows of its table. In an access.Order,
// they have the places after those of the schema.
type sortValues struct {
	nodes    []expr.Node
	programs []*expr.Program
}

// sortValue returns the value of r that o sorts by.
func (q *liveQuery) sortValue(r row.Row, o access.Order) (datum.Value, error) {
	if i := o.Place - len(q.table.Schema().Columns); i >= 0 {
		return q.sorted.programs[i].Eval(q.bounded(r))
	}
	return r.Column(o.Place), nil
}

// mayBeMisplaced reports whether an index may not order the current row r exactly, as for a long value.
func (s *resultScan) mayBeMisplaced(q *liveQuery, r row.Row) bool {
	return s.cut && s.part.Index != nil && s.part.Index.Computed || slices.ContainsFunc(s.order, func(o access.Order) bool {
		v, err := q.sortValue(r, o)
		return err != nil || (v.Kind() == datum.Text || v.Kind() == datum.Blob) && len(v.Str()) >= catalog.MaxIndexedText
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
