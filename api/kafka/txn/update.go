package txn

import (
	"context"
	"errors"
	"sync"

	"kalamlog.dev/kalam/api/kafka/acl"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
)

// Limits on transactional IDs.
const (
	maxTransactionalID = 1 << 10
	// LastEpoch is the highest epoch of a producer. The next one is reserved for the markers that
	// fence it.
	LastEpoch = 1<<15 - 2
)

// fencedSince is the version of AddPartitionsToTxn, AddOffsetsToTxn and EndTxn that introduced
// PRODUCER_FENCED.
const fencedSince = 2

func fencedCode(version, since int16) errcode.Code {
	return errcode.Since(version, since, errcode.ProducerFenced, errcode.InvalidProducerEpoch)
}

func abortableCode(version, since int16) errcode.Code {
	return errcode.Since(version, since, errcode.TransactionAbortable, errcode.InvalidTransactionState)
}

// checkProducer rejects every producer except the current one. A producer whose transaction has
// timed out gets INVALID_PRODUCER_EPOCH instead of the code fenced, so that it can request its new
// epoch.
func (t *Transaction) checkProducer(p Producer, fenced errcode.Code) error {
	switch {
	case t.isRetired(p.ID):
		return errcode.New(fenced, "the cluster was restored or recovered; start a new producer")
	case t.wasPrevious(p) && t.History.TimedOut:
		return errcode.New(errcode.InvalidProducerEpoch, "the transaction was aborted because it exceeded its timeout")
	case t.Version == problem.NoVersion || t.ProducerID != p.ID:
		return errcode.New(errcode.InvalidProducerMapping, "")
	case t.Epoch != p.Epoch || p.Epoch > LastEpoch:
		return errcode.New(fenced, "")
	}
	return nil
}

// changeTransaction is like withTransaction, but first checks that p is the current producer.
func (c *Coordinator) changeTransaction(ctx context.Context, id string, p Producer, fenced errcode.Code, f func(*Transaction) error) errcode.Code {
	return c.withTransaction(ctx, id, func(t *Transaction) error {
		if err := t.checkProducer(p, fenced); err != nil {
			return err
		}
		return f(t)
	})
}

// withTransaction calls updateTransaction if this node is the coordinator, and returns the error
// code for the client.
func (c *Coordinator) withTransaction(ctx context.Context, id string, f func(*Transaction) error) errcode.Code {
	if id == "" || len(id) > maxTransactionalID {
		return errcode.InvalidRequest
	}
	if code := c.o.Groups.Coordinate(ctx); code != errcode.None {
		return code
	}
	err := c.updateTransaction(ctx, id, f)
	switch r, refused := errors.AsType[*errcode.Error](err); {
	case err == nil:
		return errcode.None
	case refused:
		return r.Code
	case lostRace(err):
		return errcode.NotCoordinator
	case !transient(err):
		c.o.Logger.Error("kafka: a transaction fails", "transactional_id", id, "error", err)
	}
	return errcode.CoordinatorNotAvailable
}

// lostRace reports whether err shows that another node changed the transaction first.
func lostRace(err error) bool {
	return problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey)
}

// transient reports whether a failed write may succeed when it is retried.
func transient(err error) bool {
	return problem.Is(err, problem.Timeout) || problem.Is(err, problem.Overloaded) ||
		problem.Is(err, problem.Deadlock) || problem.Is(err, problem.Serialization) ||
		problem.Is(err, problem.ShuttingDown) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}

// updateTransaction locks a transactional ID, checks that the caller may use it, and calls f with
// its state. Other nodes also change transactions, and most rejections are fatal to a producer. If
// f rejects the request, the node therefore catches up and calls f a second time.
func (c *Coordinator) updateTransaction(ctx context.Context, id string, f func(*Transaction) error) error {
	unlock, err := c.locks.lock(ctx, id)
	if err != nil {
		return errcode.New(errcode.ConcurrentTransactions, "")
	}
	defer unlock()
	for caughtUp := false; ; caughtUp = true {
		t, err := c.Read(id)
		if err != nil {
			return err
		}
		if t.Version != problem.NoVersion && !acl.MayUseTransactions(ctx, t.User) {
			return errcode.New(errcode.TransactionalIDAuthorization, "")
		}
		err = f(t)
		if _, refused := errors.AsType[*errcode.Error](err); caughtUp || !refused && !lostRace(err) {
			return err
		}
		if c.o.Node.CatchUp(ctx) != errcode.None {
			return errBehind
		}
	}
}

// errBehind reports that this node cannot read the newest state of a transaction.
var errBehind = errcode.New(errcode.CoordinatorNotAvailable, "")

// idLocks serializes the requests for each transactional ID on this node.
type idLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // each channel is closed when its lock is released
}

// lock acquires the lock of a transactional ID and returns the function that releases it.
func (l *idLocks) lock(ctx context.Context, id string) (unlock func(), err error) {
	for {
		l.mu.Lock()
		wait, taken := l.held[id]
		if !taken {
			if l.held == nil {
				l.held = map[string]chan struct{}{}
			}
			done := make(chan struct{})
			l.held[id] = done
			l.mu.Unlock()
			return func() {
				l.mu.Lock()
				defer l.mu.Unlock()
				delete(l.held, id)
				close(done)
			}, nil
		}
		l.mu.Unlock()
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
