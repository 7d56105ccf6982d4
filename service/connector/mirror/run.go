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
	"kalamlog.dev/kalam/query/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

const (
	surveyInterval = 2 * time.Second
	batchBytes     = 512 << 10 // of a record batch, unless one record is larger
	writeBytes     = 4 << 20
	recordOverhead = 24
	skipHint       = "run ALTER MIRROR ... SKIP to continue with the records that the source has"
)

// position is the stored position of a mirror.
type position struct {
	Topic   string  `json:"topic"`   // see extent.id
	Offsets []int64 `json:"offsets"` // of the next record in each partition of the source
	Skipped uint64  `json:"skipped"` // the epoch of the last SKIP that has had its effect
}

// copier is one run of a mirror.
type copier struct {
	*connector.Worker
	source *source
	topic  *catalog.Table
	at     position // after pending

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
	if err := c.growTopic(ctx, len(e.starts)); err != nil {
		return err
	}
	if err := c.align(ctx, &e); err != nil {
		return err
	}
	added := map[int32]kgo.Offset{}
	for ; c.consumed < len(c.at.Offsets); c.consumed++ {
		added[int32(c.consumed)] = kgo.NewOffset().At(c.at.Offsets[c.consumed])
	}
	if len(added) > 0 {
		c.source.AddConsumePartitions(map[string]map[int32]kgo.Offset{c.source.topic: added})
	}
	c.Enter(connectordef.Running)
	c.reportLag(e.ends)
	return nil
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

// align gives the position an offset for each partition, and checks that the source has those offsets.
func (c *copier) align(ctx context.Context, e *extent) error {
	before, skips := fmt.Sprint(c.at), c.Restarts[0] > c.at.Skipped
	switch {
	case c.at.Topic == "":
		c.at.Offsets = slices.Clone(c.Starts)
	case c.at.Topic != e.id && skips:
		c.at.Offsets = nil
	case c.at.Topic != e.id:
		return connector.Stopf("the source topic was deleted and created again, or is in another cluster").WithHint(skipHint)
	}
	c.at.Topic, c.at.Skipped = e.id, c.Restarts[0]
	for p, start := range e.starts {
		switch {
		case p == len(c.at.Offsets):
			c.at.Offsets = append(c.at.Offsets, start)
		case skips:
			c.at.Offsets[p] = max(start, min(c.at.Offsets[p], e.ends[p]))
		case p >= c.consumed && c.at.Offsets[p] < start: // later, the client may already have the records
			return c.errGap(int32(p))
		}
	}
	if fmt.Sprint(c.at) == before {
		return nil
	}
	return c.write(ctx)
}

func (c *copier) errGap(partition int32) error {
	return connector.Stopf("the source no longer has offset %d of partition %d", c.at.Offsets[partition], partition).WithHint(skipHint)
}

func (c *copier) reportLag(ends []int64) {
	behind := func(ends []int64) (n int64) {
		for p, end := range ends {
			n += max(0, end-c.at.Offsets[p])
		}
		return n
	}
	now, lag := c.Clock.Now(), behind(ends)
	if lag == 0 || c.ends != nil && behind(c.ends) == 0 {
		c.caughtUp = now
	}
	c.ends, c.surveyed = ends, now
	c.Report(func(s *connectordef.Status) {
		s.Lag, s.LagSeconds = lag, clock.Between(c.caughtUp, now).Round(time.Second).Seconds()
	})
}

// poll copies the records that arrive before the next survey is due.
func (c *copier) poll(ctx context.Context) (err error) {
	waiting, cancel := context.WithTimeout(ctx, surveyInterval)
	defer cancel()
	fetches := c.source.PollFetches(waiting)
	for _, failure := range fetches.Errors() {
		_, truncated := errors.AsType[*kgo.ErrDataLoss](failure.Err)
		switch {
		case errors.Is(failure.Err, waiting.Err()):
		case truncated || errors.Is(failure.Err, kerr.OffsetOutOfRange):
			return c.errGap(failure.Partition)
		default:
			return fmt.Errorf("read the source topic: %w", failure.Err)
		}
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		for records := p.Records; len(records) > 0 && err == nil; {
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

// addBatch adds the first records of a partition to the pending write, and returns the others.
func (c *copier) addBatch(partition int32, records []*kgo.Record) []*kgo.Record {
	var batch []recordbatch.Record
	compressed, bytes := records[0].Attrs.CompressionType() != 0, 0
	for ; len(records) > 0 && bytes < batchBytes; records = records[1:] {
		r := records[0]
		if c.at.Offsets[partition] = r.Offset + 1; r.Attrs.IsControl() {
			continue
		}
		own := recordbatch.Record{Timestamp: r.Timestamp.UnixMilli(), Key: r.Key, Value: r.Value}
		bytes += len(r.Key) + len(r.Value) + recordOverhead
		for _, h := range r.Headers {
			own.Headers, bytes = append(own.Headers, recordbatch.RecordHeader(h)), bytes+len(h.Key)+len(h.Value)+2
		}
		batch = append(batch, own)
	}
	if batch != nil {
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
	c.pending, c.bytes, c.records = nil, 0, 0
	return nil
}
