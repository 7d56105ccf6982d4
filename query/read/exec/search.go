package exec

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
)

// Search plans the read of one table for a caller that reads and filters the rows itself.
type Search struct {
	Table  *catalog.Table
	Filter expr.Filter // all conditions on the rows
	User   string      // see Env
	Plan   *plan.Query // of some of the conditions, by bind.Search; may be nil
}

// NeedsPlan reports whether Plan could lead to better paths than Filter alone.
func (s *Search) NeedsPlan() bool {
	return len(s.Table.ComputingIndexes()) > 0 || slices.ContainsFunc(s.Filter, func(p *expr.Program) bool {
		return p.Limit() == nil && slices.ContainsFunc(p.Columns(), s.isIndexed)
	})
}

func (s *Search) isIndexed(place int) bool {
	t := s.Table
	has := func(ix *catalog.Index) bool { return slices.Contains(t.IndexedColumns(ix), place) }
	return slices.Contains(t.Schema().Key, place) || slices.ContainsFunc(t.Indexes, has) || slices.ContainsFunc(t.KeyIndexes(), has)
}

// Paths returns the paths on which a query reads the first rows in an order, or all rows if order is
// nil. A row can be on several paths. The rows that satisfy Filter are sorted by order[:ordered].
// The places after those of the schema stand for the outputs of Plan.
func (s *Search) Paths(order []access.Order) (paths []*access.Path, ordered int) {
	var want need
	for _, o := range order {
		c := plan.Column(o.Place) // the only scan of a plan has its first columns
		if i := o.Place - len(s.Table.Schema().Columns); i >= 0 {
			if s.Plan == nil || i >= len(s.Plan.Outputs) {
				break
			}
			c = s.Plan.Outputs[i].Column
		}
		want.order, want.limit = append(want.order, plan.Order{Column: c, Desc: o.Desc, NullsFirst: o.NullsFirst}), oneRow
	}
	if s.Plan != nil {
		if paths, ordered, err := s.planned(want); err == nil {
			return paths, ordered
		}
	}
	var r route
	ordered = r.choose(&plan.Scan{Table: s.Table, Columns: []plan.Column{0}}, s.Rows(), want)
	return []*access.Path{r.sample}, ordered
}

// OrderedPaths is like Paths, but prefers a path that has a prefix of the order to a narrower one. The
// order may hold only within each range.
func (s *Search) OrderedPaths(order []access.Order) (paths []*access.Path, ordered int) {
	paths, ordered = s.Paths(order)
	if ordered > 0 || len(order) == 0 {
		return paths, ordered
	}
	rows, columns, mostFixed := s.Rows(), s.Table.Schema().Columns, 0
	for _, ix := range append([]*catalog.Index{nil}, rows.Indexes()...) {
		for i, o := range order {
			if o.Place >= len(columns) || !isOrderedByKey(columns[o.Place].Type) {
				break
			}
			path := access.Through(ix, rows, order[:i+1])
			if path == nil || !path.Ordered {
				break
			}
			if fixed, _, _ := path.Shape(); fixed > mostFixed || fixed == mostFixed && i >= ordered {
				paths, ordered, mostFixed = []*access.Path{path}, i+1, fixed
			}
		}
	}
	if ordered == 0 && len(paths) == 1 {
		paths[0], ordered = s.orderedRanges(paths[0], order)
	}
	return paths, ordered
}

// orderedRanges returns a path like p of which each range is sorted by order[:ordered]. An index on
// (project, modified) thus serves ORDER BY modified for several projects.
func (s *Search) orderedRanges(p *access.Path, order []access.Order) (_ *access.Path, ordered int) {
	rows, columns := s.Rows(), s.Table.Schema().Columns
	fixed, _, unique := p.Shape()
	if fixed == 0 || unique || p.Index != nil && p.Index.Computed {
		return p, 0
	}
	var by []access.Order
	for _, place := range rows.Index(p.Index).Places[:fixed] {
		by = append(by, access.Order{Place: place, Desc: order[0].Desc, NullsFirst: order[0].Desc})
	}
	for _, o := range order {
		if o.Place >= len(columns) || !isOrderedByKey(columns[o.Place].Type) {
			break
		}
		by = append(by, o)
		path := access.Through(p.Index, rows, by)
		if path == nil || !path.Ordered {
			break
		}
		if n, _, _ := path.Shape(); n != fixed {
			break
		}
		p, ordered = path, ordered+1
	}
	return p, ordered
}

// Rows returns the rows that Filter leaves.
func (s *Search) Rows() *predicate.Rows { return predicate.Filtered(s.Table, s.Filter, s.User) }

// planned is Paths with the bounds of s.Plan. Its error is a *Fallback.
func (s *Search) planned(want need) (paths []*access.Path, ordered int, _ error) {
	env := Env{User: s.User, Guards: map[*plan.Scan][]Guard{s.Plan.Scans[0]: {filterGuard(s.Filter)}}}
	p := New(s.Plan)
	x, err := p.start(context.Background(), env)
	defer p.finish(x)
	if err != nil {
		return nil, 0, err
	}
	e := x.tree.root
	if want.order != nil {
		e = (&planner{Query: s.Plan, env: &x.Env}).build(s.Plan.Root, want)
	}
	var w explainer
	w.add(e.op, "")
	read := w.scans[0]
	if read.whole != nil {
		return nil, 0, read.whole
	}
	for i := range read.routes {
		if path, err := read.routes[i].path(x, read.Scan); err != nil {
			return nil, 0, err
		} else if path != nil {
			paths = append(paths, path)
		}
	}
	if e.one {
		return paths, len(want.order), nil
	}
	return paths, e.ordered, nil
}

// filterGuard lets compiled conditions take part in choosing the index.
type filterGuard expr.Filter

func (g filterGuard) Filter() expr.Filter { return expr.Filter(g) }

func (g filterGuard) Evaluate(row datum.Row) (bool, error) { return g.Filter().Match(row) }

func (filterGuard) Paths(*catalog.Table, string) []*access.Path { return nil }
