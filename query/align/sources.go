package align

import (
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
)

// edge connects a materialized view to one of its sources.
type edge struct{ view, source log.TableID }

// sharedEdges returns the edges on which one of the tables gets changes that can reach another one
// without passing through the view.
func sharedEdges(c *catalog.Catalog, tables []log.TableID) (edges []edge) {
	for _, id := range tables {
		others := slices.DeleteFunc(slices.Clone(tables), func(other log.TableID) bool { return other == id })
		for _, view := range closure(c, sourcesOf, id) {
			if !isView(c, view) {
				continue
			}
			around := closureAround(c, view, others)
			isShared := func(t log.TableID) bool { return slices.Contains(around, t) }
			for _, source := range sourcesOf(c, c.TableByID(view)) {
				if e := (edge{view, source}); !slices.Contains(edges, e) && slices.ContainsFunc(closure(c, sourcesOf, source), isShared) {
					edges = append(edges, e)
				}
			}
		}
	}
	return edges
}

func isView(c *catalog.Catalog, id log.TableID) bool {
	t := c.TableByID(id)
	return t != nil && t.IsMaterialized() && t.Derived.Active != nil
}

// closureAround returns the tables and all from which they derive, except through view.
func closureAround(c *catalog.Catalog, view log.TableID, tables []log.TableID) []log.TableID {
	return closure(c, func(c *catalog.Catalog, t *catalog.Table) []log.TableID {
		if t.ID == view {
			return nil
		}
		return sourcesOf(c, t)
	}, tables...)
}

// closure returns the tables, and all to which next leads from them, each once.
func closure(c *catalog.Catalog, next func(*catalog.Catalog, *catalog.Table) []log.TableID, tables ...log.TableID) (all []log.TableID) {
	for todo := slices.Clone(tables); len(todo) > 0; todo = todo[1:] {
		if t := c.TableByID(todo[0]); t != nil && !slices.Contains(all, t.ID) {
			all, todo = append(all, t.ID), append(todo, next(c, t)...)
		}
	}
	return all
}

// sourcesOf returns the sources whose changes t receives in the same commit.
func sourcesOf(c *catalog.Catalog, t *catalog.Table) (all []log.TableID) {
	if t.Derived == nil || t.Derived.Active == nil || t.Derived.Active.Refresh > 0 {
		return nil
	}
	for _, in := range matview.Inputs(c, t, t.Derived.Active) {
		if in.Direct {
			all = append(all, in.Table.ID)
		}
	}
	return all
}

// causesOf returns the tables whose writes can change t: its sources, and the parents that cascade to it.
func causesOf(c *catalog.Catalog, t *catalog.Table) []log.TableID {
	all := sourcesOf(c, t)
	for _, k := range t.Keys {
		if r := k.References; r != nil && r.Table != 0 && (r.OnDelete.Writes() || r.OnUpdate.Writes()) {
			all = append(all, r.Table)
		}
	}
	return all
}
