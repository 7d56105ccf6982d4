package chat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// consumer reads all messages in a consumer group, as an indexer would.
type consumer struct {
	times *timings
	count atomic.Int64
}

// run consumes until ctx is done, or a room has a gap or a repetition in its numbers.
func (c *consumer) run(ctx context.Context, brokers []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.ConsumerGroup("indexer"), kgo.ConsumeTopics("default.messages"))
	if err != nil {
		return err
	}
	defer client.Close()
	last, next := map[string]int64{}, map[int32]int64{}
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		for _, failed := range fetches.Errors() {
			if !isLostSession(failed.Err) {
				return fmt.Errorf("consume: %w", failed.Err)
			}
		}
		for record := range fetches.RecordsAll() {
			if record.Offset < next[record.Partition] { // a new session starts at the committed offset
				continue
			}
			next[record.Partition] = record.Offset + 1
			var m struct {
				Room, Body string
				Number     int64
			}
			if err := json.Unmarshal(record.Value, &m); err != nil {
				return err
			}
			if last[m.Room]++; m.Number != last[m.Room] {
				return fmt.Errorf("the consumer has got message %d of %s in place of %d", m.Number, m.Room, last[m.Room])
			}
			if sent, isNew := sentAt(m.Body); isNew {
				c.times.add("message to consumer", sent)
			}
			c.count.Add(1)
		}
	}
}

// isLostSession reports whether the client could not reach the coordinator of its group, as during a restart.
// It then joins again by itself.
func isLostSession(err error) bool {
	_, ofSession := errors.AsType[*kgo.ErrGroupSession](err)
	_, unreachable := errors.AsType[*net.OpError](err)
	return ofSession && unreachable
}

// await waits for exactly total messages, as long as the consumer advances.
func (c *consumer) await(ctx context.Context, total int64) error {
	for {
		before := c.count.Load()
		err := eventually(ctx, func() error {
			if n := c.count.Load(); n != total {
				return fmt.Errorf("the consumer has %d of %d messages", n, total)
			}
			return nil
		})
		if err == nil || c.count.Load() == before {
			return err
		}
	}
}
