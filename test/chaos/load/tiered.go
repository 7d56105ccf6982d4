package load

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Tiered writes numbered records to a topic whose batches move to object storage within seconds.
type Tiered struct {
	Topic string

	load   *Load
	client *kgo.Client
	stop   context.CancelFunc
	done   chan struct{}
	sent   int
}

// TieredTopic returns the statement that creates the topic of StartTiered in the cluster's only storage.
func (l *Load) TieredTopic() string {
	return fmt.Sprintf(`CREATE TOPIC %q WITH (partitions = 1, "remote.storage.enable" = true, "segment.ms" = 1000, "local.retention.ms" = 1000)`, l.topic("tiered"))
}

// StartTiered writes until Finish is called.
func (l *Load) StartTiered(ctx context.Context) (*Tiered, error) {
	t := &Tiered{Topic: l.topic("tiered"), load: l, done: make(chan struct{})}
	var err error
	if t.client, err = kgo.NewClient(kgo.SeedBrokers(l.brokers(0)...), kgo.DefaultProduceTopic(t.Topic), kgo.MetadataMinAge(200*time.Millisecond)); err != nil {
		return nil, err
	}
	writing, stop := context.WithCancel(ctx)
	t.stop = stop
	go func() {
		defer close(t.done)
		for ; writing.Err() == nil; t.sent++ {
			t.client.Produce(ctx, kgo.StringRecord(strconv.Itoa(t.sent)), nil) // a record that fails is missed by Check
			pause(writing, 10*time.Millisecond)
		}
	}()
	return t, nil
}

// Finish stops writing, and returns the number of records when all are acknowledged.
func (t *Tiered) Finish(ctx context.Context) (int, error) {
	t.stop()
	<-t.done
	defer t.client.Close()
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	return t.sent, t.client.Flush(ctx)
}

// Check consumes the topic from its start, and returns an error unless it has each record once and in order.
func (t *Tiered) Check(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(t.load.brokers(0)...), kgo.ConsumeTopics(t.Topic))
	if err != nil {
		return err
	}
	defer client.Close()
	for n := 0; n < t.sent; {
		for rec := range client.PollFetches(ctx).RecordsAll() {
			if string(rec.Value) != strconv.Itoa(n) {
				return fmt.Errorf("offset %d has record %s instead of %d", rec.Offset, rec.Value, n)
			}
			n++
		}
		if ctx.Err() != nil {
			return fmt.Errorf("only %d of %d records arrived: %w", n, t.sent, ctx.Err())
		}
	}
	return nil
}
