package catalog

import (
	"math"
	"math/rand/v2"
	"strconv"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
)

// RecordDrafter converts rows to the records of a topic, and packs them into few record batches. It
// is not safe for concurrent use.
type RecordDrafter struct {
	topic   *Table
	now     int64 // microseconds
	keyless int32 // partition of the records without a key

	open      map[int32]*openBatch
	mutations []mutation.Mutation
	rows      int
}

// openBatch is a record batch that still accepts records.
type openBatch struct {
	records []recordbatch.Record
	bytes   int // upper bound of the encoded size
}

// NewRecordDrafter returns a RecordDrafter for a topic. now is in microseconds.
func NewRecordDrafter(topic *Table, now int64) *RecordDrafter {
	return &RecordDrafter{topic: topic, now: now, keyless: rand.Int32N(int32(topic.Topic.Partitions)), open: map[int32]*openBatch{}}
}

// Add adds a row that consists of the values marked in set, and returns its size in bytes. It does
// not retain values.
func (d *RecordDrafter) Add(values []expr.Value, set []bool) (int, error) {
	if !set[topicValue] {
		return 0, problem.New(problem.NotNull, "a record needs a value").WithHint("name the column value; NULL is a tombstone")
	}
	r := recordbatch.Record{Value: recordBytes(values[topicValue]), Timestamp: d.now / 1000}
	if set[topicKey] {
		r.Key = recordBytes(values[topicKey])
	}
	var err error
	if set[topicHeaders] {
		if r.Headers, err = readHeaders(values[topicHeaders]); err != nil {
			return 0, err
		}
	}
	if set[topicTimestamp] && !values[topicTimestamp].IsNull() {
		at, err := assignInput(d.topic.Schema().Columns[topicTimestamp], values[topicTimestamp])
		if err != nil {
			return 0, err
		}
		r.Timestamp = floorMillis(at.Int())
	}
	return d.add(&r)
}

func floorMillis(micros int64) int64 {
	if micros < 0 {
		return (micros - 999) / 1000
	}
	return micros / 1000
}

func (d *RecordDrafter) add(r *recordbatch.Record) (int, error) {
	topic := d.topic.Topic
	switch ahead := topic.number(timestampAhead, 3_600_000); {
	case r.Key == nil && topic.Compacts():
		return 0, problem.New(problem.NotNull, "the topic %s is compacted: its records need a key", d.topic.Name)
	case topic.Config[timestampType] != appendTime && r.Timestamp-d.now/1000 > ahead:
		return 0, problem.New(problem.OutOfRange, "the timestamp lies further ahead than %s of the topic allows", timestampAhead)
	case r.Timestamp != -1 && r.Timestamp < topic.EarliestTimestamp(d.now/1000):
		return 0, problem.New(problem.OutOfRange, "the timestamp is older than %s of the topic allows", TimestampBehind)
	}
	size, most := recordSize(r), int(min(topic.number(maxMessageBytes, 1_048_588), math.MaxInt32))
	if size+recordbatch.HeaderSize > most {
		return 0, problem.New(problem.BodyTooLarge, "the record is larger than %s of the topic, %d bytes", maxMessageBytes, most)
	}
	partition := d.keyless
	if r.Key != nil {
		partition = recordbatch.Partition(r.Key, topic.Partitions)
	}
	b := d.open[partition]
	if b == nil || b.bytes+size > most {
		d.end(partition)
		b = &openBatch{bytes: recordbatch.HeaderSize}
		d.open[partition] = b
	}
	b.records, b.bytes = append(b.records, *r), b.bytes+size
	d.rows++
	return size, nil
}

// end converts the open batch of a partition to a mutation.
func (d *RecordDrafter) end(partition int32) {
	if b := d.open[partition]; b != nil {
		batch := recordbatch.New(b.records)
		if d.topic.Topic.Config[timestampType] == appendTime {
			recordbatch.SetAppendTime(batch, d.now/1000)
		}
		d.mutations = append(d.mutations, d.topic.PublishBatch(partition, batch))
		delete(d.open, partition)
	}
}

// Rows returns the number of rows added since the last call of Mutations.
func (d *RecordDrafter) Rows() int { return d.rows }

// Mutations returns the mutations that append the records, and resets d.
func (d *RecordDrafter) Mutations() []mutation.Mutation {
	for partition := range int32(d.topic.Topic.Partitions) {
		d.end(partition)
	}
	all := d.mutations
	d.mutations, d.rows = nil, 0
	return all
}

// recordSize returns an upper bound for the size of a record in a batch.
func recordSize(r *recordbatch.Record) int {
	const numbers, ofHeader = 40, 10 // varints of the record, and of each header's lengths
	size := numbers + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += ofHeader + len(h.Key) + len(h.Value)
	}
	return size
}

// recordBytes converts a value to the bytes of a record. A BLOB is used as is, and any other value
// is converted to text.
func recordBytes(v expr.Value) []byte {
	switch v.Kind() { //nolint:exhaustive // the others have a text
	case expr.Null:
		return nil
	case expr.Blob, expr.Text, expr.JSON:
		return []byte(v.Str())
	}
	return []byte(v.String())
}

// number returns a numeric setting, or its default.
func (t *Topic) number(name string, otherwise int64) int64 {
	if n, err := strconv.ParseInt(t.Config[name], 10, 64); err == nil {
		return n
	}
	return otherwise
}
