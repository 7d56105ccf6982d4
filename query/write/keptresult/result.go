// Package keptresult stores the result of a function call, or of a write that has a transaction of its own,
// with the commit, so that a retry can return it. A script that searches in several statements stores their
// ranges of mutations in the same way.
//
// The commit inserts a row of catalog.SystemCallResults and removes it again. The receipt that is
// remembered for the idempotency key has the offset of that change, and retention bounds its log.
package keptresult

import (
	"cmp"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/write/returning"
	"kalamlog.dev/kalam/query/write/scratch"
)

// maxBytes bounds a result, which must fit into the log entry of any transaction in memory.
const maxBytes = 256 << 10

// Recorder is a result.Sink that encodes the result of one statement, and passes it on.
type Recorder struct {
	result.Sink
	encoded []byte // the number of columns, the name and the type of each, and all values or the row count
}

// Begin implements result.Sink.
func (r *Recorder) Begin(columns []result.Column) error {
	r.encoded = binary.AppendUvarint(nil, uint64(len(columns)))
	for _, c := range columns {
		r.encoded = scratch.AppendValues(r.encoded, []datum.Value{datum.TextOf(c.Name), datum.TextOf(c.Type)})
	}
	return r.Sink.Begin(columns)
}

// Row implements result.Sink.
func (r *Recorder) Row(values []datum.Value) error {
	if len(r.encoded) <= maxBytes {
		r.encoded = scratch.AppendValues(r.encoded, values)
	}
	return r.Sink.Row(values)
}

// End implements result.Sink.
func (r *Recorder) End(sum result.Summary) error {
	if sum.RowCount > 0 && slices.Equal(r.encoded, []byte{0}) {
		r.encoded = scratch.AppendValues(r.encoded, []datum.Value{datum.IntOf(datum.BigInt, sum.RowCount)})
	}
	return r.Sink.End(sum)
}

// Mutations returns the mutations that keep the result in a Raft group, or none if it is too large.
func (r *Recorder) Mutations(c *catalog.Catalog, group log.GroupID) ([]mutation.Mutation, error) {
	if r.encoded == nil || len(r.encoded) > maxBytes {
		return nil, nil
	}
	t, values := c.TableByID(catalog.SystemCallResults), []datum.Value{datum.IntOf(datum.Integer, int64(group-1)), datum.BlobOf(r.encoded)}
	insert, err := t.RowMutation(mutation.Upsert, values)
	remove, errRemove := t.KeyMutation(mutation.Remove, values[:1])
	return []mutation.Mutation{insert, remove}, cmp.Or(err, errRemove)
}

// IsKept reports whether a is the outcome of one of the mutations that keep a result.
func IsKept(a mutation.Applied) bool { return a.Done && a.Partition.Table == catalog.SystemCallResults }

// Result is a kept result.
type Result struct {
	result.Table
	RowCount int64 // of a statement without columns
}

// Read returns the result that a commit has kept. It reports false if the log does not have it.
func Read(l *log.Log, c *catalog.Catalog, applied []mutation.Applied) (none Result, found bool) {
	i := slices.IndexFunc(applied, IsKept)
	if i < 0 {
		return none, false
	}
	change, err := new(returning.ChangeReader).Read(l, applied[i], false)
	if err != nil {
		return none, false
	}
	stored, err := c.TableByID(catalog.SystemCallResults).DecodeRow(change.New)
	if err != nil {
		return none, false
	}
	return decode([]byte(stored.Column(1).Str()))
}

func decode(encoded []byte) (t Result, ok bool) {
	width, size := binary.Uvarint(encoded)
	values, err := scratch.DecodeValues(nil, encoded[max(size, 0):])
	if err != nil || width > uint64(len(values)/2) {
		return t, false
	}
	if width == 0 && len(values) == 1 {
		return Result{RowCount: values[0].Int()}, true
	}
	for c := range slices.Chunk(values[:2*width], 2) {
		t.Columns = append(t.Columns, result.Column{Name: c[0].Str(), Type: c[1].Str()})
	}
	t.Rows = slices.Collect(slices.Chunk(values[2*width:], max(1, int(width))))
	return t, true
}
