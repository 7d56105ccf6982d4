package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/format/recordbatch"
)

// produce returns how many megabytes of records a second a client produces, and how many records it
// has produced.
func (b kafkaBench) produce(ctx context.Context, address, topic string, kind recordKind) (rate float64, count int, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerBatchMaxBytes(batchBytes), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return 0, 0, err
	}
	defer client.Close()
	var failure atomic.Pointer[error]
	values := kind.content.values(kind.size)
	began := time.Now()
	for ; count < producedMost/kind.size && time.Since(began) < b.each/2 && failure.Load() == nil; count++ {
		client.Produce(ctx, &kgo.Record{Value: values[count%len(values)]}, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(&err)
			}
		})
	}
	if err := client.Flush(ctx); err != nil {
		return 0, 0, err
	}
	if err := failure.Load(); err != nil {
		return 0, 0, *err
	}
	return megabytes(kind.size*count, time.Since(began)), count, nil
}

// produceReady is produce with batches that are made before the clock starts, as those of plain Raft
// are: the client does no work for each record. As there, the bytes of whole batches count.
func (b kafkaBench) produceReady(ctx context.Context, address, topic string, kind recordKind) (rate float64, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	where := kmsg.NewPtrMetadataRequest()
	where.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	found, err := where.RequestWith(ctx, client)
	if err != nil {
		return 0, err
	}
	const recordHead = 10
	each, leader := batchBytes/(kind.size+recordHead), client.Broker(int(found.Brokers[0].NodeID))
	batches := readyBatches(kind, each)
	t, err := closedLoop(ctx, underWay, b.each/2, func(worker, i int) error {
		q := kmsg.NewPtrProduceRequest()
		part := kmsg.ProduceRequestTopicPartition{Records: batches[(underWay*i+worker)%len(batches)]}
		q.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, TopicID: found.Topics[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{part}}}
		r, err := q.RequestWith(ctx, leader)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(r.Topics[0].Partitions[0].ErrorCode)
	})
	return megabytes(t.count*len(batches[0]), t.took), err
}

// readyBatches returns batches with so many records each.
func readyBatches(kind recordKind, each int) (batches [][]byte) {
	now := time.Now().UnixMilli()
	for values := kind.content.values(kind.size); len(values) >= each; values = values[each:] {
		records := make([]recordbatch.Record, each)
		for i := range records {
			records[i] = recordbatch.Record{Delta: int32(i), Timestamp: now, Value: values[i]}
		}
		batches = append(batches, recordbatch.New(records))
	}
	return batches
}

func megabytes(size int, took time.Duration) float64 { return float64(size) / 1e6 / took.Seconds() }

// fetch returns how many megabytes of records a second a client reads from the beginning.
func fetch(ctx context.Context, address, topic string, size, count int, options ...kgo.Opt) (rate float64, err error) {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	began := time.Now()
	for left := count; left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return 0, err
		}
		left -= fetches.NumRecords()
	}
	return megabytes(size*count, time.Since(began)), nil
}

// fetchTogether is fetch for several clients at once, who all read the same records.
func fetchTogether(ctx context.Context, address, topic string, size, count int) (rate float64, err error) {
	var reading sync.WaitGroup
	failures := make([]error, together)
	began := time.Now()
	for i := range together {
		reading.Go(func() { _, failures[i] = fetch(ctx, address, topic, size, count) })
	}
	reading.Wait()
	return megabytes(together*size*count, time.Since(began)), errors.Join(failures...)
}

// tail measures the time from the call that produces a record until each of n consumers has it, who
// wait at the end of the topic.
func (b kafkaBench) tail(ctx context.Context, name, address, topic string, n int, to samples) error {
	ctx, cancel := context.WithTimeout(ctx, b.each+time.Minute)
	defer cancel()
	producer, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer producer.Close()
	send := func() error {
		now := strconv.AppendInt(nil, time.Now().UnixNano(), 10)
		return producer.ProduceSync(ctx, &kgo.Record{Value: now}).FirstErr()
	}
	count := int(b.each.Seconds() * tailRate)
	var waiting, reading sync.WaitGroup
	lags := make([][]time.Duration, n)
	failures := make([]error, n)
	for i := range n {
		waiting.Add(1)
		reading.Go(func() { lags[i], failures[i] = follow(ctx, address, topic, count, sync.OnceFunc(waiting.Done)) })
	}
	if err := send(); err != nil { // shows that a consumer has begun
		return err
	}
	waiting.Wait()
	began := time.Now()
	for i := range count {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / tailRate)))
		if err := send(); err != nil {
			return err
		}
	}
	reading.Wait()
	if err := errors.Join(failures...); err != nil {
		return err
	}
	t := summarise(slices.Concat(lags...), b.each)
	to.add(fmt.Sprintf("%s, to %d consumers p50 ms", name, n), t.at(.5))
	to.add(fmt.Sprintf("%s, to %d consumers p99 ms", name, n), t.at(.99))
	return nil
}

// follow reads the first record, which it reports, and then measures the lag of count more.
func follow(ctx context.Context, address, topic string, count int, ready func()) ([]time.Duration, error) {
	defer ready()
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var lags []time.Duration
	for seen := 0; seen <= count; {
		fetches := client.PollFetches(ctx)
		now := time.Now()
		if err := fetches.Err(); err != nil {
			return nil, err
		}
		for _, r := range fetches.Records() {
			if seen++; seen == 1 {
				ready()
				continue
			}
			sent, err := strconv.ParseInt(string(r.Value), 10, 64)
			if err != nil {
				return nil, err
			}
			lags = append(lags, now.Sub(time.Unix(0, sent)))
		}
	}
	return lags, nil
}
