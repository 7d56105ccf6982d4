package follow

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// table describes a table of the source other than a partition. The tester reads it before each
// step instead of keeping a model, because rollbacks and crashes undo migrations.
type table struct {
	Name        string
	Columns     []column
	Partitioned bool
	Partitions  []string // the direct ones; the number in a name is the value of the column part
	Key         string   // the name of the primary key constraint
	Unique      []string // the other unique indexes
	Updatable   bool     // the replica identity permits UPDATE and DELETE
	Listed      bool     // the publication names the table
}

type column struct {
	Name      string
	Type      string
	NotNull   bool
	Generated bool
	Enum      bool
}

// catalogQuery takes no locks on the tables. PostgreSQL 18 refuses updates under the identity FULL
// if the table has generated columns that are not published.
const catalogQuery = `SELECT json_build_object(
  'Name', relname,
  'Columns', (SELECT json_agg(json_build_object('Name', attname, 'Type', format_type(atttypid, atttypmod), 'NotNull', attnotnull,
      'Generated', attgenerated <> '', 'Enum', typtype = 'e') ORDER BY attnum)
    FROM pg_attribute JOIN pg_type y ON y.oid = atttypid WHERE attrelid = c.oid AND attnum > 0),
  'Partitioned', relkind = 'p',
  'Partitions', ARRAY(SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhparent = c.oid ORDER BY 1),
  'Key', (SELECT conname FROM pg_constraint WHERE conrelid = c.oid AND contype = 'p'),
  'Unique', ARRAY(SELECT indexrelid::regclass::text FROM pg_index WHERE indrelid = c.oid AND indisunique AND NOT indisprimary ORDER BY 1),
  'Updatable', CASE relreplident
    WHEN 'f' THEN current_setting('server_version_num')::int < 180000
      OR NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated <> '' AND NOT attisdropped)
    ELSE EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid
      AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END) END,
  'Listed', EXISTS (SELECT FROM pg_publication_rel WHERE prrelid = c.oid)) `

const fromTables = `FROM pg_class c WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND NOT relispartition `

func (s *session) tables() []table { return s.readTables("ORDER BY relname") }

// table returns the zero value if the table does not exist.
func (s *session) table(name string) table {
	if found := s.readTables("AND relname = '" + name + "'"); len(found) > 0 {
		return found[0]
	}
	return table{}
}

func (s *session) readTables(suffix string) []table {
	rows := s.query(catalogQuery + fromTables + suffix).rows
	tables := make([]table, len(rows))
	for i, row := range rows {
		if err := json.Unmarshal([]byte(row[0]), &tables[i]); err != nil {
			s.err = fmt.Errorf("decode the catalog: %w", err)
			return nil
		}
	}
	return tables
}

func (t table) columnsWhere(keep func(column) bool) []column {
	return slices.DeleteFunc(slices.Clone(t.Columns), func(c column) bool { return !keep(c) })
}

func (t table) stored() []column { return t.columnsWhere(func(c column) bool { return !c.Generated }) }

func (t table) generated() []column {
	return t.columnsWhere(func(c column) bool { return c.Generated })
}

// free returns the columns that migrations may change in any way.
func (t table) free() []column {
	return t.columnsWhere(func(c column) bool { return strings.HasPrefix(c.Name, "c_") })
}

func names(columns []column) string {
	list := make([]string, len(columns))
	for i, c := range columns {
		list[i] = c.Name
	}
	return strings.Join(list, ", ")
}

// isWritable excludes the marker, and the tables that are outside a partitioned table only for a while.
func isWritable(name string) bool { return name != "marker" && !strings.HasPrefix(name, "part_") }

// The following predicates select the tables that a kind of migration applies to.

func isMigrated(t table) bool { return isWritable(t.Name) && t.Name != "filtered" }

func isPartitioned(t table) bool { return isMigrated(t) && t.Partitioned }

func isPlain(t table) bool { return isMigrated(t) && !t.Partitioned }

func isSmall(t table) bool { return isPlain(t) && t.Name != "large" }

func isKeyed(t table) bool { return isPlain(t) && t.Key != "" }

// isDisposable reports whether nothing in Kalam depends on the table.
func isDisposable(t table) bool { return isPlain(t) && strings.HasPrefix(t.Name, "t_") }

func hasFree(n int) func(table) bool {
	return func(t table) bool { return isMigrated(t) && len(t.free()) >= n }
}
