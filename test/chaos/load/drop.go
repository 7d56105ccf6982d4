package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DropTable removes one table of the load's schema, if it exists.
func (l *Load) DropTable(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTime)
	defer cancel()
	defer l.targets[0].client.HTTP.CloseIdleConnections()
	_, err := l.run(ctx, "drop "+name, "DROP TABLE IF EXISTS "+l.options.Namespace+"."+name)
	return err
}

// Drop removes the tables and topics that Prepare created.
func (l *Load) Drop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, prepareTime)
	defer cancel()
	defer l.targets[0].client.HTTP.CloseIdleConnections()
	if _, err := l.run(ctx, "drop", "DROP SCHEMA IF EXISTS "+l.options.Namespace+" CASCADE"); err != nil {
		return fmt.Errorf("drop tables: %w", err)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(l.brokers(0)...), kgo.DialTimeout(time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	q := kmsg.NewPtrDeleteTopicsRequest()
	for _, name := range Topics() {
		q.TopicNames = append(q.TopicNames, l.topic(name))
		q.Topics = append(q.Topics, kmsg.DeleteTopicsRequestTopic{Topic: new(l.topic(name))})
	}
	for {
		err := deleted(q.RequestWith(ctx, client))
		if err == nil {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("delete topics: %w", err)
		}
		pause(ctx, 50*time.Millisecond)
	}
}

func deleted(r *kmsg.DeleteTopicsResponse, err error) error {
	if err != nil {
		return err
	}
	for i := range r.Topics {
		if err := kerr.ErrorForCode(r.Topics[i].ErrorCode); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
	}
	return nil
}
