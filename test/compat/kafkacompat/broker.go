package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// broker is this program's connection to the broker under test.
type broker struct {
	servers string
	client  *kgo.Client
}

func dial(servers string) (*broker, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(servers), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return &broker{servers, client}, err
}

func (b *broker) close() { b.client.Close() }

// create creates a topic and waits until the broker lists it.
func (b *broker) create(ctx context.Context, topic string, partitions int) error {
	one := kmsg.NewCreateTopicsRequestTopic()
	one.Topic, one.NumPartitions, one.ReplicationFactor = topic, int32(partitions), 1
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, one)
	res, err := req.RequestWith(ctx, b.client)
	if err == nil {
		err = kerr.ErrorForCode(res.Topics[0].ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("make the topic: %w", err)
	}
	for ctx.Err() == nil {
		if found, err := b.partitions(ctx, topic); err == nil && found == partitions {
			return nil
		}
		time.Sleep(20 * time.Millisecond)
	}
	return fmt.Errorf("the topic was made and is not shown: %w", ctx.Err())
}

// partitions returns the number of partitions of a topic.
func (b *broker) partitions(ctx context.Context, topic string) (int, error) {
	one := kmsg.NewMetadataRequestTopic()
	one.Topic = &topic
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = append(req.Topics, one)
	res, err := req.RequestWith(ctx, b.client)
	if err != nil {
		return 0, err
	}
	return len(res.Topics[0].Partitions), kerr.ErrorForCode(res.Topics[0].ErrorCode)
}

// write produces records and sets their partitions and offsets.
func (b *broker) write(ctx context.Context, all ...*kgo.Record) error {
	if err := b.client.ProduceSync(ctx, all...).FirstErr(); err != nil {
		return fmt.Errorf("this program's own write: %w", err)
	}
	return nil
}

// read returns the first records of a topic. It waits for want records, and then briefly for any
// additional ones.
func (b *broker) read(ctx context.Context, topic string, want int, options ...kgo.Opt) ([]*kgo.Record, error) {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.servers), kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	var all []*kgo.Record
	poll := func(patience time.Duration, enough int) error {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		for len(all) < enough && ctx.Err() == nil {
			fetches := client.PollFetches(ctx)
			if err := fetches.Err(); err != nil && ctx.Err() == nil {
				return fmt.Errorf("read back: %w", err)
			}
			all = append(all, fetches.Records()...)
		}
		return nil
	}
	if err := errors.Join(poll(30*time.Second, want), poll(300*time.Millisecond, want+1)); err != nil {
		return nil, err
	}
	if len(all) != want {
		return nil, fmt.Errorf("%d records are in the topic, and not %d", len(all), want)
	}
	return all, nil
}

// committed returns the offset that a group has committed in partition 0 of a topic.
func (b *broker) committed(ctx context.Context, group, topic string) (int64, error) {
	one := kmsg.NewOffsetFetchRequestTopic()
	one.Topic, one.Partitions = topic, []int32{0}
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics = group, append(req.Topics, one)
	res, err := req.RequestWith(ctx, b.client)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(res.ErrorCode); err != nil {
		return 0, err
	}
	if len(res.Topics) != 1 {
		return 0, errors.New("there is no committed offset")
	}
	return res.Topics[0].Partitions[0].Offset, kerr.ErrorForCode(res.Topics[0].Partitions[0].ErrorCode)
}

// speaks returns an error unless a group uses the given protocol: classic, or consumer for KIP-848.
// Some clients fall back to the classic protocol automatically.
func (b *broker) speaks(ctx context.Context, group, protocol string) error {
	res, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, b.client)
	if err != nil {
		return err
	}
	for _, g := range res.Groups {
		// Brokers without KIP-848 do not report the protocol.
		if got := cmp.Or(g.GroupType, "classic"); g.Group == group && got != protocol {
			return fmt.Errorf("the group speaks the protocol %s and not %s", got, protocol)
		}
	}
	return nil
}

// numbered returns n records for a topic with the given number of partitions. Their keys start with
// prefix.
func numbered(topic, prefix string, n, partitions int) []*kgo.Record {
	var all []*kgo.Record
	for i := range n {
		all = append(all, &kgo.Record{
			Topic: topic, Partition: int32(i % partitions), Key: []byte(prefix + "-" + strconv.Itoa(i)), Value: []byte("v"),
			Headers: []kgo.RecordHeader{{Key: "n", Value: []byte(strconv.Itoa(i))}},
		})
	}
	return all
}
