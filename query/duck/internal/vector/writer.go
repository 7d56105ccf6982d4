package vector

import (
	"encoding/binary"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Writer puts values into the vectors of one column.
type Writer struct {
	vec      capi.Vector
	data     unsafe.Pointer
	validity unsafe.Pointer // nil until the first NULL
	put1     func(row int, v datum.Value)
	elem     *Writer // writes the elements of a list, nil for other types
	used     int     // elements of the list's child vector that have been written
}

// NewWriter returns a Writer for values of type t.
func NewWriter(t datum.Type) *Writer {
	w := &Writer{}
	switch t.Kind.Physical() {
	case datum.PhysicalBool:
		w.put1 = func(row int, v datum.Value) { *At[bool](w.data, row) = v.Bool() }
	case datum.PhysicalInt16:
		w.put1 = func(row int, v datum.Value) { *At[int16](w.data, row) = int16(v.Int()) }
	case datum.PhysicalInt32:
		w.put1 = func(row int, v datum.Value) { *At[int32](w.data, row) = int32(v.Int()) }
	case datum.PhysicalInt64:
		w.put1 = func(row int, v datum.Value) { *At[int64](w.data, row) = v.Int() }
	case datum.PhysicalFloat32:
		w.put1 = func(row int, v datum.Value) { *At[float32](w.data, row) = float32(v.Float()) }
	case datum.PhysicalFloat64:
		w.put1 = func(row int, v datum.Value) { *At[float64](w.data, row) = v.Float() }
	case datum.PhysicalDecimal:
		w.decimal(t.Precision)
	case datum.PhysicalUUID:
		w.put1 = func(row int, v datum.Value) {
			u := v.UUIDBytes()
			*At[[2]uint64](w.data, row) = [2]uint64{binary.BigEndian.Uint64(u[8:]), binary.BigEndian.Uint64(u[:8]) ^ 1<<63}
		}
	case datum.PhysicalList:
		w.list(*t.Elem)
	case datum.PhysicalBytes, datum.PhysicalNull:
		w.put1 = func(row int, v datum.Value) { capi.VectorAssignStringElement(w.vec, capi.IdxT(row), v.Str()) }
	}
	return w
}

// Load points the writer at a vector that was just made or reset.
func (w *Writer) Load(v capi.Vector) {
	w.vec, w.data, w.validity, w.used = v, capi.VectorGetData(v), nil, 0
	if w.elem != nil {
		w.elem.Load(capi.ListVectorGetChild(v))
	}
}

// Put stores v, which has the type of the Writer or is NULL, as element row.
func (w *Writer) Put(row int, v datum.Value) {
	if !v.IsNull() {
		w.put1(row, v)
		return
	}
	if w.validity == nil {
		capi.VectorEnsureValidityWritable(w.vec)
		w.validity = capi.VectorGetValidity(w.vec)
	}
	*At[uint64](w.validity, row/64) &^= 1 << (row % 64)
}

func (w *Writer) decimal(precision uint8) {
	w.put1 = func(row int, v datum.Value) {
		hi, lo, _ := v.DecimalParts()
		switch {
		case precision <= 4:
			*At[int16](w.data, row) = int16(lo)
		case precision <= 9:
			*At[int32](w.data, row) = int32(lo)
		case precision <= 18:
			*At[int64](w.data, row) = int64(lo)
		default:
			*At[[2]uint64](w.data, row) = [2]uint64{lo, hi}
		}
	}
}

func (w *Writer) list(elem datum.Type) {
	w.elem = NewWriter(elem)
	w.put1 = func(row int, v datum.Value) {
		vs := v.List()
		w.grow(w.used + len(vs))
		for i, e := range vs {
			w.elem.Put(w.used+i, e)
		}
		*At[[2]uint64](w.data, row) = [2]uint64{uint64(w.used), uint64(len(vs))}
		w.used += len(vs)
		capi.ListVectorSetSize(w.vec, capi.IdxT(w.used))
	}
}

// grow makes room for n elements in the child vector, whose memory may move. Elements are written
// beyond its size until the list's own row is complete.
func (w *Writer) grow(n int) {
	capi.ListVectorReserve(w.vec, capi.IdxT(n))
	elem := w.elem
	nulls := elem.validity != nil
	elem.vec = capi.ListVectorGetChild(w.vec)
	elem.data = capi.VectorGetData(elem.vec)
	elem.validity = nil
	if nulls {
		capi.VectorEnsureValidityWritable(elem.vec)
		elem.validity = capi.VectorGetValidity(elem.vec)
	}
}
