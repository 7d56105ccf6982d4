package main

import (
	"context"
	"fmt"
	"time"

	"github.com/IBM/sarama"
)

// saramaClient is github.com/IBM/sarama.
type saramaClient struct{}

var saramaCodecs = map[string]sarama.CompressionCodec{
	"gzip": sarama.CompressionGZIP, "snappy": sarama.CompressionSnappy, "lz4": sarama.CompressionLZ4, "zstd": sarama.CompressionZSTD,
}

func (saramaClient) produce(_ context.Context, t task) error {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true // a synchronous producer needs it
	config.Producer.Compression = saramaCodecs[t.set["codec"]]
	switch t.set["acks"] {
	case "0":
		config.Producer.RequiredAcks = sarama.NoResponse
	case "all":
		config.Producer.RequiredAcks = sarama.WaitForAll
	}
	if t.set["idempotent"] != "" {
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewSyncProducer(t.servers, config)
	if err != nil {
		return err
	}
	if err := producer.SendMessages(saramaMessages(t.topic, "key", records)); err != nil {
		return err
	}
	return producer.Close()
}

func saramaMessages(topic, prefix string, n int) []*sarama.ProducerMessage {
	var all []*sarama.ProducerMessage
	for i := range n {
		_, value := pair(i)
		all = append(all, &sarama.ProducerMessage{
			Topic: topic, Key: sarama.StringEncoder(fmt.Sprintf("%s-%d", prefix, i)), Value: sarama.ByteEncoder(value),
			Headers: []sarama.RecordHeader{{Key: []byte("n"), Value: fmt.Append(nil, i)}},
		})
	}
	return all
}

func saySarama(m *sarama.ConsumerMessage) {
	header := "-"
	for _, h := range m.Headers {
		header = string(h.Key) + "=" + string(h.Value)
	}
	say(m.Partition, m.Offset, m.Timestamp, m.Key, m.Value, header)
}

func (saramaClient) consume(_ context.Context, t task) error {
	config := sarama.NewConfig()
	if t.set["isolation"] == "committed" {
		config.Consumer.IsolationLevel = sarama.ReadCommitted
	}
	consumer, err := sarama.NewConsumer(t.servers, config)
	if err != nil {
		return err
	}
	defer consumer.Close()
	partitions, err := consumer.Partitions(t.topic)
	if err != nil {
		return err
	}
	all := make(chan *sarama.ConsumerMessage)
	for _, p := range partitions {
		one, err := consumer.ConsumePartition(t.topic, p, sarama.OffsetOldest)
		if err != nil {
			return err
		}
		go func() {
			for m := range one.Messages() {
				all <- m
			}
		}()
	}
	for range t.number("count") {
		saySarama(<-all)
	}
	return nil
}

func (saramaClient) group(ctx context.Context, t task) error {
	if t.set["protocol"] == "consumer" {
		return errLacks
	}
	config := sarama.NewConfig()
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Enable = t.set["commit"] == ""
	group, err := sarama.NewConsumerGroup(t.servers, t.set["group"], config)
	if err != nil {
		return err
	}
	for open := whileOpen(ctx); open.Err() == nil; {
		if err := group.Consume(open, []string{t.topic}, saramaMember{explicit: t.set["commit"] != ""}); err != nil {
			return err
		}
	}
	return group.Close()
}

// saramaMember prints the records that a group member reads.
type saramaMember struct{ explicit bool }

func (saramaMember) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (saramaMember) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (s saramaMember) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, ok := <-claim.Messages():
			if !ok {
				return nil
			}
			saySarama(m)
			session.MarkMessage(m, "")
			if s.explicit {
				session.Commit()
			}
		case <-session.Context().Done():
			return nil
		}
	}
}

func (saramaClient) lookup(_ context.Context, t task) error {
	client, err := sarama.NewClient(t.servers, sarama.NewConfig())
	if err != nil {
		return err
	}
	defer client.Close()
	offset, err := client.GetOffset(t.topic, 0, int64(t.number("time")))
	fmt.Println("offset", offset)
	return err
}

func (s saramaClient) admin(_ context.Context, t task) error {
	a, err := sarama.NewClusterAdmin(t.servers, sarama.NewConfig())
	if err != nil {
		return err
	}
	defer a.Close()
	hour := "3600000"
	if err := a.CreateTopic(t.topic, &sarama.TopicDetail{NumPartitions: 2, ReplicationFactor: 1, ConfigEntries: map[string]*string{"retention.ms": &hour}}, false); err != nil {
		return fmt.Errorf("create a topic: %w", err)
	}
	if err := a.CreatePartitions(t.topic, 3, nil, false); err != nil {
		return fmt.Errorf("create a partition: %w", err)
	}
	if err := s.eventually(a, t.topic, 3); err != nil {
		return err
	}
	set := map[string]sarama.IncrementalAlterConfigsEntry{"retention.ms": {Operation: sarama.IncrementalAlterConfigsOperationSet, Value: new("7200000")}}
	if err := a.IncrementalAlterConfig(sarama.TopicResource, t.topic, set, false); err != nil {
		return fmt.Errorf("alter a configuration: %w", err)
	}
	found, err := a.DescribeConfig(sarama.ConfigResource{Type: sarama.TopicResource, Name: t.topic, ConfigNames: []string{"retention.ms"}})
	if err != nil {
		return fmt.Errorf("describe a configuration: %w", err)
	}
	if err := must(len(found) == 1 && found[0].Value == "7200000", "retention.ms is not what it was set to: %v", found); err != nil {
		return err
	}
	if err := a.DeleteTopic(t.topic); err != nil {
		return fmt.Errorf("delete a topic: %w", err)
	}
	return s.eventually(a, t.topic, 0)
}

func (saramaClient) eventually(a sarama.ClusterAdmin, topic string, partitions int32) error {
	var got int32
	for range 100 {
		topics, err := a.ListTopics()
		if err != nil {
			return fmt.Errorf("list topics: %w", err)
		}
		if got = topics[topic].NumPartitions; got == partitions {
			return nil
		}
		time.Sleep(100 * time.Millisecond)
	}
	return fmt.Errorf("the topic has %d partitions and not %d", got, partitions)
}

func (saramaClient) transact(_ context.Context, t task) error {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Idempotent = true
	config.Producer.RequiredAcks = sarama.WaitForAll
	config.Producer.Transaction.ID = t.set["id"]
	config.Net.MaxOpenRequests = 1
	producer, err := sarama.NewSyncProducer(t.servers, config)
	if err != nil {
		return err
	}
	for _, end := range []string{"committed", "aborted", "committed"} {
		if err := producer.BeginTxn(); err != nil {
			return fmt.Errorf("begin: %w", err)
		}
		if err := producer.SendMessages(saramaMessages(t.topic, end, 10)); err != nil {
			return fmt.Errorf("produce: %w", err)
		}
		finish := producer.CommitTxn
		if end == "aborted" {
			finish = producer.AbortTxn
		}
		if err := finish(); err != nil {
			return fmt.Errorf("end: %w", err)
		}
	}
	return producer.Close()
}
