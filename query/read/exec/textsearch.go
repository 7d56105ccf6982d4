package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/textsearch"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/postings"
)

// searchFactor multiplies the rows and steps of an execution that uses an inverted index. DuckDB would
// have to parse each document of the table.
const searchFactor = 100

var errUnsearchable = &Fallback{Reason: "an inverted index cannot narrow its text search"}

// textSearch has the queries that one part of an inverted index must match.
type textSearch struct {
	index   *catalog.Index
	part    int
	queries []*plan.Scalar
}

func isMatch(b *plan.Bound) bool { return b.Relation == plan.Matches }

// throughSearch prefers an inverted index to any route that does not look up single rows, or those
// of an outer row.
func (p *planner) throughSearch(op *plan.Scan, want need, bounds []*plan.Bound) estimate {
	others := slices.DeleteFunc(slices.Clone(bounds), isMatch)
	rows := p.assume(op, others)
	sorted := access.To(rows, nil)
	r := route{index: sorted.Index, search: searchFor(op, rows, bounds), sample: access.Through(nil, rows, nil)}
	if _, _, unique := sorted.Shape(); unique || r.search == nil || p.looksUpForJoin(op, others) {
		return p.throughSorted(op, want, others)
	}
	r.keep(op, rows.Index(r.index), others)
	s := p.newScan(op, r)
	s.wide = true
	e := estimate{op: s, rows: listRows, cost: prefixRows, path: indexPath}
	if p.env.trial.avoided == op {
		e.scans = len(p.Scans) // worse than reading all other tables
	}
	p.evaluates(&e, r.search.queries...)
	for _, b := range r.bounds {
		p.evaluates(&e, b.Values...)
	}
	if p.mayTryOrder(op, want) {
		ordered := p.throughSorted(op, want, others)
		if in, _ := ordered.op.(*scan); in.whole == nil && len(in.routes[0].order) > 0 {
			e.op, e.ordered, e.lazy = &orderTrial{in, r}, ordered.ordered, e.lazy.Union(ordered.lazy)
		}
	}
	return e
}

// looksUpForJoin reports whether the values of other tables fix a further column of an index.
func (p *planner) looksUpForJoin(op *plan.Scan, bounds []*plan.Bound) bool {
	own := slices.DeleteFunc(slices.Clone(bounds), func(b *plan.Bound) bool { return isSingle(b) && len(b.Reads.Columns()) > 0 })
	with, _, _ := access.To(p.assume(op, bounds), nil).Shape()
	without, _, _ := access.To(p.assume(op, own), nil).Shape()
	return with > without
}

// searchFor returns nil if no inverted index serves one of the bounds.
func searchFor(op *plan.Scan, rows *predicate.Rows, bounds []*plan.Bound) *textSearch {
	for _, ix := range op.Extension.Indexes {
		if !ix.IsInverted() || slices.ContainsFunc(ix.Requires, func(place int) bool { return rows.Column(place) == nil }) {
			continue
		}
		for part, indexed := range ix.Places {
			s := &textSearch{index: ix.Index, part: part}
			for _, b := range bounds {
				if place, ok := op.ExtendedPlace(b.Column); ok && place == indexed && isMatch(b) {
					s.queries = append(s.queries, b.Values...)
				}
			}
			if s.queries != nil {
				return s
			}
		}
	}
	return nil
}

// path is route.path. sorted is the best index for the other bounds, or nil for the key.
func (s *textSearch) path(x *run, rows *predicate.Rows, sorted *catalog.Index) (*access.Path, error) {
	var all *textsearch.Query
	for _, value := range s.queries {
		v, err := x.eval(value)
		if v.IsNull() || v.Str() == "" {
			return nil, err
		}
		q, err := textsearch.ParseQuery(v.Str())
		if err != nil {
			return nil, errExpression
		}
		all = textsearch.Join(all, textsearch.And, 0, q)
	}
	search := postings.New(s.index, s.part, all)
	if search == nil {
		return nil, errUnsearchable
	}
	x.searches = true
	return access.Through(nil, rows, nil).Searching(search, access.Through(sorted, rows, nil)), nil
}
