package flusher

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// lineage records which derived tables have ever read a table. A view whose query was replaced still
// has rows of its former sources in its history.
type lineage struct {
	catalog *catalog.Catalog
	named   map[string]log.TableID // as of the last added definition
	readers map[log.TableID][]log.TableID
}

// everDerivedFrom returns the tables that are or were derived from t, each after its current sources.
// It reads the log of system.tables, which is never trimmed.
func (f *Flusher) everDerivedFrom(ctx context.Context, c *catalog.Catalog, t *catalog.Table) ([]*catalog.Table, error) {
	l := lineage{catalog: c, named: map[string]log.TableID{}, readers: map[log.TableID][]log.TableID{}}
	definitions := log.Partition{Table: catalog.SystemTables}
	scan := changeScan{flusher: f, ends: []log.Offset{f.options.Log.End(definitions)}}
	if err := scan.eachInLog(ctx, definitions, 0, l.add); err != nil {
		return nil, err
	}
	ids := []log.TableID{t.ID}
	for _, d := range c.DerivedFrom(t) {
		ids = append(ids, d.ID)
	}
	var all []*catalog.Table
	dependents := map[log.TableID]int{} // a table has more than any of its readers
	for i := 0; i < len(ids); i++ {     // ids grows
		for _, reader := range l.readers[ids[i]] {
			if !slices.Contains(ids, reader) {
				ids = append(ids, reader)
			}
		}
		if d := c.TableByID(ids[i]); d != nil && i > 0 {
			all, dependents[d.ID] = append(all, d), len(c.DerivedFrom(d))
		}
	}
	slices.SortStableFunc(all, func(a, b *catalog.Table) int { return cmp.Compare(dependents[b.ID], dependents[a.ID]) })
	return all, nil
}

// add takes a change of system.tables.
func (l *lineage) add(c *row.Change) error {
	const definition = 5
	raw := c.New
	if c.Op == row.Deleted {
		raw = c.Old
	}
	var t catalog.Table
	r, err := l.catalog.TableByID(catalog.SystemTables).DecodeRow(raw)
	if err == nil {
		err = json.Unmarshal([]byte(r.Column(definition).Str()), &t)
	}
	if err != nil || c.Op == row.Deleted {
		delete(l.named, t.QualifiedName())
		return err
	}
	l.named[t.QualifiedName()] = t.ID
	for _, g := range t.Derived.Generations() {
		for _, s := range g.Sources {
			l.readers[s.Table] = append(l.readers[s.Table], t.ID)
		}
		if g.Refresh > 0 {
			l.addUses(t.ID, g.Uses)
		}
	}
	return nil
}

// addUses resolves names. Plain views count with their current definitions.
func (l *lineage) addUses(reader log.TableID, uses []catalog.ViewUse) {
	for _, use := range uses {
		if id, ok := l.named[use.String()]; ok {
			l.readers[id] = append(l.readers[id], reader)
			continue
		}
		for _, v := range l.catalog.StoredViews() {
			if v.QualifiedName() == use.String() {
				l.addUses(reader, v.Uses)
			}
		}
	}
}
