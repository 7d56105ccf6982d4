package txn

import (
	"context"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/mutation"
)

// finishTimeout is how long the end of a transaction may take before the coordinator completes it.
// The node that stored the outcome is then assumed to be down or slow.
const finishTimeout = 2 * time.Second

// idExpiration is how long the coordinator keeps an unused transactional ID.
const idExpiration = 7 * 24 * time.Hour

// Step does the periodic work: it ends transactions that have timed out or were left incomplete,
// removes unused transactional IDs, and aborts hanging transactions. Call it about once a second
// while this node leads, from one goroutine. It logs errors, and a later call retries.
func (c *Coordinator) Step(ctx context.Context) {
	all, err := c.List()
	if err != nil {
		c.o.Logger.Warn("kafka: transactions cannot be read", "error", err)
		return
	}
	for _, t := range all {
		now := clock.Micros(c.o.Clock)
		if c.overdue(t, now) {
			c.endOverdue(ctx, t.ID)
		}
		if c.expired(t, now) {
			c.removeID(ctx, t)
		}
	}
	if now := c.o.Clock.Now(); clock.Elapsed(c.hangingChecked, now, hangingInterval) {
		c.hangingChecked = now
		if err := c.AbortHanging(ctx); err != nil {
			c.o.Logger.Warn("kafka: hanging transactions are not ended yet", "error", err)
		}
	}
}

// overdue reports whether the coordinator must end a transaction without waiting for its producer.
func (c *Coordinator) overdue(t *Transaction, now int64) bool {
	switch {
	case t.State == Ongoing:
		return t.isRetired(t.ProducerID) || now-c.o.Log.Corrected(t.Started) > t.Timeout*1000
	case t.ending():
		return now-c.o.Log.Corrected(t.updated) > finishTimeout.Microseconds()
	}
	return false
}

func (c *Coordinator) endOverdue(ctx context.Context, id string) {
	code := c.withTransaction(ctx, id, func(t *Transaction) error {
		if !c.overdue(t, clock.Micros(c.o.Clock)) { // its producer ended it first
			return nil
		}
		c.o.Logger.Info("kafka: a transaction is ended that its producer has left", "transactional_id", id, "state", string(t.State))
		if t.State == Ongoing {
			t.History.TimedOut = true
		}
		return c.abortOrFinish(ctx, t, new(t.Producer()))
	})
	if code != errcode.None {
		c.o.Logger.Warn("kafka: a transaction that its producer has left is not ended yet", "transactional_id", id, "code", code)
	}
}

func (c *Coordinator) expired(t *Transaction, now int64) bool {
	idle := now - c.o.Log.Corrected(t.updated)
	return t.State != Ongoing && !t.ending() && idle > idExpiration.Microseconds()
}

// removeID removes a transactional ID, unless it has been used since t was read.
func (c *Coordinator) removeID(ctx context.Context, t *Transaction) {
	m, err := c.table().KeyMutation(mutation.Remove, []datum.Value{datum.TextOf(t.ID)})
	if err == nil {
		m.Version, m.Miss = t.Version, mutation.Skip
		_, err = c.write(ctx, m)
	}
	if err != nil {
		c.o.Logger.Warn("kafka: a transactional id that nobody uses stays", "transactional_id", t.ID, "error", err)
	}
}
