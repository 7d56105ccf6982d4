package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// finishTimeout is how long the end of a transaction may take before the coordinator completes it.
// The node that stored the outcome is then assumed to be down or slow.
const finishTimeout = 2 * time.Second

const (
	// idExpiration is how long the coordinator keeps an unused transactional ID.
	idExpiration = 7 * 24 * time.Hour
	// idSweepInterval is the time between two passes that look for expired IDs, as in Kafka.
	idSweepInterval = time.Hour
	// IDsPerStep is the number of IDs that one step of such a pass reads.
	IDsPerStep = 5000
)

// Step does the periodic work: it ends transactions that have timed out or were left incomplete,
// removes unused transactional IDs, and aborts hanging transactions. Call it about once a second
// while this node leads, from one goroutine. It logs errors, and a later call retries.
func (c *Coordinator) Step(ctx context.Context) {
	open, err := c.open.list()
	if err != nil {
		c.o.Logger.Warn("kafka: transactions cannot be read", "error", err)
		return
	}
	for _, t := range open {
		if c.overdue(t, clock.Micros(c.o.Clock)) {
			c.endOverdue(ctx, t.ID)
		}
	}
	if err := c.sweep.step(ctx, c); err != nil {
		c.o.Logger.Warn("kafka: unused transactional IDs are not removed yet", "error", err)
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

// idSweep tracks a pass over all transactional IDs. It is not safe for concurrent use.
type idSweep struct {
	began time.Time // of the last pass
	from  []byte    // the key at which the pass continues, nil between passes
}

// step removes the expired ones of the next IDs if a pass is due. An error ends the pass.
func (s *idSweep) step(ctx context.Context, c *Coordinator) error {
	if s.from == nil {
		now := c.o.Clock.Now()
		if !clock.Elapsed(s.began, now, idSweepInterval) {
			return nil
		}
		s.began = now
	}
	removals, next, err := c.expiredIDs(s.from)
	if err == nil && len(removals) > 0 {
		_, err = c.write(ctx, removals...)
	}
	if err != nil {
		next = nil
	}
	s.from = next
	return err
}

// expiredIDs reads IDsPerStep IDs, and returns the key of the next one, or nil. Its mutations remove the
// expired IDs, unless they are used in the meantime.
func (c *Coordinator) expiredIDs(from []byte) (removals []mutation.Mutation, next []byte, err error) {
	view, err := c.o.Materializer.View()
	if err != nil {
		return nil, nil, fmt.Errorf("open view of transactions: %w", err)
	}
	defer func() { err = errors.Join(err, view.Close()) }()
	table, read := view.Catalog().TableByID(catalog.SystemTransactions), 0
	oldest := clock.Micros(c.o.Clock) - idExpiration.Microseconds()
	for row, err := range view.Scan(table, 0, storage.Range{Start: from}) {
		if err != nil {
			return nil, nil, err
		}
		read++
		if read > IDsPerStep {
			return removals, slices.Clone(row.Key), nil
		}
		if isOpen(&row) || c.o.Log.Corrected(row.Row.Column(columnModified).Int()) >= oldest {
			continue
		}
		m, err := table.KeyMutation(mutation.Remove, []datum.Value{row.Row.Column(columnID)})
		if err != nil {
			return nil, nil, err
		}
		m.Version, m.Miss = int64(row.Version), mutation.Skip
		removals = append(removals, m)
	}
	return removals, nil, nil
}
