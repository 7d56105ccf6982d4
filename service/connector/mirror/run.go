package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

const (
	surveyInterval = 2 * time.Second
	batchBytes     = 512 << 10 // of a record batch, unless one record is larger
	writeBytes     = 4 << 20
	recordOverhead = 24
)

// copier is one run of a mirror.
type copier struct {
	*connector.Worker
	source        *source
	topic         *catalog.Table
	at            position // after pending
	storedCurrent int64    // see position.Current
	tombstoneLife *int64   // at the start of the run; see position.TombstoneLife
	noSettings    error    // why that is unknown

	consumed int       // the number of partitions that the client reads
	caughtUp time.Time // when the source last had no more than was copied by the following survey
	ends     []int64   // at the last survey
	surveyed time.Time

	pending        []mutation.Mutation
	bytes, records int // of pending
}

// Run implements connector.Kind.
func (Kind) Run(ctx context.Context, w *connector.Worker) (err error) {
	c := &copier{Worker: w, caughtUp: w.Clock.Now()}
	if c.source, err = connect(w.Connector); err != nil {
		return err
	}
	defer c.source.Close()
	for err = w.Read(w.PositionItem(), &c.at); err == nil; {
		if err = ctx.Err(); err == nil && clock.Elapsed(c.surveyed, c.Clock.Now(), surveyInterval) {
			err = c.survey(ctx)
		}
		if err == nil {
			err = c.poll(ctx)
		}
	}
	return err
}

// survey follows the partitions of the source, and reports the lag.
func (c *copier) survey(ctx context.Context) error {
	e, err := c.source.describe(ctx)
	if err != nil {
		return err
	}
	if c.consumed == 0 {
		c.tombstoneLife, c.noSettings = c.source.tombstoneLife(ctx)
	}
	if err := c.growTopic(ctx, len(e.starts)); err != nil {
		return err
	}
	if err := c.align(ctx, &e); err != nil {
		return err
	}
	added := map[int32]kgo.Offset{}
	for ; c.consumed < len(c.at.Offsets); c.consumed++ {
		added[int32(c.consumed)] = c.startOf(int32(c.consumed), &e)
	}
	if len(added) > 0 {
		c.source.AddConsumePartitions(map[string]map[int32]kgo.Offset{c.source.topic: added})
	}
	c.Enter(connectordef.Running)
	return c.reportLag(ctx, &e)
}

func (c *copier) growTopic(ctx context.Context, partitions int) error {
	current := func() *catalog.Table { return c.Materializer.Catalog().TableByID(c.Uses[0].Table) }
	if t := current(); t != nil && t.Topic.Partitions < partitions {
		err := c.Engine.AlterTopic(ctx, t.Name, false, func(t *catalog.TopicChange) error {
			t.Partitions = max(t.Partitions, partitions)
			return nil
		})
		if err != nil {
			return err
		}
	}
	if c.topic = current(); c.topic == nil {
		return connector.Stopf("the topic was dropped")
	}
	return nil
}

func (c *copier) reportLag(ctx context.Context, e *extent) error {
	behind := func(ends []int64) (n int64) {
		for p, end := range ends {
			n += max(0, end-c.at.Offsets[p])
		}
		return n
	}
	now, lag := c.Clock.Now(), behind(e.marks)
	current := lag == 0 || c.ends != nil && behind(c.ends) == 0
	if current {
		c.caughtUp = now
	}
	c.ends, c.surveyed = e.marks, now
	c.Report(func(s *connectordef.Status) {
		s.Measured, s.Lag, s.LagSeconds = true, lag, clock.Between(c.caughtUp, now).Round(time.Second).Seconds()
		if !current && behind(e.ends) == 0 {
			s.Detail = "waiting for an open transaction of the source"
		} else if c.noSettings != nil {
			s.Detail = "missed tombstones cannot be detected, because the settings of the source cannot be read: " + c.noSettings.Error()
		}
	})
	if !current {
		return nil
	}
	return c.noteCurrent(ctx, now)
}

