package row

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/expr"
)

// layout says where a row of a schema keeps its columns. FORMAT.md draws it.
type layout struct {
	columns  []Column // of the schema it was made for
	header   []byte   // format byte and schema version
	slots    []slot
	bitmap   int // start of the null bitmap
	fixed    int // start of the fixed-width area
	ends     int // start of the table of end offsets
	variable int // start of the variable-length bytes
	vars     int // variable-length columns
	lists    []int
}

// slot is one column's place: in the fixed-width area, or its number among the variable-length
// columns.
type slot struct {
	kind     expr.Kind
	physical expr.Physical // of kind
	scale    uint8
	width    uint8 // 0: variable length
	at       int   // offset in the row, or number
}

// layoutOf returns the prepared layout of s, or a fresh one if s is not prepared or its columns
// were replaced since.
func layoutOf(s *Schema) *layout {
	if l := s.prepared; l != nil && len(l.columns) == len(s.Columns) && len(s.Columns) > 0 && &l.columns[0] == &s.Columns[0] {
		return l
	}
	return newLayout(s)
}

func newLayout(s *Schema) *layout {
	l := &layout{columns: s.Columns, header: binary.AppendUvarint([]byte{Format}, uint64(s.Version))}
	l.bitmap = len(l.header)
	l.fixed = l.bitmap + (len(s.Columns)+7)/8
	at := l.fixed
	for i, c := range s.Columns {
		sl := slot{kind: c.Type.Kind, physical: c.Type.Kind.Physical(), scale: c.Type.Scale, width: fixedWidth(c.Type)}
		if sl.width == 0 {
			sl.at = l.vars
			l.vars++
		} else {
			sl.at = at
			at += int(sl.width)
		}
		if c.Type.Kind == expr.List {
			l.lists = append(l.lists, i)
		}
		l.slots = append(l.slots, sl)
	}
	l.ends = at
	l.variable = at + 4*l.vars
	return l
}

// fixedWidth returns the bytes that a value of t takes in the fixed-width area, 0 for types of
// variable length.
func fixedWidth(t expr.Type) uint8 {
	switch t.Kind.Physical() {
	case expr.PhysicalBool:
		return 1
	case expr.PhysicalInt16:
		return 2
	case expr.PhysicalInt32, expr.PhysicalFloat32:
		return 4
	case expr.PhysicalInt64, expr.PhysicalFloat64:
		return 8
	case expr.PhysicalDecimal:
		if t.Precision <= 18 {
			return 8
		}
		return 16
	case expr.PhysicalUUID:
		return 16
	case expr.PhysicalBytes, expr.PhysicalList, expr.PhysicalNull:
	}
	return 0
}
