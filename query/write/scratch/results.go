package scratch

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call/result"
)

// The first byte of a record of Results tells which method of the sink it stands for.
const (
	calledBegin = iota
	calledRow
	calledEnd
)

// Results is a result.Sink that holds results of any size until they are final.
type Results struct {
	calls     *Spool
	columns   [][]result.Column
	summaries []result.Summary
	buffer    []byte
}

// NewResults returns an empty sink. The caller must close it.
func (d Disk) NewResults() *Results { return &Results{calls: d.New()} }

// Begin implements result.Sink.
func (r *Results) Begin(columns []result.Column) error {
	r.columns = append(r.columns, columns)
	return r.calls.Add(nil, []byte{calledBegin})
}

// Row implements result.Sink.
func (r *Results) Row(values []datum.Value) error {
	r.buffer = AppendValues(append(r.buffer[:0], calledRow), values)
	return r.calls.Add(nil, r.buffer)
}

// End implements result.Sink.
func (r *Results) End(s result.Summary) error {
	r.summaries = append(r.summaries, s)
	return r.calls.Add(nil, []byte{calledEnd})
}

// RowCount returns the sum of the row counts.
func (r *Results) RowCount() (n int64) {
	for _, s := range r.summaries {
		n += s.RowCount
	}
	return n
}

// SetPosition replaces the position of all results.
func (r *Results) SetPosition(at log.Position) {
	for i := range r.summaries {
		r.summaries[i].Position = at
	}
}

// Send passes the results on, once. Those of writes get the position of their commit.
func (r *Results) Send(out result.Sink, committed log.Position) error {
	var values []datum.Value
	return r.calls.Each(func(_, call []byte) (err error) {
		switch call[0] {
		case calledBegin:
			return out.Begin(r.columns[0])
		case calledRow:
			if values, err = DecodeValues(values[:0], call[1:]); err != nil {
				return err
			}
			return out.Row(values)
		}
		s := r.summaries[0]
		r.columns, r.summaries = r.columns[1:], r.summaries[1:]
		if s.Batches > 0 {
			s.Position = committed
		}
		return out.End(s)
	})
}

// Close discards the results. The sink can be used again.
func (r *Results) Close() {
	r.calls.Close()
	r.columns, r.summaries = nil, nil
}

// AppendValues appends the encoding of a row to dst.
func AppendValues(dst []byte, values []datum.Value) []byte {
	for _, v := range values {
		dst = datum.AppendValue(dst, v)
	}
	return dst
}

// DecodeValues appends the values that AppendValues has encoded to dst.
func DecodeValues(dst []datum.Value, raw []byte) ([]datum.Value, error) {
	for len(raw) > 0 {
		v, n, err := datum.DecodeValue(raw)
		if err != nil {
			return nil, err
		}
		dst, raw = append(dst, v), raw[n:]
	}
	return dst, nil
}
