package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// franz is github.com/twmb/franz-go.
type franz struct{}

func (franz) open(t task, options ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(options, kgo.SeedBrokers(t.servers...), kgo.DefaultProduceTopic(t.topic))...)
}

func (f franz) produce(ctx context.Context, t task) error {
	var options []kgo.Opt
	codecs := map[string]kgo.CompressionCodec{
		"gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	if codec := t.set["codec"]; codec != "" {
		options = append(options, kgo.ProducerBatchCompression(codecs[codec]))
	}
	// franz-go enables idempotence by default. It must be disabled unless acks is all.
	switch t.set["acks"] {
	case "0":
		options = append(options, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	case "1":
		options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	}
	if t.set["create"] != "" {
		options = append(options, kgo.AllowAutoTopicCreation())
	}
	client, err := f.open(t, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, franzRecords("key", records)...).FirstErr()
}

func franzRecords(prefix string, n int) []*kgo.Record {
	var all []*kgo.Record
	for i := range n {
		key, value := pair(i)
		if prefix != "key" {
			key = fmt.Appendf(nil, "%s-%d", prefix, i)
		}
		all = append(all, &kgo.Record{Key: key, Value: value, Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, i)}}})
	}
	return all
}

func sayFranz(r *kgo.Record) {
	header := "-"
	for _, h := range r.Headers {
		header = h.Key + "=" + string(h.Value)
	}
	say(r.Partition, r.Offset, r.Timestamp, r.Key, r.Value, header)
}

func (f franz) consume(ctx context.Context, t task) error {
	options := []kgo.Opt{kgo.ConsumeTopics(t.topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
	if t.set["isolation"] == "committed" {
		options = append(options, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	client, err := f.open(t, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for left := t.number("count"); left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(sayFranz)
		left -= fetches.NumRecords()
	}
	return nil
}

func (f franz) group(ctx context.Context, t task) error {
	options := []kgo.Opt{kgo.ConsumeTopics(t.topic), kgo.ConsumerGroup(t.set["group"]), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}
	if t.set["protocol"] == "consumer" {
		options = append(options, kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer()))
	}
	explicit := t.set["commit"] != ""
	if explicit {
		options = append(options, kgo.DisableAutoCommit())
	}
	client, err := f.open(t, options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for open := whileOpen(ctx); open.Err() == nil; {
		fetches := client.PollFetches(open)
		if err := fetches.Err(); err != nil && open.Err() == nil {
			return err
		}
		fetches.EachRecord(sayFranz)
		if explicit {
			if err := client.CommitUncommittedOffsets(ctx); err != nil {
				return err
			}
		}
	}
	if explicit {
		return nil
	}
	return client.CommitUncommittedOffsets(ctx)
}

func (f franz) lookup(ctx context.Context, t task) error {
	client, err := f.open(t)
	if err != nil {
		return err
	}
	defer client.Close()
	offsets, err := kadm.NewClient(client).ListOffsetsAfterMilli(ctx, int64(t.number("time")), t.topic)
	if err != nil {
		return err
	}
	at, _ := offsets.Lookup(t.topic, 0)
	fmt.Println("offset", at.Offset)
	return at.Err
}

func (f franz) admin(ctx context.Context, t task) error {
	client, err := f.open(t)
	if err != nil {
		return err
	}
	defer client.Close()
	a := kadm.NewClient(client)
	hour := "3600000"
	if _, err := a.CreateTopic(ctx, 2, 1, map[string]*string{"retention.ms": &hour}, t.topic); err != nil {
		return fmt.Errorf("create a topic: %w", err)
	}
	if response, err := a.CreatePartitions(ctx, 1, t.topic); err != nil || response.Error() != nil {
		return fmt.Errorf("create a partition: %w, %w", err, response.Error())
	}
	if err := f.eventually(ctx, a, t.topic, 3); err != nil {
		return err
	}
	set, err := a.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("7200000")}}, t.topic)
	if err != nil || set[0].Err != nil {
		return fmt.Errorf("alter a configuration: %w, %w", err, set[0].Err)
	}
	described, err := a.DescribeTopicConfigs(ctx, t.topic)
	if err != nil || described[0].Err != nil {
		return fmt.Errorf("describe a configuration: %w, %w", err, described[0].Err)
	}
	i := slices.IndexFunc(described[0].Configs, func(c kadm.Config) bool { return c.Key == "retention.ms" })
	if err := must(i >= 0 && described[0].Configs[i].MaybeValue() == "7200000", "retention.ms is not what it was set to: %v", described[0].Configs); err != nil {
		return err
	}
	if _, err := a.DeleteTopic(ctx, t.topic); err != nil {
		return fmt.Errorf("delete a topic: %w", err)
	}
	return f.eventually(ctx, a, t.topic, 0)
}

// eventually waits until a topic has the given number of partitions.
func (franz) eventually(ctx context.Context, a *kadm.Client, topic string, partitions int) error {
	var got int
	for range 100 {
		topics, err := a.ListTopics(ctx)
		if err != nil {
			return fmt.Errorf("list topics: %w", err)
		}
		if got = len(topics[topic].Partitions); got == partitions {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("the topic has %d partitions and not %d", got, partitions)
}

func (f franz) transact(ctx context.Context, t task) error {
	client, err := f.open(t, kgo.TransactionalID(t.set["id"]))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		if err := client.BeginTransaction(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		if err := client.ProduceSync(ctx, franzRecords(map[kgo.TransactionEndTry]string{kgo.TryCommit: "committed", kgo.TryAbort: "aborted"}[end], 10)...).FirstErr(); err != nil {
			return fmt.Errorf("produce: %w", err)
		}
		if err := client.EndTransaction(ctx, end); err != nil {
			return fmt.Errorf("end: %w", err)
		}
	}
	return nil
}
