package faults

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	batchesLosses = 3
	batchesTime   = 2 * time.Minute // timeout for producing the remainder, and for reading all records
)

// powerLossInBatches cuts the power to all disks several times while one producer sends large
// batches, which a node without peers writes only once. The producer retries unacknowledged
// batches.
func powerLossInBatches(ctx context.Context, s *scene) (func(context.Context) error, error) {
	b := &batches{topic: fmt.Sprintf("batches%d", s.rnd.Uint32())}
	for _, n := range s.Nodes() {
		b.brokers = append(b.brokers, n.Kafka)
	}
	producing, stop := context.WithCancel(ctx)
	var producer sync.WaitGroup
	var failed, stalled error
	producer.Go(func() { failed = b.produce(producing) })
	defer producer.Wait()
	defer stop()
	s.markStart()
	for range batchesLosses {
		if stalled = b.awaitMore(ctx, 10+s.rnd.Int64N(150)); stalled != nil {
			break
		}
		start, err := powerLossAll(ctx, s)
		if err == nil {
			err = start(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	stop()
	producer.Wait()
	s.note("%d records were acknowledged", b.acknowledged.Load())
	if err := errors.Join(stalled, failed, b.check(ctx)); err != nil {
		s.violation("no lost or duplicate records", "%v", err)
	}
	return nothing, nil
}

// batches is a topic with mostly large records that no other client uses.
type batches struct {
	brokers      []string
	topic        string
	acknowledged atomic.Int64
}

func batchValue(n int64) []byte {
	if n%7 == 6 {
		return fmt.Appendf(nil, "%9d", n)
	}
	return bytes.Repeat(fmt.Appendf(nil, "%9d ", n), 20_000+int(n%5)*1000)
}

// produce sends records until ctx is done, and then waits for the outstanding responses.
func (b *batches) produce(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.DefaultProduceTopic(b.topic), kgo.AllowAutoTopicCreation(), kgo.AlwaysRetryEOF(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(260_000),
		kgo.MaxBufferedRecords(10), kgo.ProducerLinger(0), kgo.StopProducerOnDataLossDetected(), kgo.MetadataMinAge(200*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	answering, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	context.AfterFunc(ctx, func() { time.AfterFunc(batchesTime, giveUp) })
	var refused atomic.Pointer[error]
	for n := int64(0); ctx.Err() == nil && refused.Load() == nil; n++ {
		client.Produce(answering, kgo.SliceRecord(batchValue(n)), func(_ *kgo.Record, err error) {
			if err != nil {
				refused.CompareAndSwap(nil, new(fmt.Errorf("record %d is refused: %w", n, err)))
				return
			}
			b.acknowledged.Add(1)
		})
	}
	if err := client.Flush(answering); err != nil || refused.Load() == nil {
		return err
	}
	return *refused.Load()
}

// awaitMore waits until n more records have been acknowledged.
func (b *batches) awaitMore(ctx context.Context, n int64) error {
	ctx, cancel := context.WithTimeout(ctx, batchesTime)
	defer cancel()
	for want := b.acknowledged.Load() + n; b.acknowledged.Load() < want; wait(ctx, 5*time.Millisecond) {
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("wait for record %d: %w", want, err)
		}
	}
	return nil
}

// check reads the topic and verifies that it contains exactly the acknowledged records, in order.
func (b *batches) check(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.brokers...), kgo.ConsumeTopics(b.topic))
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, batchesTime)
	defer cancel()
	for next, all := int64(0), b.acknowledged.Load(); next < all; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read record %d of %d: %w", next, all, err)
		}
		for r := range fetches.RecordsAll() {
			if next == all || r.Offset != next || !bytes.Equal(r.Value, batchValue(next)) {
				return fmt.Errorf("record %d of %d has offset %d and begins with %.10q", next, all, r.Offset, r.Value)
			}
			next++
		}
	}
	return nil
}
