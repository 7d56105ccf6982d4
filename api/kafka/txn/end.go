package txn

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Versions of EndTxn that KIP-890 introduced.
const (
	endAbortable   = 4 // supports TRANSACTION_ABORTABLE
	endRaisesEpoch = 5 // each transaction has its own epoch, so a late request cannot end the next
)

// End serves an EndTxn request. It returns when the outcome is written to every table, partition
// and group. A retry gets the same response.
func (c *Coordinator) End(ctx context.Context, q *kmsg.EndTxnRequest) *kmsg.EndTxnResponse {
	r := kmsg.NewPtrEndTxnResponse()
	r.ProducerID, r.ProducerEpoch = -1, -1
	r.ErrorCode = c.withTransaction(ctx, q.TransactionalID, func(t *Transaction) error {
		err := c.decideEnd(ctx, t, q)
		if err == nil && t.ending() {
			err = c.Finish(ctx, t)
		}
		switch {
		case err != nil:
			return err
		case q.Commit && t.State == CompleteCommit, !q.Commit && t.State == CompleteAbort:
			r.ProducerID, r.ProducerEpoch = t.ProducerID, t.Epoch
			return nil
		case t.History.Failure != "":
			return errcode.New(abortableCode(q.Version, endAbortable), "")
		}
		return errcode.New(errcode.InvalidTransactionState, "")
	})
	return r
}

// decideEnd validates the sender of q and stores the requested outcome, unless one is already
// stored.
func (c *Coordinator) decideEnd(ctx context.Context, t *Transaction, q *kmsg.EndTxnRequest) error {
	sender, raises := Producer{q.ProducerID, q.ProducerEpoch}, q.Version >= endRaisesEpoch
	if raises && t.wasPrevious(sender) && t.State != Empty && (!q.Commit || !t.History.TimedOut) {
		return nil // a retry, or the abort of a transaction that the server has already aborted
	}
	if err := t.checkProducer(sender, fencedCode(q.Version, fencedSince)); err != nil {
		return err
	}
	switch {
	case t.State == Ongoing:
	case !raises:
		return nil
	case t.ending():
		return errcode.New(errcode.ConcurrentTransactions, "")
	case q.Commit:
		return errcode.New(errcode.InvalidTransactionState, "")
	default: // the producer cannot know whether a batch has arrived, so fence a delayed one
		c.begin(t)
	}
	if raises {
		t.raiseEpoch(&sender)
	}
	if q.Commit {
		return c.decide(ctx, t, PrepareCommit)
	}
	return c.decide(ctx, t, PrepareAbort)
}

// raiseEpoch fences the current epoch. The markers of the transaction carry the new epoch, so every
// partition rejects batches of the old one. previous is the producer that may request the new
// epoch, or nil if none may.
func (t *Transaction) raiseEpoch(previous *Producer) {
	t.Epoch++
	t.History.Previous = previous
}

// decide stores the outcome of an ongoing transaction.
func (c *Coordinator) decide(ctx context.Context, t *Transaction, state State) error {
	cat := c.o.Materializer.Catalog()
	// The fence of the decision must cover the records in other Raft groups.
	if groups := t.groups(cat) &^ log.CatalogGroup; state == PrepareCommit && groups != 0 {
		if err := c.reach(ctx, t, groups); err != nil {
			return err
		}
	}
	t.State = state
	if t.History.Number == 0 { // an older release began it and did not check its tables
		t.History.Number = 1
		if err := checkOneGroup(cat, t.tables(cat)); err != nil && state == PrepareCommit {
			return c.failCommit(ctx, t, err)
		}
	}
	return c.Store(ctx, t)
}

// failCommit stores that a transaction is aborted although its producer requested a commit.
func (c *Coordinator) failCommit(ctx context.Context, t *Transaction, reason error) error {
	t.State, t.History.Failure = PrepareAbort, reason.Error()
	if err := c.Store(ctx, t); err != nil {
		return err
	}
	c.o.Logger.Warn("kafka: a transaction is aborted because its rows cannot be written",
		"transactional_id", t.ID, "reason", t.History.Failure)
	return nil
}

