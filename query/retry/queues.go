// Package retry repeats writes that lose a race with others, one at a time.
package retry

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// These are how often a statement and a transaction are tried before they fail. A transaction gets
// more attempts because in a cluster it competes with one from each other node.
const (
	maxAttempts            = 20
	maxTransactionAttempts = 100
)

// Queues has a queue for each table, which tables may share. In it wait the writes that begin again
// because a row had changed between their reading and their writing.
type Queues [64]chan struct{}

// New returns empty queues.
func New() *Queues {
	q := new(Queues)
	for i := range q {
		q[i] = make(chan struct{}, 1)
	}
	return q
}

// Repeat calls attempt until it has not lost against other writes. Only one write at a time repeats
// its attempts on a table. Others wait for their turn if they have lost once, or if they begin while
// another repeats. Without that, writes of the same rows would make each other lose again and again.
//
// The error is that of the last attempt, or a *problem.Error Serialization if each has lost.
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

// Retry is Repeat for a transaction that has lost once. If it has called attempt, it calls done
// before the next write gets its turn.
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
