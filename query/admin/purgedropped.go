package admin

import (
	"slices"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/undo"
	"kalamlog.dev/kalam/query/parse"
)

// droppedCopies selects the dropped tables that a purge erases, because they may hold copies of its rows.
type droppedCopies struct {
	caller   *identity.Caller
	purged   *catalog.Table
	searches bool // the condition reads a column; otherwise the purge is a request to erase leftovers
	matched  atomic.Bool
	spared   bool // the predecessors of the purged table remain
}

// watchMatches returns a selection that is valid after the search of q.
func watchMatches(st call.Statement, x parse.Purge, q *manifest.PurgeRequest) *droppedCopies {
	d, match := &droppedCopies{caller: &st.Caller, purged: q.Table}, q.Match
	expr.Rewrite(x.Where, func(n expr.Node) expr.Node {
		if _, ok := n.(expr.Column); ok {
			d.searches = true
		}
		return n
	})
	q.Match = func(r datum.Row) (bool, error) {
		matches, err := match(r)
		if matches {
			d.matched.Store(true)
		}
		return matches, err
	}
	q.NothingToErase = func() { d.spared = d.searches }
	return d
}

func (d *droppedCopies) includes(c *catalog.Catalog, t *catalog.Table) bool {
	if t.IsReplaced() {
		return !d.spared && d.purged.HasHadID(t.ID)
	}
	if t.Derived != nil { // whoever owns it
		return (d.matched.Load() || !d.searches) && d.mayShow(c, t)
	}
	namesake := t.Name == d.purged.Name || slices.ContainsFunc(t.FormerNames, func(n catalog.FormerName) bool { return n.Name == d.purged.Name })
	return undo.Owns(c, d.caller, t) && (d.matched.Load() || !d.searches || namesake)
}

// mayShow reports whether a dropped view or queue can have values from the purged table.
func (d *droppedCopies) mayShow(c *catalog.Catalog, t *catalog.Table) bool {
	return t.Sources() == nil || slices.ContainsFunc(t.Sources(), func(s catalog.Source) bool {
		source := c.StoredTable(s.Table)
		return d.purged.HasHadID(s.Table) || source == nil || source.Derived != nil
	})
}

// warnings names the caller's dropped tables, and says which are erased.
func (d *droppedCopies) warnings(c *catalog.Catalog) (all []string) {
	var erased, kept []string
	for _, t := range c.DroppedTables() {
		switch {
		case t.Dropped.Successor == d.purged.ID && !d.spared:
			all = append(all, "the purge also erases the history from before the last change of the primary key; "+
				"Kafka consumers that have not read all of it get OFFSET_OUT_OF_RANGE")
		case t.IsReplaced(), t.Derived != nil:
		case d.includes(c, t):
			erased = append(erased, t.QualifiedName())
		case undo.Owns(c, d.caller, t):
			kept = append(kept, t.QualifiedName())
		}
	}
	add := func(text string, names []string) {
		if slices.Sort(names); len(names) > 0 {
			all = append(all, text+strings.Join(slices.Compact(names), ", "))
		}
	}
	add("the purge also erases these dropped tables: ", erased)
	add("no row matches, so these dropped tables remain (a purge with WHERE false erases them): ", kept)
	return all
}
