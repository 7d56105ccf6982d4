package row

import (
	"encoding/binary"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// layout describes where the columns are located in a row of one schema. See
// materializer/FORMAT.md.
type layout struct {
	columns  []Column // of the schema that the layout was computed for
	header   []byte   // format byte and schema version
	slots    []slot
	bitmap   int // start of the null bitmap
	fixed    int // start of the fixed-width area
	ends     int // start of the table of end offsets
	variable int // start of the variable-length bytes
	vars     int // number of variable-length columns
	lists    []int
	decimals []int // including lists of them
}

// slot is the location of a column: an offset in the fixed-width area, or an index among the
// variable-length columns.
type slot struct {
	kind     datum.Kind
	physical datum.Physical // of kind
	scale    uint8
	width    uint8 // 0: variable length
	at       int   // offset in the row, or index
}

// layoutOf returns the prepared layout of s. It computes a new one if s is not prepared or its
// columns have been replaced.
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
		if c.Type.Kind == datum.List {
			l.lists = append(l.lists, i)
		}
		if c.Type.Base().Kind == datum.Decimal {
			l.decimals = append(l.decimals, i)
		}
		l.slots = append(l.slots, sl)
	}
	l.ends = at
	l.variable = at + 4*l.vars
	return l
}

// fixedWidth returns the size in bytes of a value of t in the fixed-width area, or 0 for
// variable-length types.
func fixedWidth(t datum.Type) uint8 {
	switch t.Kind.Physical() {
	case datum.PhysicalBool:
		return 1
	case datum.PhysicalInt16:
		return 2
	case datum.PhysicalInt32, datum.PhysicalFloat32:
		return 4
	case datum.PhysicalInt64, datum.PhysicalFloat64:
		return 8
	case datum.PhysicalDecimal:
		if t.Precision <= 18 {
			return 8
		}
		return 16
	case datum.PhysicalUUID:
		return 16
	case datum.PhysicalBytes, datum.PhysicalList, datum.PhysicalNull:
	}
	return 0
}
