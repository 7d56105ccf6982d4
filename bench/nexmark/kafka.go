package main

import (
	"bytes"
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/test/compat/apachekafka"
	"kalamlog.dev/kalam/test/nexmark"
)

// kafka is a broker with a topic for each table. Each client writes to its own partition of every
// topic. This keeps a partition in order of event time, so Flink drops no event as late.
type kafka struct {
	broker  *apachekafka.Broker
	clients []*kgo.Client
	topics  map[string][16]byte // IDs by name
	ends    map[string]offsets  // by topic; a run starts where the previous one ended
}

// offsets has an offset for each partition of a topic.
type offsets [clients]int

// String returns the offsets in the notation of Flink's connector.
func (o offsets) String() string {
	var parts []string
	for partition, offset := range o {
		parts = append(parts, fmt.Sprintf("partition:%d,offset:%d", partition, offset))
	}
	return strings.Join(parts, ";")
}

func startKafka(ctx context.Context, jars, dir string) (*kafka, error) {
	broker, err := apachekafka.Start(ctx, apachekafka.Options{Jars: jars, Dir: dir, Settings: []string{"log.flush.interval.messages=1"}})
	if err != nil {
		return nil, err
	}
	k := &kafka{broker: broker, topics: map[string][16]byte{}, ends: map[string]offsets{}}
	if err := k.setUp(ctx); err != nil {
		k.stop()
		return nil, err
	}
	return k, nil
}

// setUp creates the clients and the topics.
func (k *kafka) setUp(ctx context.Context) error {
	for range clients {
		client, err := kgo.NewClient(kgo.SeedBrokers(k.broker.Address))
		if err != nil {
			return err
		}
		k.clients = append(k.clients, client)
	}
	request := kmsg.NewPtrCreateTopicsRequest()
	for name := range nexmark.Tables {
		request.Topics = append(request.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: clients, ReplicationFactor: 1})
	}
	reply, err := request.RequestWith(ctx, k.clients[0])
	if err != nil {
		return fmt.Errorf("create topics: %w", err)
	}
	for _, t := range reply.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return fmt.Errorf("create topic %s: %w", t.Topic, err)
		}
		k.topics[t.Topic] = t.TopicID
	}
	return nil
}

func (k *kafka) stop() {
	for _, client := range k.clients {
		client.Close()
	}
	k.broker.Kill()
}

// load is the input of one run.
type load struct {
	requests [clients][]*kmsg.ProduceRequest
	ends     map[string]offsets // after the requests
}

// prepare encodes a request for each batch. The clients take turns with the batches of a table.
func (k *kafka) prepare(batches []nexmark.Batch) load {
	l := load{ends: maps.Clone(k.ends)}
	turns := map[string]int{}
	for _, b := range batches {
		client := turns[b.Table] % clients
		turns[b.Table]++
		l.requests[client] = append(l.requests[client], &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{
			Topic: b.Table, TopicID: k.topics[b.Table],
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(client), Records: recordBatch(b.CSV)}},
		}}})
		ends := l.ends[b.Table]
		ends[client] += b.Rows
		l.ends[b.Table] = ends
	}
	return l
}

// produce returns when the broker has synced all events of l.
func (k *kafka) produce(ctx context.Context, l load) error {
	k.ends = l.ends
	var writers errgroup.Group
	for i, client := range k.clients {
		writers.Go(func() error {
			for _, request := range l.requests[i] {
				reply, err := request.RequestWith(ctx, client.SeedBrokers()[0])
				if err == nil {
					err = kerr.ErrorForCode(reply.Topics[0].Partitions[0].ErrorCode)
				}
				if err != nil {
					return fmt.Errorf("produce events: %w", err)
				}
			}
			return nil
		})
	}
	return writers.Wait()
}

// recordBatch encodes a record for each line. The client's own producer would choose other batches,
// and would encode them during the measurement.
func recordBatch(csv []byte) []byte {
	const afterLength, afterCRC = 12, 21 // positions in the header
	now := time.Now().UnixMilli()
	batch := kmsg.RecordBatch{Magic: 2, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1}
	var scratch []byte
	for line := range bytes.Lines(csv) {
		record := kmsg.Record{OffsetDelta: batch.NumRecords, Value: line[:len(line)-1]}
		scratch = record.AppendTo(scratch[:0])
		record.Length = int32(len(scratch) - 1) // a length of zero takes one byte
		batch.Records = record.AppendTo(batch.Records)
		batch.NumRecords++
	}
	batch.LastOffsetDelta = batch.NumRecords - 1
	data := batch.AppendTo(nil)
	batch.Length = int32(len(data) - afterLength)
	batch.CRC = int32(crc32.Checksum(data[afterCRC:], crc32.MakeTable(crc32.Castagnoli)))
	return batch.AppendTo(data[:0])
}
