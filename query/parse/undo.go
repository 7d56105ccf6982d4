package parse

import (
	"strconv"

	"kalamlog.dev/kalam/internal/sql/expr"
)

// DroppedTable is Name [ID n] [AS As]. Without an ID, it means the latest table of that name.
type DroppedTable struct {
	Name, As TableName
	ID       uint32
}

// UndropTables is UNDROP TABLE Tables, or UNDROP SCHEMA Schema.
type UndropTables struct {
	Tables []DroppedTable
	Schema string
}

// UndropColumn is UNDROP COLUMN Name [ID n] FROM Table [AS Target | INTO Target].
type UndropColumn struct {
	Table        TableName
	Name, Target string
	ID           uint32
	Into         bool
}

// UndropRows is UNDROP ROWS FROM Tables SINCE Since [UNTIL Until] [ON CONFLICT DO NOTHING].
type UndropRows struct {
	Tables        []TableName
	Since, Until  expr.Node
	SkipConflicts bool
}

// ClearDropped is CLEAR DROPPED TABLE Tables, or CLEAR DROPPED TABLES if there are none.
type ClearDropped struct{ Tables []DroppedTable }

func (UndropTables) statement() {}
func (UndropColumn) statement() {}
func (UndropRows) statement()   {}
func (ClearDropped) statement() {}

// undrop reads what follows UNDROP.
func (n *native) undrop() Statement {
	switch {
	case n.accept("schema"):
		return UndropTables{Schema: n.identifier()}
	case n.accept("column"):
		return n.undropColumn()
	case n.accept("rows"):
		return n.undropRows()
	}
	n.expect("table")
	return UndropTables{Tables: commaSeparated(n, func() DroppedTable {
		t := n.droppedTable()
		if n.accept("as") {
			t.As = n.tableName()
		}
		return t
	})}
}

func (n *native) undropColumn() Statement {
	s := UndropColumn{Name: n.identifier(), ID: n.optionalID()}
	n.expect("from")
	s.Table, s.Into = n.tableName(), n.accept("into")
	if s.Into || n.accept("as") {
		s.Target = n.identifier()
	}
	return s
}

func (n *native) undropRows() Statement {
	n.expect("from")
	s := UndropRows{Tables: commaSeparated(n, n.tableName)}
	n.expect("since")
	s.Since = n.timeBound()
	if n.accept("until") {
		s.Until = n.timeBound()
	}
	if s.SkipConflicts = n.accept("on"); s.SkipConflicts {
		n.expect("conflict", "do", "nothing")
	}
	return s
}

func (n *native) timeBound() expr.Node {
	at := n.position()
	value, err := Expr(n.until("until", "on").part().Of(n.text))
	if err != nil {
		n.fail(shift(err, 1-at))
	}
	return value
}

// clearDropped reads what follows CLEAR DROPPED.
func (n *native) clearDropped() Statement {
	if n.accept("tables") {
		return ClearDropped{}
	}
	n.expect("table")
	return ClearDropped{Tables: commaSeparated(n, n.droppedTable)}
}

func (n *native) droppedTable() DroppedTable {
	return DroppedTable{Name: n.tableName(), ID: n.optionalID()}
}

// optionalID reads ID n. It returns 0 if that is not there.
func (n *native) optionalID() uint32 {
	if !n.accept("id") {
		return 0
	}
	id, err := strconv.ParseUint(n.tok.Text, 10, 32)
	if err != nil || id == 0 {
		n.unexpected()
	}
	n.advance()
	return uint32(id)
}
