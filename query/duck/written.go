package duck

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Show creates a view that shows a table as a transaction that is not applied yet will leave it.
// find returns the last change of each key that the transaction writes; it is called once for each
// table. Show returns the name of the view, which exists until the snapshot is closed. With full,
// the view has the system and hidden columns too.
func (s *Snapshot) Show(ctx context.Context, t *catalog.Table, full bool, find func() (iter.Seq[row.Change], error)) (string, error) {
	names := map[bool]string{false: writtenView(ViewName(t.ID)), true: writtenView(FullViewName(t.ID))}
	if !slices.Contains(s.shown, t.ID) {
		changes, err := find()
		if err != nil {
			return "", err
		}
		if err := s.show(ctx, t, names, changes); err != nil {
			return "", fmt.Errorf("show the changes of %s: %w", t.QualifiedName(), err)
		}
		s.shown = append(s.shown, t.ID)
	}
	return names[full], nil
}

// writtenView returns the name of the view that shows the mirror's view of the given name with the
// changes applied.
func writtenView(name string) string { return "temp.main.written_" + name }

func (s *Snapshot) show(ctx context.Context, t *catalog.Table, names map[bool]string, changes iter.Seq[row.Change]) error {
	table := "written_" + fmt.Sprint(t.ID)
	if err := s.storeChanges(ctx, table, t, changes); err != nil {
		return err
	}
	source, err := s.committedRows(ctx, t, table)
	if err != nil {
		return err
	}
	source = s.rewoundRows(t, source)
	for full, columns := range map[bool][]string{false: VisibleColumns(t), true: FullColumns(t)} {
		list := sqlquote.Idents(columns)
		sql := "CREATE TEMP VIEW " + strings.TrimPrefix(names[full], "temp.main.") + " AS SELECT " + list + " FROM " + source + " b" + sameKey(t, table) +
			" UNION ALL " + storedRows(t, columns, table)
		if err := s.Exec(ctx, sql); err != nil {
			return err
		}
	}
	return nil
}

// storeChanges creates a temporary table of changes.
func (s *Snapshot) storeChanges(ctx context.Context, name string, t *catalog.Table, changes iter.Seq[row.Change]) error {
	if err := s.Exec(ctx, "CREATE TEMP TABLE "+name+" ("+tailColumns(t.Schema())+", "+previousColumn+" BIGINT)"); err != nil {
		return err
	}
	return fillChanges(ctx, s.Conn, name, t, changes)
}

// storedRows returns a query for the caller's rows in a table of changes.
func storedRows(t *catalog.Table, columns []string, changes string) string {
	sql := "SELECT " + heldColumns(t, columns) + " FROM temp.main." + changes + " WHERE _op <> 'delete'"
	if t.Kind == catalog.User {
		sql += " AND " + ownRows(catalog.UserColumn)
	}
	return sql
}

// sameKey returns a join that leaves out the rows whose keys are in a table of changes. It is empty
// for a stream, whose keys are not unique.
func sameKey(t *catalog.Table, changes string) string {
	if t.Kind == catalog.Stream {
		return ""
	}
	var same []string
	for _, k := range t.Schema().Key {
		c := &t.Schema().Columns[k]
		name := sqlquote.Ident(c.Name)
		if same = append(same, "b."+name+" = c."+name); c.Type.MayHaveDigits() {
			same = append(same, "CAST("+ExactText("b.", c)+" AS JSONB) = CAST("+ExactText("c.", c)+" AS JSONB)")
		}
	}
	return " ANTI JOIN temp.main." + changes + " c ON " + strings.Join(same, " AND ")
}

// fillChanges appends changes to a temporary table.
func fillChanges(ctx context.Context, c *Conn, name string, t *catalog.Table, changes iter.Seq[row.Change]) error {
	types := append(tailTypes(t.Schema()), datum.Type{Kind: datum.BigInt})
	app, err := newAppenderIn(c, "temp", "main", name, types)
	if err != nil {
		return err
	}
	w := &tailWriter{table: t, app: app, values: make([]datum.Value, len(types)), digits: digitsPlaces(t.Schema()), replaced: offsets{}, history: true}
	for change := range changes {
		if err = cmp.Or(ctx.Err(), w.addHistory(change)); err != nil {
			break
		}
	}
	return cmp.Or(err, app.close())
}
