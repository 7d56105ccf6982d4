package duck

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/storage"
)

// reload brings the mirror of a system table to the view. System tables are small and never
// flushed, so all of their rows are copied again whenever one has changed. The caller holds the
// lock exclusively.
func (m *mirror) reload(ctx context.Context, ms *Mirrors, v *materializer.View, t *catalog.Table) error {
	ends, err := endsOf(v, t)
	if err != nil {
		return err
	}
	if m.table != nil && maps.Equal(ends, m.ends) {
		m.position = v.Position()
		return nil
	}
	s := &step{Mirrors: ms, view: v, old: m.state}
	s.next = state{table: t, generation: m.generation + 1, position: v.Position(), ends: ends, manifest: &manifest.Manifest{}, tailRows: true}
	return m.move(s, func() error { return s.reload(ctx) })
}

func (s *step) reload(ctx context.Context) error {
	sql := []string{createTail(s.next.tail(), s.next.table.Schema())}
	if s.old.table != nil {
		sql = append(sql, "DROP TABLE "+internal(s.old.tail()))
	}
	if err := s.conn.Exec(ctx, strings.Join(sql, ";\n")); err != nil {
		return err
	}
	if err := s.copyRows(); err != nil {
		return err
	}
	return s.defineViews(ctx)
}

// copyRows appends the current rows of every partition to the tail.
func (s *step) copyRows() error {
	t := s.next.table
	w, err := newTailWriter(s.conn, s.next.tail(), t)
	if err != nil {
		return err
	}
	for _, p := range slices.Sorted(maps.Keys(s.next.ends)) {
		for r, rowErr := range s.view.Scan(t, p, storage.Range{}) {
			if err = rowErr; err == nil {
				err = w.addCurrent(r, datum.IntOf(datum.Integer, int64(p)))
			}
			if err != nil {
				return cmp.Or(err, w.app.close())
			}
		}
	}
	return w.app.close()
}

// addCurrent appends a current row. Its _op is NULL, because the state does not tell whether the
// row's last change was an insert or an update.
func (w *tailWriter) addCurrent(r materializer.KeyedRow, partition datum.Value) error {
	n := w.load(r.Row)
	w.values[n] = partition
	w.values[n+1] = datum.IntOf(datum.BigInt, int64(r.Version))
	w.values[n+2] = datum.IntOf(datum.TimestampTZ, r.Timestamp)
	w.values[n+3] = datum.Value{}
	return w.app.append(w.values)
}
