package kafkarecord

import (
	"fmt"
	"math"
	"slices"
	"unsafe"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Unpack returns the records of a record batch as encoded changes that insert the rows of a
// topic's table.
func Unpack(batch []byte) ([][]byte, error) {
	h, err := recordbatch.ReadHeader(batch)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", err, row.ErrDamaged)
	}
	u := unpacker{schema: catalog.TopicSchema(), changes: make([][]byte, 0, max(0, min(int(h.Records), len(batch))))}
	u.schema.Prepare()
	if err := recordbatch.Each(batch, math.MaxInt32, u.add); err != nil {
		return nil, fmt.Errorf("%w: %w", err, row.ErrDamaged)
	}
	return u.changes, nil
}

// unpacker turns records into changes.
type unpacker struct {
	schema  *row.Schema
	row     []byte
	changes [][]byte
	block   []byte // room for the next changes
	values  [4]datum.Value
}

const (
	changeHeader = 4 // bytes of an insertion without a key, besides its row
	// blockBytes is allocated at once for several changes. A reader that keeps one keeps its block.
	blockBytes = 16 << 10
)

func (u *unpacker) add(r *recordbatch.Record) error {
	u.values = [4]datum.Value{
		catalog.TopicKey: blobOrNull(r.Key), catalog.TopicValue: blobOrNull(r.Value), catalog.TopicHeaders: headersValue(r.Headers),
		catalog.TopicTimestamp: datum.IntOf(datum.TimestampTZ, clampTime(r.Timestamp)),
	}
	var err error
	if u.row, err = row.Encode(u.row[:0], u.schema, u.values[:]); err != nil {
		return err
	}
	if size := len(u.row) + changeHeader; cap(u.block) < size {
		u.block = make([]byte, 0, max(size, min(size*(cap(u.changes)-len(u.changes)), blockBytes)))
	}
	change := row.AppendChange(u.block, &row.Change{Op: row.Inserted, New: u.row})
	u.changes, u.block = append(u.changes, slices.Clip(change)), change[len(change):]
	return nil
}

// blobOrNull does not copy b, so the value is valid only during the call of add.
func blobOrNull(b []byte) datum.Value {
	if b == nil {
		return datum.Value{}
	}
	return datum.StringOf(datum.Blob, unsafe.String(unsafe.SliceData(b), len(b)))
}

// clampTime converts a producer's milliseconds to microseconds within the range of a column.
func clampTime(millis int64) int64 {
	const most = 253402300799999 // the last millisecond of the year 9999
	return min(max(millis, -62135596800000), most) * 1000
}
