package align

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// isView reports whether t is a materialized view that follows its sources. t may be nil.
func isView(t *catalog.Table) bool {
	return t != nil && t.IsMaterialized() && t.Derived.Active != nil && t.Derived.Active.Refresh == 0
}

// Covers reports whether a Reader aligns t. System tables and views with refresh are read as they are.
func Covers(t *catalog.Table) bool {
	return t != nil && t.ID >= catalog.FirstUserTable && (!t.IsMaterialized() || isView(t))
}

// Upstream returns the tables, and all whose writes can change them, each once.
func Upstream(c *catalog.Catalog, tables []log.TableID) (all []log.TableID) {
	for todo := slices.Clone(tables); len(todo) > 0; todo = todo[1:] {
		if t := c.TableByID(todo[0]); t != nil && !slices.Contains(all, t.ID) {
			all, todo = append(all, t.ID), append(todo, causesOf(t)...)
		}
	}
	return all
}

// causesOf returns the sources of t, and the parents that cascade to it.
func causesOf(t *catalog.Table) (all []log.TableID) {
	if d := t.Derived; d != nil && d.Active != nil && d.Active.Refresh == 0 {
		for _, s := range d.Active.Sources {
			all = append(all, s.Table)
		}
	}
	for _, k := range t.Keys {
		if r := k.References; r != nil && r.Table != 0 && (r.OnDelete.Writes() || r.OnUpdate.Writes()) {
			all = append(all, r.Table)
		}
	}
	return all
}
