package duck

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// locateAfter is the number of reads with the same dead set after which its rows are located: a
// scan finds out in which files, and at which row numbers, they lie.
const locateAfter = 4

// worthLocating reports whether the dead rows should be located now. The caller holds the lock, at
// least shared.
func (m *mirror) worthLocating() bool {
	return m.dead != nil && !m.located && !m.remote && m.reads.Load() >= locateAfter && !hidesPlaces(m.table)
}

// hidesPlaces reports whether a table has a column named file_index or file_row_number. Such a
// column hides the one in which DuckDB tells where a row lies.
func hidesPlaces(t *catalog.Table) bool {
	return slices.ContainsFunc(t.Versions, func(s *row.Schema) bool {
		return slices.ContainsFunc(s.Columns, func(c row.Column) bool {
			return strings.EqualFold(c.Name, "file_index") || strings.EqualFold(c.Name, "file_row_number")
		})
	})
}

// locate makes the view look up dead rows by file and row number instead of by _partition and
// _offset. DuckDB knows the file and number of each row that it reads, while _partition and _offset
// are two more columns to decode. The caller holds the lock exclusively.
func (m *mirror) locate(ctx context.Context, ms *Mirrors, v *materializer.View) error {
	if !m.worthLocating() {
		return nil
	}
	s := &step{Mirrors: ms, view: v, old: m.state, next: m.state}
	return m.move(s, func() error {
		places, files, err := s.places(ctx)
		if err != nil {
			return err
		}
		s.next.located = true
		if s.next.deadNumber, err = s.db.dead.add((*deadSet)(nil).with(places), files); err != nil {
			return err
		}
		return s.defineViews(ctx)
	})
}

// places finds the dead rows in the files that are tested, and returns the number of these files.
// In the set that it returns, files stand for partitions and row numbers for offsets.
func (s *step) places(ctx context.Context) (found offsets, files int64, err error) {
	found = offsets{}
	for _, p := range s.fileParts() {
		if !p.tested {
			continue
		}
		files += int64(len(p.files))
		sql := fmt.Sprintf("SELECT file_index + %d, file_row_number FROM %s WHERE NOT %s", p.first, s.source(&p),
			liveCall(s.old.deadNumber, "_partition", "_offset"))
		rows, err := s.conn.Query(ctx, sql, nil)
		if err != nil {
			return nil, 0, err
		}
		ok, err := rows.Next()
		for ; ok && err == nil; ok, err = rows.Next() {
			v := rows.Values()
			found.add(log.PartitionID(v[0].Int()), log.Offset(v[1].Int()))
		}
		rows.Close()
		if err != nil {
			return nil, 0, err
		}
	}
	return found, files, nil
}