// poll copies the records that arrive before the next survey is due.
func (c *copier) poll(ctx context.Context) (err error) {
	waiting, cancel := context.WithTimeout(ctx, surveyInterval)
	defer cancel()
	fetches := c.source.PollFetches(waiting)
	for _, failure := range fetches.Errors() {
		loss, truncated := errors.AsType[*kgo.ErrDataLoss](failure.Err)
		switch {
		case errors.Is(failure.Err, waiting.Err()):
		case truncated:
			return c.stopAtLoss(ctx, loss.Partition, loss.ResetTo)
		case errors.Is(failure.Err, kerr.OffsetOutOfRange):
			return c.stopOutOfRange(ctx, failure.Partition)
		default:
			return explain(fmt.Errorf("read the source topic: %w", failure.Err))
		}
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		records := p.Records
		if err == nil && len(records) > 0 && records[0].Offset < c.at.Offsets[p.Partition] { // see startOf
			if markOf(records[0]).Sum != c.at.Last[p.Partition].Sum {
				err = c.stopAtLoss(ctx, p.Partition, records[0].Offset)
			}
			records = records[1:]
		}
		for len(records) > 0 && err == nil {
			if err = c.checkRecord(ctx, records[0]); err != nil {
				return
			}
			if records = c.addBatch(p.Partition, records); c.bytes > writeBytes {
				err = c.write(ctx)
			}
		}
	})
	if err != nil || fetches.NumRecords() == 0 {
		return err
	}
	return c.write(ctx)
}

// checkRecord prepares for the first record of a batch, or returns the error that stops the mirror before it.
func (c *copier) checkRecord(ctx context.Context, r *kgo.Record) error {
	if err := c.checkHole(r.Partition, r.Offset); err != nil {
		c.at.Holed = true
		return c.stopBefore(ctx, r.Partition, r.Offset, err)
	}
	switch size := sizeOf(r); {
	case size > connector.MaxRowBytes:
		return c.stopBefore(ctx, r.Partition, r.Offset+1, connector.Stopf("the record at offset %d of partition %d takes %d bytes with its header, and the limit is %d MiB",
			r.Offset, r.Partition, size, connector.MaxRowBytes>>20).WithHint("run ALTER MIRROR ... SKIP to omit it"))
	case size > batchBytes && c.pending != nil:
		return c.write(ctx)
	}
	return nil
}

func sizeOf(r *kgo.Record) int {
	size := len(r.Key) + len(r.Value) + recordOverhead
	for _, h := range r.Headers {
		size += len(h.Key) + len(h.Value) + 2
	}
	return size
}

// millisOf returns the timestamp of a record. The client has multiplied it by 2^6 * 15625, which overflows after
// the year 2262, as for a producer that sends microseconds. The modular inverse restores 58 bits.
func millisOf(r *kgo.Record) int64 {
	const inverseOf15625 = 0x790fb65668c26139
	return int64(uint64(r.Timestamp.UnixNano())*inverseOf15625) >> 6
}

// addBatch adds the first records of a partition to the pending write, and returns the others.
func (c *copier) addBatch(partition int32, records []*kgo.Record) []*kgo.Record {
	var batch []recordbatch.Record
	compressed, bytes := records[0].Attrs.CompressionType() != 0, 0
	var last *kgo.Record
	for ; len(records) > 0; records = records[1:] {
		r := records[0]
		size := sizeOf(r)
		if last != nil && (bytes+size > batchBytes || c.checkHole(partition, r.Offset) != nil) {
			break
		}
		if c.at.Offsets[partition], last = r.Offset+1, r; r.Attrs.IsControl() {
			continue
		}
		own := recordbatch.Record{Timestamp: millisOf(r), Key: r.Key, Value: r.Value}
		for _, h := range r.Headers {
			own.Headers = append(own.Headers, recordbatch.RecordHeader(h))
		}
		batch, bytes = append(batch, own), bytes+size
	}
	if c.at.Last[partition] = markOf(last); batch != nil {
		m := kafkarecord.PublishBatch(c.topic, partition, recordbatch.New(batch))
		if compressed {
			m.Records = recordbatch.Store(m.Records)
		}
		c.pending, c.bytes, c.records = append(c.pending, m), c.bytes+bytes, c.records+len(batch)
	}
	return records
}

// write commits the pending records with the position.
func (c *copier) write(ctx context.Context) error {
	advance, err := c.Advance(c.at)
	if err != nil {
		return err
	}
	if _, err := c.Writer.Write(ctx, &mutation.Batch{Mutations: slices.Insert(c.pending, 0, advance)}); err != nil {
		return err
	}
	c.Count(c.records)
	c.pending, c.bytes, c.records, c.storedCurrent = nil, 0, 0, c.at.Current
	return nil
}
