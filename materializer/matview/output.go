package matview

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/row"
)

// Output converts result rows to the rows of a derived table. The key of a result row is its
// partition followed by its key in the table. In a stream or a queue, it is the row's ID.
type Output struct {
	table  *catalog.Table
	hidden int // position of catalog.KeyColumn, or -1
	width  int // number of columns of the query
}

// NewOutput returns the Output for t.
func NewOutput(t *catalog.Table) Output {
	return Output{t, slices.IndexFunc(t.Schema().Columns, func(c row.Column) bool { return c.Name == catalog.KeyColumn }), len(t.QueryColumns())}
}

func (o Output) appends() bool { return o.table.AppendsResults() }

// JoinKey returns the key of the result row that is stored under a key in a partition.
func JoinKey(p log.PartitionID, key []byte) []byte {
	return append(binary.BigEndian.AppendUint16(make([]byte, 0, 2+len(key)), uint16(p)), key...)
}

// SplitKey is the inverse of JoinKey.
func SplitKey(key []byte) (log.PartitionID, []byte) {
	if len(key) < 2 {
		return 0, nil
	}
	return log.PartitionID(binary.BigEndian.Uint16(key)), key[2:]
}

// maxRowBytes limits a row of a derived table, so that it fits into a log entry.
const maxRowBytes = 4 << 20

// Key implements dataflow.Sink.
func (o Output) Key(id []byte, values []datum.Value) ([]byte, error) {
	if delta.SizeOf(values) > maxRowBytes {
		return nil, problem.New(problem.OutOfRange, "the result row has more than %d MiB", maxRowBytes>>20)
	}
	if o.appends() {
		return id, nil
	}
	if o.hidden >= 0 { // the key is _key, or _user and _key
		sum := sha256.Sum256(append(append(make([]byte, 0, 96), o.table.Derived.Salt...), id...))
		values = append(append(make([]datum.Value, 0, 2), values[:o.hidden]...), datum.UUIDOf([16]byte(sum[:])))
	}
	key, p, err := o.table.LocateDerived(make([]byte, 2, 32), values)
	if err != nil {
		return nil, err
	}
	if len(key) > dataflow.MaxKey {
		return nil, problem.New(problem.OutOfRange, "the key of the result row has more than %d bytes", dataflow.MaxKey)
	}
	binary.BigEndian.PutUint16(key, uint16(p))
	return key, nil
}

// AppendRow appends the encoding of the result row with a key.
func (o Output) AppendRow(dst, key []byte, values []datum.Value) ([]byte, error) {
	if o.hidden >= 0 {
		all := append(make([]datum.Value, 0, 24), values[:o.hidden]...) // on the stack
		values = append(append(all, datum.UUIDOf([16]byte(key[len(key)-16:]))), values[o.hidden:]...)
	}
	return row.Encode(dst, o.table.Schema(), values)
}
