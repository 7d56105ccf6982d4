package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// The coordinator of transactions is that of groups: the node that leads. What it knows lies in
// system.transactions, and each change says which one it was made from. So two nodes that both take
// themselves for the coordinator do no harm, and one that takes over goes on where the other
// stopped. A transaction ends in three steps: how it ends is written down; each partition and each
// group is told, which may be repeated; then it is noted as done.

// transactionLocks let the requests about one transactional id wait for each other at a node.
type transactionLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed when it is given back
}

// lock waits for the transactional id and returns what gives it back.
func (l *transactionLocks) lock(ctx context.Context, id string) (unlock func(), err error) {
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

// Limits of a transaction.
const (
	maxTransactionalID = 1 << 10
	lastEpoch          = 1<<15 - 2 // the one behind it is for the markers that fence it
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

// checkProducer refuses every producer but the current one. A producer whose transaction has timed
// out gets INVALID_PRODUCER_EPOCH instead of the code fenced: it can ask for its new epoch.
func (t *transaction) checkProducer(p producerEpoch, fenced errcode.Code) error {
	switch {
	case t.wasPrevious(p) && t.history.TimedOut:
		return errcode.New(errcode.InvalidProducerEpoch, "the transaction was aborted because it exceeded its timeout")
	case t.version == problem.NoVersion || t.producer != p.Producer:
		return errcode.New(errcode.InvalidProducerMapping, "")
	case t.epoch != p.Epoch || p.Epoch > lastEpoch:
		return errcode.New(fenced, "")
	}
	return nil
}

// changeTransaction is withTransaction for the current producer of the id; see checkProducer.
func (s *Server) changeTransaction(ctx context.Context, id string, p producerEpoch, fenced errcode.Code, f func(*transaction) error) errcode.Code {
	return s.withTransaction(ctx, id, func(t *transaction) error {
		if err := t.checkProducer(p, fenced); err != nil {
			return err
		}
		return f(t)
	})
}

// withTransaction is updateTransaction on the coordinator. It returns the code for the client.
func (s *Server) withTransaction(ctx context.Context, id string, f func(*transaction) error) errcode.Code {
	if id == "" || len(id) > maxTransactionalID {
		return errcode.InvalidRequest
	}
	if code := s.coordinate(ctx); code != errcode.None {
		return code
	}
	err := s.updateTransaction(ctx, id, f)
	switch r, refused := errors.AsType[*errcode.Error](err); {
	case err == nil:
		return errcode.None
	case refused:
		return r.Code
	case overtaken(err):
		return errcode.NotCoordinator
	case !transient(err):
		s.o.Logger.Error("kafka: a transaction fails", "transactional_id", id, "error", err)
	}
	return errcode.CoordinatorNotAvailable
}

// overtaken reports whether another node has changed a transaction first.
func overtaken(err error) bool {
	return problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey)
}

// transient reports whether a write may succeed when it is repeated.
func transient(err error) bool {
	return problem.Is(err, problem.Timeout) || problem.Is(err, problem.Overloaded) ||
		problem.Is(err, problem.ShuttingDown) || errors.Is(err, context.DeadlineExceeded)
}

// updateTransaction calls f with the locked transaction of an id that the caller may use. Other
// nodes change transactions too, and most refusals are fatal to a producer. So if f refuses, the
// node catches up and calls f a second time.
func (s *Server) updateTransaction(ctx context.Context, id string, f func(*transaction) error) error {
	unlock, err := s.transactionLocks.lock(ctx, id)
	if err != nil {
		return errcode.New(errcode.ConcurrentTransactions, "")
	}
	defer unlock()
	for caughtUp := false; ; caughtUp = true {
		t, err := s.transaction(id)
		if err != nil {
			return err
		}
		if t.version != problem.NoVersion && !mayUseTransactions(ctx, t.user) {
			return errcode.New(errcode.TransactionalIDAuthorization, "")
		}
		err = f(t)
		if _, refused := errors.AsType[*errcode.Error](err); caughtUp || !refused && !overtaken(err) {
			return err
		}
		if s.catchUp(ctx) != errcode.None {
			return errBehind
		}
	}
}

// errBehind is the refusal of a node that cannot read the newest state of a transaction.
var errBehind = errcode.New(errcode.CoordinatorNotAvailable, "")

// begin starts the next transaction.
func (s *Server) begin(t *transaction) {
	t.state, t.begun, t.writes = ongoingTransaction, clock.Micros(s.o.Clock), transactionWrites{}
	t.history = transactionHistory{Number: t.history.Number + 1}
}

// addWrites records what a transaction is about to write to, and begins it if necessary.
func (s *Server) addWrites(ctx context.Context, t *transaction, add func() error) error {
	if t.ending() {
		return errcode.New(errcode.ConcurrentTransactions, "")
	}
	if t.state != ongoingTransaction {
		s.begin(t)
	}
	before := len(t.writes.Partitions) + len(t.writes.Groups)
	if err := add(); err != nil {
		return err
	}
	if before > 0 && before == len(t.writes.Partitions)+len(t.writes.Groups) {
		return nil
	}
	return s.store(ctx, t)
}

// addGroup adds a consumer group to a transaction.
func (s *Server) addGroup(ctx context.Context, t *transaction, group string) error {
	if !validGroupID(group) {
		return errcode.New(errcode.InvalidGroupID, "")
	}
	return s.addWrites(ctx, t, func() error {
		if !slices.Contains(t.writes.Groups, group) {
			t.writes.Groups = append(t.writes.Groups, group)
		}
		return nil
	})
}

// addPartition adds a partition to t, which the caller stores. The rows of a transaction are one
// log entry, so all its tables of SQL must be in one Raft group.
func (t *transaction) addPartition(c *materializer.Catalog, to *topic, number int32) error {
	if t.has(to.table.ID, number) {
		return nil
	}
	if !to.made() {
		if err := checkOneGroup(c, append(t.tables(c), to.table)); err != nil {
			return err
		}
	}
	t.writes.Partitions = append(t.writes.Partitions, writtenPartition{to.table.ID, to.name, number})
	return nil
}

// tables returns the tables of SQL that t writes to and that still exist.
func (t *transaction) tables(c *materializer.Catalog) (all []*materializer.Table) {
	for _, p := range t.writes.Partitions {
		if table := c.TableByID(p.Table); table != nil && table.Topic == nil && !slices.Contains(all, table) {
			all = append(all, table)
		}
	}
	return all
}

func groupOfTable(c *materializer.Catalog, t *materializer.Table) log.GroupID {
	return c.GroupOf(log.Partition{Table: t.ID})
}

func checkOneGroup(c *materializer.Catalog, tables []*materializer.Table) error {
	for _, t := range tables {
		if groupOfTable(c, t) != groupOfTable(c, tables[0]) {
			return errcode.New(errcode.PolicyViolation, fmt.Sprintf(
				"%s and %s are in different Raft groups, so one transaction cannot write to both",
				tables[0].QualifiedName(), t.QualifiedName()))
		}
	}
	return nil
}

// mayJoin checks that the caller may write to a partition in a transaction, and prepares a table
// of SQL for that.
func (s *Server) mayJoin(ctx context.Context, topics *ownTopics, t *topic, number int32) errcode.Code {
	switch {
	case !topics.mayProduce(t, 0):
		return errcode.TopicAuthorization
	case !t.has(number):
		return errcode.UnknownTopicOrPartition
	case !t.made():
		return s.stageRowsOf(ctx, topics, t)
	}
	return errcode.None
}
