package postgres

import (
	"encoding/binary"

	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query"
)

// formats has the format codes of Bind: none for text, one for all values, or one for each.
type formats []int16

func (f formats) of(i int) int16 {
	if len(f) == 0 {
		return pgproto3.TextFormat
	}
	return f[min(i, len(f)-1)]
}

func (f formats) check(values int, mismatch string) error {
	if len(f) > 1 && len(f) != values {
		return violation(mismatch, len(f), values)
	}
	for _, code := range f {
		if code != pgproto3.TextFormat && code != pgproto3.BinaryFormat {
			return problem.New(problem.InvalidParameter, "unsupported format code: %d", code)
		}
	}
	return nil
}

// describeRows sends RowDescription, or NoData if columns is nil.
func (c *conn) describeRows(columns []query.Column, f formats) (err error) {
	if columns == nil {
		c.sendEmpty('n')
		return nil
	}
	fields := make([]pgproto3.FieldDescription, len(columns))
	names, encoding := make([]byte, 0, 16*len(columns)), c.session.Style().Encoding
	for i := range columns {
		column, start := columns[i].Postgres, len(names)
		if names, err = encoding.Encode(append(names, cString(column.Name)...), start); err != nil {
			return err
		}
		fields[i] = pgproto3.FieldDescription{
			Name: names[start:], TableOID: column.Table, TableAttributeNumber: uint16(column.Number),
			DataTypeOID: column.Type.OID, DataTypeSize: column.Type.Definition().Length, TypeModifier: column.Type.Modifier(), Format: f.of(i),
		}
	}
	c.send(&pgproto3.RowDescription{Fields: fields})
	return nil
}

// stream is the sink of a subscription. Flush marks the end of a batch of rows.
type stream interface {
	query.Sink
	Flush() error
}

// rowWriter sends the result of a statement to the client.
type rowWriter struct {
	conn    *conn
	formats formats
	// announced tells that the client already expects columns. Otherwise Begin describes them.
	announced bool
	columns   []query.Column
	// overflow, if set, takes the rows after the first limit.
	overflow func([]datum.Value) error
	limit    int64

	style pgvalue.Style
	sent  int64
	count int64 // of the summary
	ended bool
}

func (w *rowWriter) Begin(columns []query.Column) error {
	if w.ended { // EXECUTE AS USER has a result for each of its statements
		w.conn.complete(outcome{tag: "EXECUTE"})
	}
	if w.announced && !sameColumns(columns, w.columns) {
		return errResultChanged
	}
	w.columns, w.style = columns, w.conn.session.Style()
	if !w.announced && columns != nil {
		return w.conn.describeRows(columns, w.formats)
	}
	return nil
}

func (w *rowWriter) Row(values []datum.Value) (err error) {
	if w.overflow != nil && w.sent == w.limit {
		return w.overflow(values)
	}
	b := append(w.conn.out, 'D', 0, 0, 0, 0, byte(len(values)>>8), byte(len(values)))
	for i := range values {
		if b = append(b, 0xff, 0xff, 0xff, 0xff); values[i].IsNull() {
			continue
		}
		start, t := len(b), &w.columns[i].Postgres.Type
		if w.formats.of(i) == pgproto3.TextFormat {
			b, err = w.style.Encoding.Encode(w.style.AppendText(b, values[i], t), start)
		} else {
			b, err = w.style.AppendBinary(b, values[i], t)
		}
		if err != nil {
			return err
		}
		if len(b) > maxFrameBytes {
			return problem.New(problem.TooExpensive, "a row of the result is larger than %s", size.Bytes(maxFrameBytes))
		}
		binary.BigEndian.PutUint32(b[start-4:], uint32(len(b)-start))
	}
	w.conn.finishMessage(b)
	w.sent++
	return w.conn.flushIfFull()
}

func (w *rowWriter) End(s query.Summary) error {
	for _, text := range s.Warnings {
		w.conn.notice(text)
	}
	for _, text := range s.Notices {
		w.conn.inform(text)
	}
	w.count, w.ended = s.RowCount, true
	return nil
}

func (w *rowWriter) Flush() error { return w.conn.flush() }
