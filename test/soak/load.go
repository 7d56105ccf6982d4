package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/link"
	"kalamlog.dev/kalam/test/process"
)

const (
	schema = `CREATE TABLE messages (id BIGINT PRIMARY KEY, room BIGINT, n BIGINT, body TEXT)`
	keys   = 20_000
	rooms  = 50
)

// load holds the clients of one node.
type load struct {
	client *link.Client
	kafka  *kgo.Client
}

// runLoad runs every kind of client until ctx is done or a request fails.
func runLoad(ctx context.Context, s *process.Server, rate int) (err error) {
	var l load
	if l.client, err = link.New(s.URL); err != nil {
		return err
	}
	l.kafka, err = kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("events"), kgo.ConsumerGroup("soak"), kgo.ConsumeTopics("events", "messages"))
	if err != nil {
		return err
	}
	defer l.kafka.Close()
	clients, ctx := errgroup.WithContext(ctx)
	repeat := func(every time.Duration, step func(context.Context, int) error) {
		clients.Go(func() error {
			tick := time.NewTicker(every)
			defer tick.Stop()
			for n := 0; ; n++ {
				if err := step(ctx, n); err != nil && ctx.Err() == nil {
					return err
				}
				select {
				case <-ctx.Done():
					return nil
				case <-tick.C:
				}
			}
		})
	}
	repeat(time.Second/time.Duration(rate), l.write)
	repeat(250*time.Millisecond, l.produce)
	repeat(250*time.Millisecond, l.consume)
	repeat(time.Second, l.subscribe)
	repeat(10*time.Second, l.query)
	return clients.Wait()
}

// write upserts, updates or deletes a row. The client gives each write an idempotency key.
func (l *load) write(ctx context.Context, n int) (err error) {
	body := rand.Text()
	id := crc32.ChecksumIEEE([]byte(body)) % keys
	switch n % 10 {
	case 0:
		_, err = l.client.Exec(ctx, fmt.Sprintf("DELETE FROM messages WHERE id = %d", id))
	case 1:
		_, err = l.client.Exec(ctx, fmt.Sprintf("UPDATE messages SET n = n + 1 WHERE id = %d", id))
	default:
		row := map[string]any{"id": id, "room": id % rooms, "n": n, "body": body}
		_, err = l.client.Table("messages").Upsert(ctx, row)
	}
	return err
}

func (l *load) produce(ctx context.Context, _ int) error {
	return l.kafka.ProduceSync(ctx, kgo.StringRecord(rand.Text()), kgo.StringRecord(rand.Text())).FirstErr()
}

func (l *load) consume(ctx context.Context, _ int) error { return l.kafka.PollFetches(ctx).Err() }

// subscribe runs a live query for a few seconds, with different SQL text on each call.
func (l *load) subscribe(ctx context.Context, n int) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	columns := []string{"*", "count(*)"}[n%2]
	sql := fmt.Sprintf("SELECT %s FROM messages WHERE room = %d AND n <> %d", columns, n%rooms, n)
	for _, err := range l.client.Subscribe(ctx, sql).Events() {
		if err != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
			return err
		}
	}
	return nil
}

func (l *load) query(ctx context.Context, n int) error {
	_, err := l.client.Exec(ctx, fmt.Sprintf("SELECT room, max(n) FROM messages WHERE n > %d GROUP BY room", n))
	return err
}
