package subscribe

import (
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/predicate"
)

const (
	fewEntries   = 256     // paths of this length are taken without a comparison
	maxCounted   = 1 << 20 // entries; counting cannot be interrupted
	countGrowth  = 4       // of the limit, from one count to the next
	rowsPerFetch = 4       // that a sequential scan reads in the time of one row of an index
)

// pathChoice chooses among the paths to some rows. There are no statistics, so it counts entries.
type pathChoice struct {
	view    *materializer.View
	rows    *predicate.Rows
	planned []*access.Path // by the WHERE clause and the simple conjuncts of the policy
	policy  []expr.Node    // conjuncts
}

func (c *pathChoice) policyPaths(maxValues int) []*access.Path {
	return policy.Paths(c.view.Catalog(), c.rows.Table, c.policy, c.rows.User(), maxValues)
}

// within returns limited paths that have n <= most entries, if there are any.
func (c *pathChoice) within(most int) (paths []*access.Path, n int, ok bool) {
	if access.AreLimited(c.planned) {
		if n := access.Count(c.view, c.planned, most); n <= most {
			return c.planned, n, true
		}
	}
	paths = c.policyPaths(most)
	n = access.Count(c.view, paths, most)
	return paths, n, paths != nil && n <= most
}

// cheapest returns the paths for reading all the rows in any order.
func (c *pathChoice) cheapest() []*access.Path {
	if len(c.policy) == 0 && !usesIndex(c.planned) {
		return c.planned
	}
	sequential := c.planned
	if usesIndex(c.planned) {
		sequential = []*access.Path{access.Through(nil, c.rows, nil)}
	}
	wide := sync.OnceValue(func() int { return min(c.maxRows()/rowsPerFetch, maxCounted) })
	for most := fewEntries; ; most = min(most*countGrowth, wide()) {
		paths, n, ok := c.within(most)
		switch cost := n * rowsPerFetch; {
		case ok && (n <= fewEntries || !usesIndex(paths) || access.Count(c.view, sequential, cost) > cost):
			return paths
		case ok, most >= wide():
			return sequential
		}
	}
}

// maxRows returns the number of changes of the table, which cannot have more rows.
func (c *pathChoice) maxRows() (n int) {
	ends, _ := c.view.Ends(c.rows.Table) // any number leads to a valid path
	for _, end := range ends {
		n += int(end)
	}
	return n
}

func usesIndex(paths []*access.Path) bool {
	return slices.ContainsFunc(paths, func(p *access.Path) bool { return p.Index != nil })
}
