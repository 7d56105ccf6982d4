package duck

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
)

// ViewName returns the name of the view that shows a table's visible columns. The view is in the
// schema Internal.
func ViewName(id log.TableID) string { return "table_" + strconv.FormatUint(uint64(id), 10) }

// FullViewName returns the name of the view that also shows a table's system and hidden columns.
// The view is in the schema Internal.
func FullViewName(id log.TableID) string { return "full_" + strconv.FormatUint(uint64(id), 10) }

// SystemColumns returns the names of the columns that only the full views show.
func SystemColumns() []string { return []string{"_partition", "_offset", "_timestamp", "_op"} }

// defineViews replaces the table's two views by those of the state next.
func (s *step) defineViews(ctx context.Context) error {
	t := s.next.table
	return s.conn.Exec(ctx, s.defineView(ViewName(t.ID), VisibleColumns(t))+";\n"+s.defineView(FullViewName(t.ID), FullColumns(t)))
}

// FullColumns returns the names of a full view's columns.
func FullColumns(t *catalog.Table) []string {
	return slices.Concat(t.Schema().ColumnNames(), DigitsColumns(t.Schema()), SystemColumns())
}

// VisibleColumns returns the names of the columns that SELECT * shows. DuckDB needs at least one, so a
// table without columns shows _partition.
func VisibleColumns(t *catalog.Table) []string {
	var names []string
	for _, c := range t.Schema().Columns {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	if names == nil {
		return SystemColumns()[:1]
	}
	return names
}

// EmptyTable returns a subquery without rows that has the columns of a table's view or full view.
func EmptyTable(t *catalog.Table, full bool) string {
	var items []string
	for _, c := range t.Schema().Columns {
		if full || !c.Hidden {
			items = append(items, "CAST(NULL AS "+c.Type.InDuckDB()+") AS "+sqlquote.Ident(c.Name))
		}
	}
	if full {
		for _, name := range DigitsColumns(t.Schema()) {
			items = append(items, "NULL::TEXT AS "+sqlquote.Ident(name))
		}
		items = append(items, "NULL::INTEGER AS _partition, NULL::BIGINT AS _offset, NULL::TIMESTAMPTZ AS _timestamp, NULL::TEXT AS _op")
	} else if items == nil {
		items = []string{"NULL::INTEGER AS _partition"}
	}
	return "(SELECT " + strings.Join(items, ", ") + " LIMIT 0)"
}

// defineView returns the statement that creates a view of the named columns.
func (s *step) defineView(name string, columns []string) string {
	if s.next.remote {
		return "CREATE OR REPLACE VIEW " + internal(name) + " AS " + s.placeholder(columns)
	}
	return "CREATE OR REPLACE VIEW " + internal(name) + " AS " + s.rows(columns, s.fileParts())
}

// rows returns a query that selects the live rows in the files and in the tail.
func (s *step) rows(columns []string, files []filePart) string {
	var parts []string
	for _, p := range files {
		parts = append(parts, s.filesPart(columns, &p))
	}
	if s.next.batchNumber != 0 {
		parts = append(parts, s.batchesPart(columns))
	}
	if s.next.tailRows || len(parts) == 0 {
		parts = append(parts, "SELECT "+heldColumns(s.next.table, columns)+" FROM "+internal(s.next.tail())+s.where(nil))
	}
	return strings.Join(parts, "\nUNION ALL ")
}

// where returns a WHERE clause of the conditions and, for a user table, of the one that hides other
// users' rows.
func (s *step) where(conditions []string) string {
	if s.next.table.Kind == catalog.User {
		conditions = append(conditions, ownRows(catalog.UserColumn))
	}
	if len(conditions) == 0 {
		return ""
	}
	return " WHERE " + strings.Join(conditions, " AND ")
}

// ownRows returns the SQL condition that hides the rows of other users. column holds the name of a
// row's user.
func ownRows(column string) string {
	return fmt.Sprintf("(getvariable('%s') OR %s = getvariable('%s'))", allVariable, sqlquote.Ident(column), ownerVariable)
}

// filePart is a group of data files that one SELECT reads.
type filePart struct {
	version uint32   // version of the schema that the files were written with
	digits  []uint32 // see datafile.Reader.Digits
	tested  bool     // some of their rows may be dead
	first   int      // number of its first file among all files that are tested
	files   []manifest.File
	numbers []string // of the files, counted from first; nil if none was left out
}

// fileParts groups the files by their columns, and separates those that hold only live rows, for
// which a plain scan is enough, from those whose rows must be tested.
func (s *step) fileParts() (parts []filePart) {
	for _, f := range s.next.manifest.Files {
		own := filePart{version: f.Schema, digits: s.next.footers[f.Path].digits, tested: s.hasDead(&f)}
		i, found := slices.BinarySearchFunc(parts, own, compareParts)
		if !found {
			parts = slices.Insert(parts, i, own)
		}
		parts[i].files = append(parts[i].files, f)
	}
	tested := 0
	for i := range parts {
		if parts[i].tested {
			parts[i].first = tested
			tested += len(parts[i].files)
		}
	}
	return parts
}

func compareParts(a, b filePart) int {
	switch order := cmp.Or(cmp.Compare(a.version, b.version), slices.Compare(a.digits, b.digits)); {
	case order != 0 || a.tested == b.tested:
		return order
	case a.tested:
		return 1
	}
	return -1
}

// hasDead reports whether the file may hold a dead row, that is whether a dead offset lies within
// the file's ranges. The row may still be in another file, because the files of one flush have the
// same ranges.
func (s *step) hasDead(f *manifest.File) bool {
	for p, r := range f.Offsets {
		if s.next.dead.touches(p, r.First, r.Last) {
			return true
		}
	}
	return false
}

// source returns the call of the table function that reads the part's files.
func (s *step) source(p *filePart) string {
	paths := make([]string, len(p.files))
	for i, f := range p.files {
		paths[i] = sqlquote.String(s.pathOf(f))
	}
	return "read_parquet([" + strings.Join(paths, ", ") + "])"
}

// number returns the SQL expression for the number of a row's file, counted from the part's first
// file.
func (p *filePart) number() string {
	if p.numbers == nil {
		return "file_index"
	}
	return "[" + strings.Join(p.numbers, ", ") + "][file_index::BIGINT + 1]"
}

// filesPart returns a query that reads files of one schema version as if they had the newest
// schema. It finds a column by its id, because the column may have had another name when the files
// were written.
func (s *step) filesPart(columns []string, p *filePart) string {
	from := projection{s.next.table, s.next.table.Versions[p.version-1:], p.digits}
	items := make([]string, len(columns))
	for i, name := range columns {
		items[i] = from.column(name) + " AS " + sqlquote.Ident(name)
	}
	var conditions []string
	if p.tested {
		live := liveCall(s.next.deadNumber, "_partition", "_offset")
		if s.next.located {
			live = liveCall(s.next.deadNumber+int64(p.first), p.number(), "file_row_number")
		}
		conditions = append(conditions, live)
	}
	return "SELECT " + strings.Join(items, ", ") + " FROM " + s.source(p) + s.where(conditions)
}
