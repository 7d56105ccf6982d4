package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/segmentio/kafka-go"
)

// segment is github.com/segmentio/kafka-go.
type segment struct{}

func (segment) produce(ctx context.Context, t task) error {
	if t.set["idempotent"] != "" {
		return errLacks
	}
	w := &kafka.Writer{Addr: kafka.TCP(t.servers...), Topic: t.topic, AllowAutoTopicCreation: t.set["create"] != ""}
	w.Compression = map[string]kafka.Compression{"gzip": kafka.Gzip, "snappy": kafka.Snappy, "lz4": kafka.Lz4, "zstd": kafka.Zstd}[t.set["codec"]]
	w.RequiredAcks = map[string]kafka.RequiredAcks{"1": kafka.RequireOne, "all": kafka.RequireAll}[t.set["acks"]] // default: none
	var all []kafka.Message
	for i := range records {
		key, value := pair(i)
		all = append(all, kafka.Message{Key: key, Value: value, Headers: []kafka.Header{{Key: "n", Value: fmt.Append(nil, i)}}})
	}
	err := w.WriteMessages(ctx, all...)
	// The library does not retry while a topic is being created.
	for t.set["create"] != "" && errors.Is(err, kafka.UnknownTopicOrPartition) {
		time.Sleep(100 * time.Millisecond)
		err = w.WriteMessages(ctx, all...)
	}
	return errors.Join(err, w.Close())
}

func saySegment(m kafka.Message) {
	header := "-"
	for _, h := range m.Headers {
		header = h.Key + "=" + string(h.Value)
	}
	say(int32(m.Partition), m.Offset, m.Time, m.Key, m.Value, header)
}

func (segment) consume(ctx context.Context, t task) error {
	partitions, err := kafka.DefaultDialer.LookupPartitions(ctx, "tcp", t.servers[0], t.topic)
	if err != nil {
		return err
	}
	type read struct {
		message kafka.Message
		err     error
	}
	all := make(chan read)
	for _, p := range partitions {
		config := kafka.ReaderConfig{Brokers: t.servers, Topic: t.topic, Partition: p.ID}
		if t.set["isolation"] == "committed" {
			config.IsolationLevel = kafka.ReadCommitted
		}
		reader := kafka.NewReader(config)
		go func() {
			for {
				m, err := reader.ReadMessage(ctx)
				all <- read{m, err}
			}
		}()
	}
	for range t.number("count") {
		r := <-all
		if r.err != nil {
			return r.err
		}
		saySegment(r.message)
	}
	return nil
}

func (segment) group(ctx context.Context, t task) error {
	if t.set["protocol"] == "consumer" {
		return errLacks
	}
	reader := kafka.NewReader(kafka.ReaderConfig{Brokers: t.servers, Topic: t.topic, GroupID: t.set["group"], StartOffset: kafka.FirstOffset})
	for open := whileOpen(ctx); open.Err() == nil; {
		m, err := reader.FetchMessage(open)
		if open.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		saySegment(m)
		if err := reader.CommitMessages(ctx, m); err != nil {
			return err
		}
	}
	return reader.Close()
}

func (segment) lookup(ctx context.Context, t task) error {
	conn, err := kafka.DialLeader(ctx, "tcp", t.servers[0], t.topic, 0)
	if err != nil {
		return err
	}
	defer conn.Close()
	offset, err := conn.ReadOffset(time.UnixMilli(int64(t.number("time"))))
	fmt.Println("offset", offset)
	return err
}

func (s segment) admin(ctx context.Context, t task) error {
	c := &kafka.Client{Addr: kafka.TCP(t.servers...)}
	created, err := c.CreateTopics(ctx, &kafka.CreateTopicsRequest{Topics: []kafka.TopicConfig{{
		Topic: t.topic, NumPartitions: 2, ReplicationFactor: 1, ConfigEntries: []kafka.ConfigEntry{{ConfigName: "retention.ms", ConfigValue: "3600000"}},
	}}})
	if err != nil || created.Errors[t.topic] != nil {
		return fmt.Errorf("create a topic: %w, %w", err, created.Errors[t.topic])
	}
	grown, err := c.CreatePartitions(ctx, &kafka.CreatePartitionsRequest{Topics: []kafka.TopicPartitionsConfig{{Name: t.topic, Count: 3}}})
	if err != nil || grown.Errors[t.topic] != nil {
		return fmt.Errorf("create a partition: %w, %w", err, grown.Errors[t.topic])
	}
	if err := s.eventually(ctx, c, t.topic, 3); err != nil {
		return err
	}
	if err := s.configure(ctx, c, t.topic); err != nil {
		return err
	}
	deleted, err := c.DeleteTopics(ctx, &kafka.DeleteTopicsRequest{Topics: []string{t.topic}})
	if err != nil || deleted.Errors[t.topic] != nil {
		return fmt.Errorf("delete a topic: %w, %w", err, deleted.Errors[t.topic])
	}
	return s.eventually(ctx, c, t.topic, 0)
}

func (segment) configure(ctx context.Context, c *kafka.Client, topic string) error {
	altered, err := c.IncrementalAlterConfigs(ctx, &kafka.IncrementalAlterConfigsRequest{Resources: []kafka.IncrementalAlterConfigsRequestResource{{
		ResourceType: kafka.ResourceTypeTopic, ResourceName: topic,
		Configs: []kafka.IncrementalAlterConfigsRequestConfig{{Name: "retention.ms", Value: "7200000", ConfigOperation: kafka.ConfigOperationSet}},
	}}})
	if err != nil || altered.Resources[0].Error != nil {
		return fmt.Errorf("alter a configuration: %w, %w", err, altered.Resources[0].Error)
	}
	found, err := c.DescribeConfigs(ctx, &kafka.DescribeConfigsRequest{Resources: []kafka.DescribeConfigRequestResource{{
		ResourceType: kafka.ResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"retention.ms"},
	}}})
	if err != nil || found.Resources[0].Error != nil {
		return fmt.Errorf("describe a configuration: %w, %w", err, found.Resources[0].Error)
	}
	entries := found.Resources[0].ConfigEntries
	return must(len(entries) == 1 && entries[0].ConfigValue == "7200000", "retention.ms is not what it was set to: %v", entries)
}

func (segment) eventually(ctx context.Context, c *kafka.Client, topic string, partitions int) error {
	var got int
	for range 100 {
		found, err := c.Metadata(ctx, &kafka.MetadataRequest{})
		if err != nil {
			return fmt.Errorf("list topics: %w", err)
		}
		got = 0
		for _, t := range found.Topics {
			if t.Name == topic {
				got = len(t.Partitions)
			}
		}
		if got == partitions {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("the topic has %d partitions and not %d", got, partitions)
}

func (segment) transact(context.Context, task) error { return errLacks }
