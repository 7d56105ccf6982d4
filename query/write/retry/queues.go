// Package retry retries writes that conflict with concurrent writes, one at a time for each table.
package retry

import (
	"context"
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/lock"
)

// The maximum number of attempts for a statement and for a transaction. A transaction gets more
// attempts because in a cluster it competes with one transaction from each other node.
const (
	maxAttempts            = 20
	maxTransactionAttempts = 100
)

// Queues has a queue for each table; several tables may share one. A write waits in the queue
// before it is retried because a row changed after the write had read it.
type Queues [64]chan struct{}

// New returns empty queues.
func New() *Queues {
	q := new(Queues)
	for i := range q {
		q[i] = make(chan struct{}, 1)
	}
	return q
}

// Repeat calls attempt until it completes without a conflict. Only one write at a time retries on a
// table. Other writes wait in the queue if they have had a conflict, or if they begin while another
// write is retrying. Otherwise, writes to the same rows would invalidate each other repeatedly.
//
// Repeat returns the error of the last attempt, or a *problem.Error with code Serialization if
// every attempt had a conflict.
func (q *Queues) Repeat(ctx context.Context, table log.TableID, attempt func(context.Context) (lost bool, err error)) error {
	made := 0
	if len(q.of(table)) == 0 {
		if lost, err := attempt(ctx); !lost {
			return err
		}
		made++
	}
	return q.inTurn(ctx, table, "statement", made, maxAttempts, func(ctx context.Context, _ *lock.Retries) (bool, error) { return attempt(ctx) })
}

// Attempt tries a write once. The locks that it takes with ctx or adds to locks remain for the next one.
type Attempt func(ctx context.Context, locks *lock.Retries) (lost bool, err error)

// Retry is like Repeat, for a transaction that has already had one conflict.
func (q *Queues) Retry(ctx context.Context, table log.TableID, attempt Attempt) error {
	return q.inTurn(ctx, table, "transaction", 1, maxTransactionAttempts, attempt)
}

// inTurn makes the remaining attempts. A write that takes locks no longer needs its turn, and must
// not keep it while it waits.
func (q *Queues) inTurn(ctx context.Context, table log.TableID, what string, made, most int, attempt Attempt) (err error) {
	queue := q.of(table)
	select {
	case queue <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	leave := sync.OnceFunc(func() { <-queue })
	defer leave()
	ctx, locks := lock.NewRetries(ctx, leave)
	defer locks.Release(ctx)
	for range most - made {
		var lost bool
		if lost, err = attempt(ctx, locks); !lost {
			return err
		}
	}
	return exhausted(what, most, err)
}

func (q *Queues) of(table log.TableID) chan struct{} { return q[uint64(table)%uint64(len(q))] }

func exhausted(what string, attempts int, last error) error {
	return problem.New(problem.Serialization, "rows that the %s had read were changed by others each of %d times; nothing was changed", what, attempts).
		WithHint("try again").Because(last)
}
