package scan

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/subscribe/compiled"
)

// Parameters of a Choice.
const (
	fewEntries   = 256     // paths of this length are taken without a comparison
	MaxCounted   = 1 << 20 // entries; counting cannot be interrupted
	countGrowth  = 4       // of the limit, from one count to the next
	rowsPerFetch = 4       // that a sequential scan reads in the time of one row of an index
)

// Choice chooses among the paths to some rows. There are no statistics, so it counts entries.
type Choice struct {
	view    *materializer.View
	rows    *predicate.Rows
	planned []*access.Path // by the WHERE clause and the simple conjuncts of the policy
	policy  []expr.Node    // conjuncts
}

// NewChoice returns the choice among the paths of s, a search of q, and those of its policies.
func NewChoice(v *materializer.View, q *compiled.Query, s *exec.Search) *Choice {
	planned, _ := s.Paths(nil)
	return &Choice{view: v, rows: s.Rows(), planned: planned, policy: expr.Conjuncts(q.Visibility().Policy)}
}

func (c *Choice) policyPaths(maxValues int) []*access.Path {
	return policy.Paths(c.view.Catalog(), c.rows.Table, c.policy, c.rows.User(), maxValues)
}

// Within returns limited paths that have n <= most entries, if there are any.
func (c *Choice) Within(most int) (paths []*access.Path, n int, ok bool) {
	if access.AreLimited(c.planned) {
		if n := access.Count(c.view, c.planned, most); n <= most {
			return c.planned, n, true
		}
	}
	paths = c.policyPaths(most)
	n = access.Count(c.view, paths, most)
	return paths, n, paths != nil && n <= most
}

// Cheapest returns the paths for reading all the rows in any order.
func (c *Choice) Cheapest() []*access.Path {
	if len(c.policy) == 0 && !usesIndex(c.planned) {
		return c.planned
	}
	sequential := c.planned
	if usesIndex(c.planned) {
		sequential = []*access.Path{access.Through(nil, c.rows, nil)}
	}
	wide := sync.OnceValue(func() int { return min(c.maxRows()/rowsPerFetch, MaxCounted) })
	for most := fewEntries; ; most = min(most*countGrowth, wide()) {
		paths, n, ok := c.Within(most)
		switch cost := n * rowsPerFetch; {
		case ok && (n <= fewEntries || !usesIndex(paths) || access.Count(c.view, sequential, cost) > cost):
			return paths
		case ok, most >= wide():
			return sequential
		}
	}
}

// maxRows returns the number of changes of the table, which cannot have more rows.
func (c *Choice) maxRows() (n int) {
	ends, _ := c.view.Ends(c.rows.Table) // any number leads to a valid path
	for _, end := range ends {
		n += int(end - min(end, c.rows.Table.FirstOffset))
	}
	return n
}

func usesIndex(paths []*access.Path) bool {
	return slices.ContainsFunc(paths, func(p *access.Path) bool { return p.Index != nil || p.Search != nil })
}

// rowsPaths returns the paths to the initial rows of q. It keeps the events of a stream in the order
// of their versions.
func rowsPaths(v *materializer.View, q *compiled.Query) []*access.Path {
	s := q.Search(v)
	if q.Table.Kind != catalog.Events {
		return NewChoice(v, q, s).Cheapest()
	}
	order := compiled.KeyOrder(q.Table)
	paths, ordered := s.Paths(order)
	if ordered == len(order) || len(paths) == 1 && paths[0].Index == nil {
		return paths
	}
	return []*access.Path{access.Through(nil, s.Rows(), nil)}
}

// PathsTo returns the access paths to the rows of q that also satisfy conditions, or nil if there are
// no such rows.
func PathsTo(v *materializer.View, t *catalog.Table, q *compiled.Query, conditions []expr.Node) []*access.Path {
	where := q.Where()
	for _, n := range conditions {
		switch {
		case compiled.TextOf(n) == "false":
			return nil
		case where == nil:
			where = n
		default:
			where = expr.Binary{Op: "AND", L: n, R: where}
		}
	}
	rows := predicate.Of(t, where, q.Visibility().Owner)
	choice := Choice{view: v, rows: rows, planned: []*access.Path{access.To(rows, nil)}, policy: conditions}
	return choice.Cheapest()
}
