package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/chaos/history"
)

// committedReader consumes the committed records of a producers' topic from the beginning. Every
// few seconds, a new client takes over.
type committedReader struct {
	load    *Load
	trail   *history.Trail
	rnd     *rand.Rand
	node    int
	session int
	*places
}

func (l *Load) newCommittedReader(node int, topic string) *committedReader {
	name := fmt.Sprintf("committed-%s", topic)
	r := &committedReader{load: l, rnd: l.random(name), node: node, places: newPlaces()}
	r.trail = &history.Trail{Name: name, How: history.Committed, Table: topic}
	l.options.Recorder.Start(r.trail)
	return r
}

// run consumes until ctx is done.
func (r *committedReader) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := r.consume(ctx); err != nil {
			pause(ctx, 200*time.Millisecond)
		}
		r.node++
	}
}

// consume runs one client.
func (r *committedReader) consume(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.load.brokers(r.node)...), kgo.ConsumePartitions(r.in(r.load.topic(r.trail.Table))),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(300*time.Millisecond), kgo.DialTimeout(time.Second), kgo.MetadataMinAge(200*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	r.session++
	ctx, cancel := context.WithTimeout(ctx, time.Duration(3000+r.rnd.IntN(5000))*time.Millisecond)
	defer cancel()
	for ctx.Err() == nil {
		for rec := range client.PollFetches(ctx).RecordsAll() {
			r.take(rec)
		}
	}
	return nil
}

func (r *committedReader) take(rec *kgo.Record) {
	r.load.options.Recorder.See(r.trail, history.Seen{
		Session: r.session, Kind: history.Changed, Partition: rec.Partition, Offset: rec.Offset, Key: string(rec.Key), Value: string(rec.Value),
	})
	r.pass(rec)
}