// abortOrFinish ends the open transaction of a transactional ID, if any. It aborts an ongoing
// transaction and fences its epoch; see raiseEpoch for previous.
func (c *Coordinator) abortOrFinish(ctx context.Context, t *Transaction, previous *Producer) error {
	if t.State == Ongoing {
		t.raiseEpoch(previous)
		if err := c.decide(ctx, t, PrepareAbort); err != nil {
			return err
		}
	}
	if t.ending() {
		return c.Finish(ctx, t)
	}
	return nil
}

// Finish writes the outcome of t to each table, partition and group, and stores that t is complete.
// It is idempotent.
func (c *Coordinator) Finish(ctx context.Context, t *Transaction) error {
	if t.State == PrepareCommit {
		if err := c.CommitRows(ctx, t); err != nil {
			return err
		}
	}
	var pending error // a placed group that is unavailable must not block the consumers of the others
	for group, markers := range c.markers(t) {
		switch err := c.publishMarkers(ctx, t, group, markers); {
		case err != nil && !c.o.Node.Placed().Has(group):
			return err
		case err != nil:
			pending = err
		}
	}
	for _, group := range t.Writes.Groups {
		if code := c.EndOffsets(ctx, group, t); code != errcode.None {
			return errcode.New(code, "")
		}
	}
	if pending != nil {
		return pending
	}
	if t.State == PrepareCommit {
		t.State = CompleteCommit
	} else {
		t.State = CompleteAbort
	}
	t.Writes = Writes{}
	if t.Epoch > LastEpoch {
		c.replaceProducer(t)
	}
	return c.Store(ctx, t)
}

// replaceProducer assigns a new producer ID to a transactional ID.
func (c *Coordinator) replaceProducer(t *Transaction) {
	t.ProducerID, t.Epoch = c.o.IDs.Snowflake(clock.Micros(c.o.Clock)), 0
}

func (c *Coordinator) marker(p Producer, commit bool) []byte {
	return recordbatch.Marker(p.ID, p.Epoch, commit, c.o.Node.LeaderEpoch(), clock.Micros(c.o.Clock)/1000)
}

// markers returns the markers that end t in its partitions, by Raft group.
func (c *Coordinator) markers(t *Transaction) map[log.GroupID][]mutation.Mutation {
	all := make(map[log.GroupID][]mutation.Mutation)
	cat, origin := c.o.Materializer.Catalog(), mutation.Origin{Transaction: t.History.Number}
	for _, p := range t.Writes.Partitions {
		if table, rows := markedTopic(cat, p.Table); table != nil {
			group := groupOfTable(cat, table)
			marker := c.marker(t.Producer(), t.State == PrepareCommit && !rows)
			all[group] = append(all[group], kafkarecord.PublishMarker(table, p.Partition, marker).WithOrigin(origin))
		}
	}
	return all
}

// publishMarkers writes the markers of one Raft group until all are done, which takes several steps
// for a large transaction. Topics that are dropped in the meantime need no marker.
func (c *Coordinator) publishMarkers(ctx context.Context, t *Transaction, group log.GroupID, markers []mutation.Mutation) error {
	for len(markers) > 0 {
		receipt, err := c.writeFor(ctx, t, group, markers...)
		if problem.Is(err, problem.UnknownTable) {
			cat, before := c.o.Materializer.Catalog(), len(markers)
			markers = slices.DeleteFunc(markers, func(m mutation.Mutation) bool {
				return cat.TableByID(m.Partition.Table) == nil
			})
			if len(markers) < before { // otherwise this node has not applied the drop yet
				continue
			}
		}
		if err != nil {
			return err
		}
		var rest []mutation.Mutation
		for i, a := range receipt.Applied {
			if !a.Done {
				rest = append(rest, markers[i])
			}
		}
		markers = rest
	}
	return nil
}

// markedTopic returns the topic that receives the marker of a transaction that has written to a
// table: the table itself if it is a topic, otherwise its staging topic. It returns nil if that
// topic no longer exists. A dropped table needs the marker too, or else the producer's next transaction
// would commit the records after a restore.
func markedTopic(c *catalog.Catalog, id log.TableID) (topic *catalog.Table, rows bool) {
	t := storedTable(c, id)
	if t == nil || t.Topic != nil {
		return t, false
	}
	return c.Topics().StagingOf(t), true
}
