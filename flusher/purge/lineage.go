package purge

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/row"
)

// lineage records which derived tables have ever read a table. A view whose query was replaced still
// has rows of its former sources in its history.
type lineage struct {
	catalog  *catalog.Catalog
	of       log.TableID
	replaced map[log.TableID]bool   // the derived tables that may have had another query
	queries  map[log.TableID]string // the first query of each
	reached  map[log.TableID]bool   // the table, and those that have read one of these

	copiedTo map[log.TableID]log.TableID // from each predecessor to its present table

	// As of the last replayed change:
	named   map[string]log.TableID
	views   map[string][]catalog.ViewUse // plain views
	derived map[log.TableID]*catalog.Derivation
}

// readLineage replays the logs of system.tables and system.views, which are never trimmed.
func (pg *Purger) readLineage(ctx context.Context, c *catalog.Catalog, of log.TableID) (*lineage, error) {
	l := &lineage{
		catalog: c, of: of, reached: map[log.TableID]bool{of: true}, replaced: map[log.TableID]bool{}, queries: map[log.TableID]string{},
		named: map[string]log.TableID{}, views: map[string][]catalog.ViewUse{}, derived: map[log.TableID]*catalog.Derivation{},
		copiedTo: map[log.TableID]log.TableID{},
	}
	for _, t := range c.StoredTables() {
		for _, p := range t.Predecessors {
			l.copiedTo[p.Table] = max(l.copiedTo[p.Table], t.ID)
		}
	}
	var changes []row.Change
	for _, p := range []log.Partition{{Table: catalog.SystemTables}, {Table: catalog.SystemViews}} {
		if err := pg.eachInLog(ctx, p, 0, pg.node.Log.End(p), func(c *row.Change) error {
			c.Partition = p
			changes = append(changes, *c)
			return nil
		}); err != nil {
			return nil, err
		}
	}
	slices.SortStableFunc(changes, func(a, b row.Change) int { return cmp.Or(cmp.Compare(a.Index, b.Index), cmp.Compare(a.Batch, b.Batch)) })
	for i := range changes {
		add := l.addTable
		if changes[i].Partition.Table == catalog.SystemViews {
			add = l.addView
		}
		if err := add(&changes[i]); err != nil {
			return nil, err
		}
		l.spread()
	}
	if t := c.TableByID(of); t != nil {
		for _, d := range c.DerivedFrom(t) {
			l.reached[d.ID] = true
			l.addQueries(d)
		}
	}
	return l, nil
}

// tables returns the tables that are or were derived from the table, each after its current sources.
func (l *lineage) tables() []*catalog.Table {
	c := l.catalog
	var all []*catalog.Table
	dependents := map[log.TableID]int{} // a table has more than any of its readers
	for _, id := range slices.Sorted(maps.Keys(l.reached)) {
		if d := c.TableByID(id); d != nil && id != l.of {
			all, dependents[d.ID] = append(all, d), len(c.DerivedFrom(d))
		}
	}
	slices.SortStableFunc(all, func(a, b *catalog.Table) int { return cmp.Compare(dependents[b.ID], dependents[a.ID]) })
	return all
}

// decode reads the definition that a change stores or deletes.
func (l *lineage) decode(c *row.Change, definition any) error {
	t := l.catalog.TableByID(c.Partition.Table)
	r, err := t.DecodeRow(fileset.ImageOf(c))
	if err != nil {
		return err
	}
	column, _ := t.Schema().Column("definition")
	return json.Unmarshal([]byte(r.Column(column).Str()), definition)
}

func (l *lineage) addTable(c *row.Change) error {
	var t catalog.Table
	err := l.decode(c, &t)
	delete(l.derived, t.ID)
	if err != nil || c.Op == row.Deleted {
		delete(l.named, t.QualifiedName())
		return err
	}
	l.named[t.QualifiedName()] = t.ID
	if t.Derived != nil {
		l.derived[t.ID] = t.Derived
		l.addQueries(&t)
	}
	return nil
}

func (l *lineage) addQueries(d *catalog.Table) {
	for _, g := range d.Derived.Generations() {
		if g.Plan != nil && g.Sources == nil { // set aside within a change of its sources, so it never ran in this form
			continue
		}
		query := fmt.Sprint(g.Query, g.Uses)
		if plan, err := dataflow.Upgrade(g.Plan); err == nil { // a rename changes only the text, and REFRESH only the version
			query = fmt.Sprint(string(plan), l.originalSources(g))
		}
		l.queries[d.ID] = cmp.Or(l.queries[d.ID], query)
		readsPlainView := g.Refresh > 0 && slices.ContainsFunc(g.Uses, func(use catalog.ViewUse) bool { return l.views[use.String()] != nil })
		l.replaced[d.ID] = l.replaced[d.ID] || l.queries[d.ID] != query || readsPlainView
	}
}

// originalSources returns the sources of g in a form that a change of their primary keys does not affect.
func (l *lineage) originalSources(g *catalog.Generation) []catalog.Source {
	sources := slices.Clone(g.Sources)
	for i, s := range sources {
		if len(s.Former) > 0 {
			sources[i].Table, sources[i].Former = s.Former[0], nil
		}
		sources[i].Table = cmp.Or(l.copiedTo[sources[i].Table], sources[i].Table)
	}
	return sources
}

func (l *lineage) addView(c *row.Change) error {
	var v catalog.StoredView
	err := l.decode(c, &v)
	l.views[v.QualifiedName()] = v.Uses
	if c.Op == row.Deleted {
		delete(l.views, v.QualifiedName())
	}
	return err
}

// spread adds the tables that now read a reached one.
func (l *lineage) spread() {
	reads := func(g *catalog.Generation) bool {
		return slices.ContainsFunc(g.Sources, func(s catalog.Source) bool { return l.reached[s.Table] }) ||
			g.Refresh > 0 && l.reaches(g.Uses, map[string]bool{})
	}
	for before := 0; before < len(l.reached); {
		before = len(l.reached)
		for id, d := range l.derived {
			if !l.reached[id] && slices.ContainsFunc(d.Generations(), reads) {
				l.reached[id] = true
			}
		}
	}
}

// reaches resolves names through the plain views.
func (l *lineage) reaches(uses []catalog.ViewUse, seen map[string]bool) bool {
	return slices.ContainsFunc(uses, func(use catalog.ViewUse) bool {
		name := use.String()
		first := !seen[name]
		seen[name] = true
		return first && (l.reached[l.named[name]] || l.reaches(l.views[name], seen))
	})
}
