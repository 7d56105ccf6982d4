package references

import (
	"slices"
	"strings"
)

// WholeRow is a place where the name of a table stands for its row.
type WholeRow struct {
	At      int
	Table   *Table
	Columns []string // as the query knows them
	Item    bool     // it is an item of a select list, without an alias
}

// WholeRows returns the names that stand for the row of a table. columnsOf is as for Reads.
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
		if o.among(in.sources, name).presence == present || in != last && hasName(in.aliases, name) || strings.HasPrefix(name, "_") {
			return true
		}
		if in == last {
			return false
		}
	}
}
