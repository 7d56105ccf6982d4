package references

import (
	"slices"

	"kalamlog.dev/kalam/materializer/validate"
)

// WholeRow is a location at which a table name refers to the table's whole row.
type WholeRow struct {
	At      int
	Table   *Table
	Columns []string // under the names that the query uses
	Item    bool     // it is a select-list item without an alias
}

// WholeRows returns the names that refer to the whole row of a table. See Reads for columnsOf.
func (s *Shape) WholeRows(columnsOf func(*Table) []string) []WholeRow {
	var rows []WholeRow
	o := newOrigins(Catalog{Columns: columnsOf})
	for _, r := range s.references {
		if r.star || r.inLambda || r.at < 0 || len(r.names) != 1 {
			continue
		}
		last, from := nearest(r.in, r.names[0])
		if from == nil || from.table == nil || o.isColumn(r.in, last, r.names[0]) {
			continue
		}
		if columns := o.columns[from.table]; columns != nil {
			columns = slices.Concat(from.names, columns[min(len(from.names), len(columns)):])
			rows = append(rows, WholeRow{At: r.at, Table: from.table, Columns: columns, Item: r.item})
		}
	}
	return rows
}

// isColumn reports whether name may be a column or an alias at the levels from in to last.
func (o *origins) isColumn(in, last *level, name string) bool {
	for ; ; in = in.outer {
		if o.among(in.sources, name).presence == present || in != last && hasName(in.aliases, name) || validate.IsReservedColumn(name) {
			return true
		}
		if in == last {
			return false
		}
	}
}
