package matview

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// sink implements dataflow.Sink for a step. It retains the first error of the store or the log.
type sink struct {
	Output
	step apply.Step
	out  log.Appender
	buf  []byte
	err  error

	muted   bool // see Status.publishes
	lastJob *int64
	layout  *catalog.Table // see generation.layout
	swept   map[log.PartitionID]*apply.Ordered
}

// Put implements dataflow.Sink.
func (s *sink) Put(key []byte, values []datum.Value, entered bool) {
	if s.muted {
		return
	}
	if missing := s.width - len(values); missing > 0 { // the previous generation lacks the new columns
		values = slices.Concat(values, make([]datum.Value, missing))
	}
	p, stored := SplitKey(key)
	switch t := s.table; {
	case t.IsQueue():
		if !entered {
			return
		}
		// The time keeps a lease from matching another job after a restore, or in a recreated queue.
		*s.lastJob = max(*s.lastJob+1, s.step.Entry().Timestamp)
		job := datum.IntOf(datum.BigInt, *s.lastJob)
		values = append(slices.Clip(values), job, datum.IntOf(datum.TimestampTZ, s.step.Entry().Timestamp), datum.IntOf(datum.Integer, 0), datum.Value{})
		values = values[:len(t.Schema().Columns)] // it may lack _error
		p, stored = 0, must(row.AppendKeyColumn(nil, job))
	case t.Kind == catalog.Stream: // the ID begins with the partition of a source row
		p, stored = p%log.PartitionID(t.Partitions), nil
	}
	if s.layout != nil {
		values = s.converted(values)
	}
	s.buf = must(s.AppendRow(s.buf[:0], key, values))
	s.err = cmp.Or(s.err, s.step.Derive(s.table, p, stored, s.buf, s.out))
}

// converted returns a row of a frozen generation as it would be read if it had been written in time.
func (s *sink) converted(values []datum.Value) []datum.Value {
	r, err := s.table.DecodeRow(must(row.Encode(nil, s.layout.Schema(), values[:len(s.layout.Schema().Columns)])))
	if err != nil {
		panic(err) // as in must
	}
	return r.Values()
}

// must stops the view if a result does not have the planned types.
func must(encoded []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return encoded
}

// Delete implements dataflow.Sink.
func (s *sink) Delete(key []byte, retracted bool) {
	switch p, stored := SplitKey(key); {
	case s.appends() || s.muted:
	case retracted:
		s.err = cmp.Or(s.err, s.step.Retract(s.table, p, stored, s.out))
	default:
		s.err = cmp.Or(s.err, s.step.Derive(s.table, p, stored, nil, s.out))
	}
}

// Keys implements dataflow.Sink.
func (s *sink) Keys(from []byte, limit int) (keys [][]byte) {
	for p, key := SplitKey(from); !s.appends() && !s.muted && int(p) < s.table.Partitions && len(keys) == 0; p, key = p+1, nil {
		if s.swept[p] == nil {
			s.swept = map[log.PartitionID]*apply.Ordered{p: s.step.Rows(s.table, p)}
		}
		for _, e := range s.swept[p].Scan(key, nil, limit) {
			keys = append(keys, JoinKey(p, e.Key))
		}
		s.err = cmp.Or(s.err, s.swept[p].Err())
	}
	return keys
}

// Values implements dataflow.Sink.
func (s *sink) Values(key []byte) (values []datum.Value) {
	p, key := SplitKey(key)
	var r row.Row
	stored, _, err := row.DecodeStored(s.swept[p].Get(key))
	if err == nil {
		r, err = s.table.DecodeRow(stored.Raw)
	}
	if s.err = cmp.Or(s.err, s.swept[p].Err(), err); s.err != nil {
		return make([]datum.Value, s.width)
	}
	for i := range s.table.Schema().Columns {
		if i != s.hidden {
			values = append(values, r.Column(i))
		}
	}
	return values
}
