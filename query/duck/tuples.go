package duck

import (
	"cmp"
	"context"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Store copies tuples into a table that exists until the snapshot is closed, and returns its name.
func (s *Snapshot) Store(ctx context.Context, types []datum.Type, tuples iter.Seq2[[]datum.Value, error]) (_ string, err error) {
	s.named++
	name := "tuples" + strconv.Itoa(s.named)
	columns := make([]string, len(types))
	for i, t := range types {
		columns[i] = "c" + strconv.Itoa(i) + " " + t.String()
	}
	if err := s.Exec(ctx, "CREATE TEMP TABLE "+name+" ("+strings.Join(columns, ", ")+")"); err != nil {
		return "", err
	}
	app, err := newAppenderIn(s.Conn, "temp", "main", name, types)
	if err != nil {
		return "", err
	}
	defer func() { err = cmp.Or(err, app.close()) }()
	for tuple, err := range tuples {
		if err != nil {
			return "", err
		}
		if err := cmp.Or(app.append(tuple), ctx.Err()); err != nil {
			return "", err
		}
	}
	return "temp.main." + name, nil
}

// Agrees reports whether the snapshot has the same rows of a table as v.
func (s *Snapshot) Agrees(v *materializer.View, t *catalog.Table) bool {
	ends, err := endsOf(v, t)
	return err == nil && slices.ContainsFunc(s.mirrorSnapshots, func(m mirrorSnapshot) bool {
		return m.next.table != nil && m.next.table.ID == t.ID && maps.Equal(m.next.ends, ends)
	})
}

// StoreRows returns a subquery that has some columns of a table's full view, but only the given rows.
// Their system columns are meaningless.
func (s *Snapshot) StoreRows(ctx context.Context, t *catalog.Table, columns []string, rows []row.Change) (string, error) {
	s.named++
	name := "found" + strconv.Itoa(s.named)
	return "(" + storedRows(t, columns, name) + ")", s.storeChanges(ctx, name, t, slices.Values(rows))
}
