package retention

import (
	"context"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
)

const (
	// forgetAtOnce is how much of a partition's state is removed in one write.
	forgetAtOnce = 10_000
	// sweepInterval is the time between two searches for idle producers, which read all producers.
	sweepInterval = time.Hour
)

// sweep is a search for expired producer state.
type sweep struct {
	at     time.Time
	starts log.Offset // the sum of the start offsets of a topic's partitions
}

// forgetProducers deletes the state of idle producers, and of transactions that have left the log.
func (r *Enforcer) forgetProducers(ctx context.Context, t *catalog.Table) error {
	now := sweep{at: r.node.Clock.Now()}
	if t.Topic != nil {
		for number := range t.Topic.Partitions {
			now.starts += r.node.Log.Start(t.BatchPartition(int32(number)))
		}
	}
	if last := r.swept[t.ID]; last.starts == now.starts && !clock.Elapsed(last.at, now.at, sweepInterval) {
		return nil
	}
	forget, err := r.node.State.Forget(t, r.node.Now()-kafkastate.IdleProducers.Microseconds(), forgetAtOnce)
	if err != nil {
		return err
	}
	if len(forget) == 0 {
		r.swept[t.ID] = now
		return nil
	}
	_, err = r.node.Writer.Write(ctx, &mutation.Batch{Mutations: forget})
	if problem.Is(err, problem.UnknownTable) {
		return nil
	}
	return err
}
