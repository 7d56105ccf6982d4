package rights

import (
	"math"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/log"
)

// Object is what privileges are granted on: a table, one of its columns, a view, or else a whole
// schema.
type Object struct {
	Schema string
	Table  log.TableID // 0: no table
	View   string      // empty: no view
	Column uint32      // ID of a column of Table, or ColumnMarker; 0: no column
}

// ColumnMarker is the Column of a grant that allows nothing. It records which privileges a role has
// ever been granted on single columns of a table: see OnColumns.
const ColumnMarker = math.MaxUint32

// ObjectOf returns the object that the key of a row of system.grants names.
func ObjectOf(schema string, table log.TableID, part string) Object {
	o := Object{Schema: schema, Table: table, Column: ColumnMarker}
	if id, err := strconv.ParseUint(strings.Trim(part, "()"), 10, 32); err == nil {
		o.Column = uint32(id)
	}
	if table == 0 || o.Part() != part {
		o.View, o.Column = part, 0
	}
	return o
}

// Part returns the value of the column view in system.grants: the name of a view, or the ID of a
// column in parentheses. A release without column privileges takes the latter for a view that does
// not exist, so the grant allows nothing there.
func (o Object) Part() string {
	switch o.Column {
	case 0:
		return o.View
	case ColumnMarker:
		return "()"
	}
	return "(" + strconv.FormatUint(uint64(o.Column), 10) + ")"
}

// is reports whether o and p are the same. A table is known by its id alone.
func (o Object) is(p Object) bool {
	return o.Table == p.Table && o.View == p.View && o.Column == p.Column && (o.Table != 0 && !o.IsFuture() && !o.IsUsage() || o.Schema == p.Schema)
}

// contains reports whether p is o or one of its columns.
func (o Object) contains(p Object) bool {
	if o.Column == 0 {
		p.Column = 0
	}
	return o.is(p)
}

// isSchema reports whether o is a whole schema.
func (o Object) isSchema() bool { return o.Table == 0 && o.View == "" }
