package undo

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// owned returns the dropped tables of the caller, the latest first.
func (s *Undoer) owned(c *catalog.Catalog) []*catalog.Table {
	all := slices.DeleteFunc(c.DroppedTables(), func(t *catalog.Table) bool { return !Owns(c, &s.Caller, t) })
	slices.SortFunc(all, func(a, b *catalog.Table) int {
		return cmp.Or(cmp.Compare(b.Dropped.At, a.Dropped.At), cmp.Compare(b.DefinedAt(), a.DefinedAt()))
	})
	return all
}

// find returns the dropped tables of the caller that match a name, the latest first, and at least one.
func (s *Undoer) find(c *catalog.Catalog, x parse.DroppedTable) ([]*catalog.Table, error) {
	namespace := s.NamespaceOf(x.Name)
	all := slices.DeleteFunc(s.owned(c), func(t *catalog.Table) bool {
		return t.Namespace != namespace || t.Name != x.Name.Name || x.ID != 0 && t.ID != log.TableID(x.ID)
	})
	if len(all) == 0 {
		return nil, problem.New(problem.UnknownTable, "you have no dropped table %s.%s", namespace, x.Name.Name).At(x.Name.Position).WithHint(listHint)
	}
	return all, nil
}

const listHint = "SHOW DROPPED lists what you can restore; anything else needs a backup"

// Clear runs CLEAR DROPPED.
func (s *Undoer) Clear(ctx context.Context, st parse.ClearDropped) (result.Summary, error) {
	return s.Drop(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		var named []*catalog.Table
		for _, x := range st.Tables {
			found, err := s.find(c, x)
			if err != nil {
				return nil, err
			}
			named = append(named, found...)
		}
		return ddl.Edit(c).ClearDropped(func(t *catalog.Table) bool { return named == nil && Owns(c, &s.Caller, t) || slices.Contains(named, t) }).Result()
	})
}

// Show runs SHOW DROPPED.
func (s *Undoer) Show() (out result.Table, _ error) {
	text, instant := datum.Text.String(), datum.TimestampTZ.String()
	out.Columns = []result.Column{
		{Name: "namespace", Type: text},
		{Name: "table", Type: text},
		{Name: "column", Type: text},
		{Name: "id", Type: datum.BigInt.String()},
		{Name: "dropped", Type: instant},
		{Name: "expires", Type: instant},
	}
	add := func(t *catalog.Table, column datum.Value, id, at int64) {
		at = s.Log.Corrected(at)
		out.Rows = append(out.Rows, []datum.Value{
			datum.TextOf(t.Namespace), datum.TextOf(t.Name), column, datum.IntOf(datum.BigInt, id),
			datum.IntOf(datum.TimestampTZ, at), datum.IntOf(datum.TimestampTZ, at+s.Period.Microseconds()),
		})
	}
	v, err := s.Materializer.View()
	if err != nil {
		return out, err
	}
	defer v.Close()
	for _, t := range s.owned(v.Catalog()) {
		add(t, datum.Value{}, int64(t.ID), t.Dropped.At)
	}
	for _, t := range v.Catalog().Tables() {
		columns, err := s.droppedColumns(v, t)
		if err != nil {
			return out, err
		}
		for _, c := range columns {
			add(t, datum.TextOf(c.Name), int64(c.ID), c.At)
		}
	}
	return out, nil
}
