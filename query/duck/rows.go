package duck

import (
	"context"
	"strings"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// Column describes a column of a result. Type is the SQL name of its type, as Kalam spells it if
// Kalam has that type.
type Column struct {
	Name string
	Type string
}

// Rows is the result of a query. It is fetched in chunks as it is read. Only one goroutine at a
// time may use it.
type Rows struct {
	conn *Conn
	ctx  context.Context // that Query was called with; its error explains an interrupt
	stop func()

	stmt    capi.PreparedStatement
	pending capi.PendingResult
	result  capi.Result
	chunk   capi.DataChunk

	columns []Column
	readers []*vector.Reader
	values  []datum.Value
	room    vector.Room
	row     int  // index in chunk of the next row
	size    int  // rows of chunk
	ready   int  // rows of chunk if execute has fetched it and nextChunk has not returned it yet
	ended   bool // there are no more chunks
	closed  bool
}

func (r *Rows) start(sql string, params []datum.Value) error {
	if len(params) == 0 {
		if started, err := r.startOnce(sql); started || err != nil {
			return err
		}
	}
	r.conn.bindThread(true)
	defer r.conn.unbindThread()
	if capi.Prepare(r.conn.conn, sql, &r.stmt) == capi.StateError {
		return r.conn.failed(r.ctx, capi.PrepareError(r.stmt))
	}
	exact, params, err := r.conn.exactTexts(r.ctx, r.stmt, sql, params)
	if err != nil {
		return err
	}
	if exact != sql {
		capi.DestroyPrepare(&r.stmt)
		if capi.Prepare(r.conn.conn, exact, &r.stmt) == capi.StateError {
			return r.conn.failed(r.ctx, capi.PrepareError(r.stmt))
		}
	}
	if err := bind(r.stmt, exact, params); err != nil {
		return err
	}
	if capi.PendingPreparedStreaming(r.stmt, &r.pending) == capi.StateError {
		return r.conn.failed(r.ctx, capi.PendingError(r.pending))
	}
	return r.execute()
}

// execute runs a statement until its first chunk of rows is there. DuckDB itself returns before it
// has computed any row. A query that fails at its first rows would then fail only after its caller
// has begun to send the result.
func (r *Rows) execute() error {
	r.conn.bindThread(false)
	defer r.conn.unbindThread()
	return r.openInTurns()
}

// open opens the result of the pending statement, and fetches its first chunk.
func (r *Rows) open() error {
	if capi.ExecutePending(r.pending, &r.result) == capi.StateError {
		return r.conn.failed(r.ctx, capi.ResultError(&r.result))
	}
	r.describe()
	_, err := r.fetch()
	r.size, r.ready = 0, r.size
	return err
}

// nextChunk moves to the next chunk and reports whether there is one.
func (r *Rows) nextChunk() (bool, error) {
	if r.ready > 0 {
		r.size, r.ready = r.ready, 0
		return true, nil
	}
	if r.ended {
		return false, nil
	}
	return r.fetchInTurn()
}

func (r *Rows) describe() {
	n := int(capi.ColumnCount(&r.result))
	r.columns, r.readers, r.values = make([]Column, n), make([]*vector.Reader, n), make([]datum.Value, n)
	for i := range n {
		t := capi.ColumnLogicalType(&r.result, capi.IdxT(i))
		r.readers[i] = vector.NewReader(t, &r.room)
		r.columns[i] = Column{
			Name: capi.ColumnName(&r.result, capi.IdxT(i)),
			Type: r.readers[i].Name,
		}
		capi.DestroyLogicalType(&t)
	}
}

// Columns describes the result's columns.
func (r *Rows) Columns() []Column { return r.columns }

// Enum returns the qualified name of the enum of a column, whose Type is TEXT or a list of it, or "".
func (r *Rows) Enum(column int) string {
	if name := r.readers[column].EnumName; strings.Contains(name, ".") {
		return name
	}
	return ""
}

// Next moves to the next row and reports whether there is one. The error is an *Error, or that of
// the query's context.
func (r *Rows) Next() (bool, error) {
	for r.row == r.size {
		ok, err := r.nextChunk()
		if !ok || err != nil {
			return false, err
		}
	}
	db := r.conn.db
	r.room = vector.Room(max(db.memory, heapSlack) / 2)
	for i, rd := range r.readers {
		if rd.Valid(r.row) { // a call of Value would copy each result once more
			r.values[i] = rd.Decode(r.row)
		} else {
			r.values[i] = datum.Value{}
		}
	}
	if r.room < 0 {
		return false, &Error{Type: "Out of Memory", Message: "a row of the result is too large", Position: -1, Quota: db.quota}
	}
	r.row++
	return true, nil
}

func (r *Rows) fetch() (bool, error) {
	r.row, r.size = 0, 0
	r.conn.bindThread(false)
	capi.DestroyDataChunk(&r.chunk)
	r.chunk = capi.FetchChunk(r.result)
	r.conn.unbindThread()
	if r.chunk.Ptr == nil {
		if text := capi.ResultError(&r.result); text != "" {
			return false, r.conn.failed(r.ctx, text)
		}
		r.ended = true
		return false, r.ctx.Err()
	}
	r.size = int(capi.DataChunkGetSize(r.chunk))
	for i, rd := range r.readers {
		rd.Load(capi.DataChunkGetVector(r.chunk, capi.IdxT(i)))
	}
	return true, nil
}

// Values returns the current row. It is valid until the next call of Next.
func (r *Rows) Values() []datum.Value { return r.values }

// Close ends the query. It is idempotent.
func (r *Rows) Close() {
	if r.closed {
		return
	}
	r.closed = true
	r.stop()
	r.conn.bindThread(false) // so that what it frees is counted
	defer r.conn.unbindThread()
	capi.DestroyDataChunk(&r.chunk)
	capi.DestroyResult(&r.result)
	capi.DestroyPending(&r.pending)
	capi.DestroyPrepare(&r.stmt)
}
