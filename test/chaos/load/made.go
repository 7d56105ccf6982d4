package load

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/test/chaos/history"
)

// Topics returns the names of the topics that producers write to.
func Topics() []string { return []string{history.Source, history.Sink} }

// topic returns the full name of a topic on the servers.
func (l *Load) topic(name string) string { return l.options.Namespace + "-" + name }

// makeTopics creates the topics through the Kafka protocol.
func (l *Load) makeTopics(ctx context.Context, names ...string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(l.brokers(0)...), kgo.DialTimeout(time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	q := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = l.topic(name), partitions, -1
		q.Topics = append(q.Topics, t)
	}
	for {
		err := created(q.RequestWith(ctx, client))
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("make topics: %w", err)
		}
		pause(ctx, 50*time.Millisecond)
	}
}

func created(r *kmsg.CreateTopicsResponse, err error) error {
	if err != nil {
		return err
	}
	for i := range r.Topics {
		if err := kerr.ErrorForCode(r.Topics[i].ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	return nil
}

// Copied waits until all records of Source have been copied to Sink, but no longer than within.
func (l *Load) Copied(ctx context.Context, within time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	for ctx.Err() == nil {
		source, err := l.ReadRecords(ctx, 0, history.Source)
		if err == nil {
			var sink history.Records
			if sink, err = l.ReadRecords(ctx, 0, history.Sink); err == nil && sink.Len() >= source.Len() {
				return
			}
		}
		pause(ctx, 300*time.Millisecond)
	}
}

// ReadRecords reads all committed records of a topic from one node.
func (l *Load) ReadRecords(ctx context.Context, node int, name string) (history.Records, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(l.targets[node].Kafka), kgo.DialTimeout(time.Second))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	records := history.Records{}
	for p := range int32(partitions) {
		if records[p], err = l.readPartition(ctx, client.SeedBrokers()[0], l.topic(name), p); err != nil {
			return nil, fmt.Errorf("read partition %d of %s at node %d: %w", p, name, l.targets[node].ID, err)
		}
	}
	return records, nil
}

// readPartition reads up to the current end of the partition. It waits for open transactions.
func (l *Load) readPartition(ctx context.Context, broker *kgo.Broker, topic string, p int32) ([]history.Record, error) {
	end, err := endOf(ctx, broker, topic, p)
	if err != nil {
		return nil, err
	}
	records := []history.Record{}
	for next := int64(0); next < end; {
		q := kmsg.NewPtrFetchRequest()
		q.MaxWaitMillis, q.MinBytes, q.MaxBytes, q.IsolationLevel = 300, 1, 1<<20, 1
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = p, next, 1<<20
		q.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
		r, err := broker.RetriableRequest(ctx, q)
		if err != nil {
			return nil, err
		}
		response, _ := r.(*kmsg.FetchResponse)
		o := kgo.ProcessFetchPartitionOpts{Offset: next, IsolationLevel: kgo.ReadCommitted(), Topic: topic, Partition: p}
		var fetched kgo.FetchPartition
		fetched, next = kgo.ProcessFetchPartition(o, &response.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
		if fetched.Err != nil {
			return nil, fetched.Err
		}
		for _, rec := range fetched.Records {
			records = append(records, history.Record{Offset: rec.Offset, Key: string(rec.Key), Value: string(rec.Value)})
		}
	}
	return records, nil
}

// endOf returns the end offset of a partition on a node, including open transactions.
func endOf(ctx context.Context, broker *kgo.Broker, topic string, p int32) (int64, error) {
	q := kmsg.NewPtrListOffsetsRequest()
	part := kmsg.NewListOffsetsRequestTopicPartition()
	part.Partition, part.Timestamp = p, -1
	q.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}}}
	r, err := broker.RetriableRequest(ctx, q)
	if err != nil {
		return 0, err
	}
	response, _ := r.(*kmsg.ListOffsetsResponse)
	end := &response.Topics[0].Partitions[0]
	return end.Offset, kerr.ErrorForCode(end.ErrorCode)
}

// ReadTopicRows reads a topic as a table from one node.
func (l *Load) ReadTopicRows(ctx context.Context, node int, name string) (history.Records, error) {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	body := marshal(wire.SQLRequest{
		SQL:     fmt.Sprintf(`SELECT _partition, _offset, key, value FROM kafka."%s" ORDER BY _partition, _offset`, l.topic(name)),
		AtLeast: "latest",
	})
	var reply wire.SQLReply
	err := l.targets[node].client.Call(ctx, http.MethodPost, "/v1/sql", "application/json", bytes.NewReader(body), nil, &reply)
	if err != nil {
		return nil, fmt.Errorf("read the rows of %s at node %d: %w", name, l.targets[node].ID, err)
	}
	records := history.Records{}
	for _, row := range reply.Results[0].Rows {
		p, r, err := recordOf(row)
		if err != nil {
			return nil, fmt.Errorf("read a row of %s at node %d: %w", name, l.targets[node].ID, err)
		}
		records[p] = append(records[p], r)
	}
	return records, nil
}

// recordOf decodes a row with the columns partition, offset, key and value.
func recordOf(row []json.RawMessage) (partition int32, r history.Record, err error) {
	var key, value []byte
	for i, to := range []any{&partition, &r.Offset, &key, &value} {
		err = errors.Join(err, json.Unmarshal(row[i], to))
	}
	r.Key, r.Value = string(key), string(value)
	return partition, r, err
}
