package duck

import (
	"cmp"
	"errors"
	"fmt"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// chunks adds data chunks to a table within the connection's transaction.
type chunks struct{ app capi.Appender }

func appendChunks(c *Conn, catalog, schema, table string) (chunks, error) {
	var a chunks
	if capi.AppenderCreateExt(c.conn, catalog, schema, table, &a.app) == capi.StateError {
		err := parseError(capi.AppenderError(a.app))
		capi.AppenderDestroy(&a.app)
		return a, err
	}
	return a, nil
}

func (a *chunks) add(c capi.DataChunk) error {
	if capi.AppendDataChunk(a.app, c) == capi.StateError {
		return parseError(capi.AppenderError(a.app))
	}
	return nil
}

// end makes the rows part of the connection's transaction.
func (a *chunks) end() (err error) {
	if capi.AppenderClose(a.app) == capi.StateError {
		err = parseError(capi.AppenderError(a.app))
	}
	if capi.AppenderDestroy(&a.app) == capi.StateError && err == nil {
		err = errors.New("duck: destroy appender")
	}
	return err
}

// appender adds rows to a table within the connection's transaction. It passes them to DuckDB in
// data chunks.
type appender struct {
	chunks
	chunk   capi.DataChunk
	writers []*writer
	rows    int
	size    int // rows that a chunk can hold
}

// newAppender opens table of the internal schema, whose columns have the given types.
func newAppender(c *Conn, table string, types []datum.Type) (*appender, error) {
	return newAppenderIn(c, Catalog, Internal, table, types)
}

func newAppenderIn(c *Conn, catalog, schema, table string, types []datum.Type) (*appender, error) {
	logical := make([]capi.LogicalType, len(types))
	for i, t := range types {
		logical[i] = logicalType(t)
		if logical[i].Ptr == nil {
			return nil, fmt.Errorf("append to %s: the type %s is not valid", table, t)
		}
		defer capi.DestroyLogicalType(&logical[i])
	}
	chunk := capi.CreateDataChunk(logical)
	if chunk.Ptr == nil {
		return nil, fmt.Errorf("append to %s: DuckDB cannot create a chunk", table)
	}
	to, err := appendChunks(c, catalog, schema, table)
	if err != nil {
		capi.DestroyDataChunk(&chunk)
		return nil, err
	}
	a := &appender{chunks: to, chunk: chunk, size: int(capi.VectorSize())}
	for i, t := range types {
		a.writers = append(a.writers, newWriter(t))
		a.writers[i].load(capi.DataChunkGetVector(a.chunk, capi.IdxT(i)))
	}
	return a, nil
}

// append adds a row of one value for each column, of the column's type or NULL.
func (a *appender) append(values []datum.Value) error {
	for i, w := range a.writers {
		w.put(a.rows, values[i])
	}
	a.rows++
	if a.rows == a.size {
		return a.flush()
	}
	return nil
}

func (a *appender) flush() error {
	if a.rows == 0 {
		return nil
	}
	capi.DataChunkSetSize(a.chunk, capi.IdxT(a.rows))
	if err := a.add(a.chunk); err != nil {
		return err
	}
	capi.DataChunkReset(a.chunk)
	a.rows = 0
	for i, w := range a.writers {
		w.load(capi.DataChunkGetVector(a.chunk, capi.IdxT(i)))
	}
	return nil
}

// close makes the rows part of the connection's transaction and frees the appender.
func (a *appender) close() error {
	defer capi.DestroyDataChunk(&a.chunk)
	return cmp.Or(a.flush(), a.end())
}

// writer puts values into the vectors of one column.
type writer struct {
	vec      capi.Vector
	data     unsafe.Pointer
	validity unsafe.Pointer // nil until the first NULL
	put1     func(row int, v datum.Value)
	elem     *writer // writes the elements of a list, nil for other types
	used     int     // elements of the list's child vector that have been written
}

func newWriter(t datum.Type) *writer {
	w := &writer{}
	switch t.Kind.Physical() {
	case datum.PhysicalBool:
		w.put1 = func(row int, v datum.Value) { *at[bool](w.data, row) = v.Bool() }
	case datum.PhysicalInt16:
		w.put1 = func(row int, v datum.Value) { *at[int16](w.data, row) = int16(v.Int()) }
	case datum.PhysicalInt32:
		w.put1 = func(row int, v datum.Value) { *at[int32](w.data, row) = int32(v.Int()) }
	case datum.PhysicalInt64:
		w.put1 = func(row int, v datum.Value) { *at[int64](w.data, row) = v.Int() }
	case datum.PhysicalFloat32:
		w.put1 = func(row int, v datum.Value) { *at[float32](w.data, row) = float32(v.Float()) }
	case datum.PhysicalFloat64:
		w.put1 = func(row int, v datum.Value) { *at[float64](w.data, row) = v.Float() }
	case datum.PhysicalDecimal:
		w.decimal(t.Precision)
	case datum.PhysicalUUID:
		w.put1 = func(row int, v datum.Value) {
			hi, lo := uuidWords(v)
			*at[[2]uint64](w.data, row) = [2]uint64{lo, hi ^ 1<<63}
		}
	case datum.PhysicalList:
		w.list(*t.Elem)
	case datum.PhysicalBytes, datum.PhysicalNull:
		w.put1 = func(row int, v datum.Value) { capi.VectorAssignStringElement(w.vec, capi.IdxT(row), v.Str()) }
	}
	return w
}

// load points the writer at a vector that was just made or reset.
func (w *writer) load(v capi.Vector) {
	w.vec, w.data, w.validity, w.used = v, capi.VectorGetData(v), nil, 0
	if w.elem != nil {
		w.elem.load(capi.ListVectorGetChild(v))
	}
}

func (w *writer) put(row int, v datum.Value) {
	if !v.IsNull() {
		w.put1(row, v)
		return
	}
	if w.validity == nil {
		capi.VectorEnsureValidityWritable(w.vec)
		w.validity = capi.VectorGetValidity(w.vec)
	}
	*at[uint64](w.validity, row/64) &^= 1 << (row % 64)
}

func (w *writer) decimal(precision uint8) {
	w.put1 = func(row int, v datum.Value) {
		hi, lo, _ := v.DecimalParts()
		switch {
		case precision <= 4:
			*at[int16](w.data, row) = int16(lo)
		case precision <= 9:
			*at[int32](w.data, row) = int32(lo)
		case precision <= 18:
			*at[int64](w.data, row) = int64(lo)
		default:
			*at[[2]uint64](w.data, row) = [2]uint64{lo, hi}
		}
	}
}

func (w *writer) list(elem datum.Type) {
	w.elem = newWriter(elem)
	w.put1 = func(row int, v datum.Value) {
		vs := v.List()
		w.grow(w.used + len(vs))
		for i, e := range vs {
			w.elem.put(w.used+i, e)
		}
		*at[[2]uint64](w.data, row) = [2]uint64{uint64(w.used), uint64(len(vs))}
		w.used += len(vs)
		capi.ListVectorSetSize(w.vec, capi.IdxT(w.used))
	}
}

// grow makes room for n elements in the child vector, whose memory may move. Elements are written
// beyond its size until the list's own row is complete.
func (w *writer) grow(n int) {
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
