package kafkarecord

import (
	"math"
	"math/rand/v2"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The topic settings that control which records are accepted.
const (
	maxMessageBytes = "max.message.bytes"
	timestampType   = "message.timestamp.type"
	timestampAhead  = "message.timestamp.after.max.ms"
	TimestampBehind = "message.timestamp.before.max.ms"

	appendTime = "LogAppendTime" // a value of timestampType
)

// Drafter converts rows to the records of a topic, and packs them into few record batches. It
// is not safe for concurrent use.
type Drafter struct {
	topic   *catalog.Table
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

// NewDrafter returns a Drafter for a topic. now is in microseconds.
func NewDrafter(topic *catalog.Table, now int64) *Drafter {
	return &Drafter{topic: topic, now: now, keyless: rand.Int32N(int32(topic.Topic.Partitions)), open: map[int32]*openBatch{}}
}

// Add adds a row that consists of the values marked in set, and returns its size in bytes. It does
// not retain values.
func (d *Drafter) Add(values []datum.Value, set []bool) (int, error) {
	if !set[catalog.TopicValue] {
		return 0, problem.New(problem.NotNull, "a record needs a value").WithHint("name the column value; NULL is a tombstone")
	}
	r := recordbatch.Record{Value: recordBytes(values[catalog.TopicValue]), Timestamp: d.now / 1000}
	if set[catalog.TopicKey] {
		r.Key = recordBytes(values[catalog.TopicKey])
	}
	var err error
	if set[catalog.TopicHeaders] {
		if r.Headers, err = readHeaders(values[catalog.TopicHeaders]); err != nil {
			return 0, err
		}
	}
	if set[catalog.TopicTimestamp] && !values[catalog.TopicTimestamp].IsNull() {
		at, err := drafting.AssignInput(d.topic.Schema().Columns[catalog.TopicTimestamp], values[catalog.TopicTimestamp])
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

func (d *Drafter) add(r *recordbatch.Record) (int, error) {
	topic := d.topic.Topic
	switch ahead := topic.Number(timestampAhead, 3_600_000); {
	case r.Key == nil && topic.Compacts():
		return 0, problem.New(problem.NotNull, "the topic %s is compacted: its records need a key", d.topic.Name)
	case topic.Config[timestampType] != appendTime && r.Timestamp-d.now/1000 > ahead:
		return 0, problem.New(problem.OutOfRange, "the timestamp lies further ahead than %s of the topic allows", timestampAhead)
	case r.Timestamp != -1 && r.Timestamp < EarliestTimestamp(topic, d.now/1000):
		return 0, problem.New(problem.OutOfRange, "the timestamp is older than %s of the topic allows", TimestampBehind)
	}
	size, most := recordSize(r), int(min(topic.Number(maxMessageBytes, 1_048_588), math.MaxInt32))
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
func (d *Drafter) end(partition int32) {
	if b := d.open[partition]; b != nil {
		batch := recordbatch.New(b.records)
		if d.topic.Topic.Config[timestampType] == appendTime {
			recordbatch.SetAppendTime(batch, d.now/1000)
		}
		d.mutations = append(d.mutations, PublishBatch(d.topic, partition, batch))
		delete(d.open, partition)
	}
}

// Rows returns the number of rows added since the last call of Mutations.
func (d *Drafter) Rows() int { return d.rows }

// Mutations returns the mutations that append the records, and resets d.
func (d *Drafter) Mutations() []mutation.Mutation {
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
func recordBytes(v datum.Value) []byte {
	switch v.Kind() { //nolint:exhaustive // the others have a text
	case datum.Null:
		return nil
	case datum.Blob, datum.Text, datum.JSON:
		return []byte(v.Str())
	}
	return []byte(v.String())
}

// EarliestTimestamp returns the earliest timestamp allowed for a record that is written at now.
// Both are in milliseconds. A record without a timestamp has -1, which is always allowed.
func EarliestTimestamp(t *catalog.Topic, now int64) int64 {
	behind := t.Number(TimestampBehind, -1)
	if behind < 0 || behind == math.MaxInt64 || t.Config[timestampType] == appendTime {
		return math.MinInt64
	}
	return now - behind
}
