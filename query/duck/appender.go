package duck

import (
	"cmp"
	"errors"
	"fmt"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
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
	writers []*vector.Writer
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
		logical[i] = vector.LogicalType(t)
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
		a.writers = append(a.writers, vector.NewWriter(t))
		a.writers[i].Load(capi.DataChunkGetVector(a.chunk, capi.IdxT(i)))
	}
	return a, nil
}

// append adds a row of one value for each column, of the column's type or NULL.
func (a *appender) append(values []datum.Value) error {
	for i, w := range a.writers {
		w.Put(a.rows, values[i])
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
		w.Load(capi.DataChunkGetVector(a.chunk, capi.IdxT(i)))
	}
	return nil
}

// close makes the rows part of the connection's transaction and frees the appender.
func (a *appender) close() error {
	defer capi.DestroyDataChunk(&a.chunk)
	return cmp.Or(a.flush(), a.end())
}
