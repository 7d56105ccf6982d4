// Package retry retries writes that conflict with concurrent writes, one at a time for each table.
package retry

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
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
func (q *Queues) Repeat(ctx context.Context, table log.TableID, attempt func() (lost bool, err error)) error {
	queue := q.of(table)
	var err error
	mine := false
	for i := range maxAttempts {
		if !mine && (i > 0 || len(queue) > 0) {
			select {
			case queue <- struct{}{}:
				mine = true
				defer func() { <-queue }()
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		var lost bool
		if lost, err = attempt(); !lost {
			return err
		}
	}
	return exhausted("statement", maxAttempts, err)
}

// Retry is like Repeat, for a transaction that has already had one conflict. If it has called
// attempt, it calls done before it admits the next write.
func (q *Queues) Retry(ctx context.Context, table log.TableID, attempt func() (lost bool, err error), done func()) error {
	queue := q.of(table)
	select {
	case queue <- struct{}{}:
		defer func() { <-queue }()
	case <-ctx.Done():
		return ctx.Err()
	}
	defer done()
	var err error
	for range maxTransactionAttempts - 1 {
		var lost bool
		if lost, err = attempt(); !lost {
			return err
		}
	}
	return exhausted("transaction", maxTransactionAttempts, err)
}

func (q *Queues) of(table log.TableID) chan struct{} { return q[uint64(table)%uint64(len(q))] }

func exhausted(what string, attempts int, last error) error {
	return problem.New(problem.Serialization, "rows that the %s had read were changed by others each of %d times; nothing was changed", what, attempts).
		WithHint("try again").Because(last)
}
