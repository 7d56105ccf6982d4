package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// The rows that a transaction writes to a table wait in a topic that nobody sees, in the batches of
// the producer. When the transaction commits, the coordinator writes them to the table, each batch in
// one step and with an idempotency key: if it is cut off, it or another node begins again. Then the
// transaction is aborted in that topic, whose records are needed no more.

// stageRowsOf makes sure that a table has such a topic. The rows are written later, without asking
// row policies, so who is subject to some cannot write them in a transaction. The claims of the
// producer's token are not known then either, so no default may depend on them.
func (s *Server) stageRowsOf(ctx context.Context, topics *ownTopics, t *topic) errorCode {
	switch {
	case t.changes || s.o.Definitions == nil:
		return errPolicyViolation
	case !topics.caller.Admin && !topics.catalog.ShowsAllRows(topics.caller, t.table):
		return errTopicAuthorization
	case topics.caller.Login.Claims != "" && t.table.Schema().DefaultsFromToken():
		return errPolicyViolation
	case topics.catalog.StagingOf(t.table) != nil:
		return errNone
	}
	root := identity.NewContext(context.WithoutCancel(ctx), identity.Root)
	if err := s.o.Definitions.CreateTopic(root, t.table.StagingTopic()); err != nil && !problem.Is(err, problem.DuplicateTable) {
		s.o.Logger.Error("kafka: transactions cannot write to a table", "table", t.name, "error", err)
		return errCoordinatorNotAvailable
	}
	return errNone
}

// stage keeps the batch until its transaction ends. What is wrong with its records is told now.
func (w *rowWrite) stage(ctx context.Context) error {
	s, t := w.server, w.topic.table
	if _, err := s.inTransaction(ctx, w.produced, &w.header); err != nil {
		return err
	}
	if err := w.draft(ctx); err != nil {
		return err
	}
	for len(w.batch.Mutations) > 0 {
		_, err := s.o.Materializer.Preview(&w.batch, clock.Micros(s.o.Clock))
		if err == nil {
			break
		}
		if !w.blames(err) {
			return err
		}
	}
	if len(w.bad) > 0 && !t.Options.DeadLetters {
		return w.bad
	}
	staging := s.o.Materializer.Catalog().StagingOf(t)
	if staging == nil && s.catchUp(ctx) == errNone { // it may have been made at another node
		staging = s.o.Materializer.Catalog().StagingOf(t)
	}
	if staging == nil {
		return refuse(errInvalidTransactionState, "the table is not part of the transaction")
	}
	b := &materializer.Batch{Mutations: []materializer.Mutation{staging.PublishBatch(w.part.Partition, w.part.Records)}}
	_, err := w.ahead(&w.header, b, func() (materializer.WriteReceipt, error) { return w.publish(ctx, &w.header, b) })
	return err
}

// markedTopic returns the topic in which a transaction ends that has written to a table: that of the
// table itself, or the one in which its rows wait. It is nil if there is none any more.
func markedTopic(c *materializer.Catalog, id log.TableID) (topic *materializer.Table, rows bool) {
	t := c.TableByID(id)
	if t == nil || t.Topic != nil {
		return t, false
	}
	return c.StagingOf(t), true
}

// commitRows writes the rows of a transaction that commits to their tables.
func (s *Server) commitRows(ctx context.Context, t *transaction) error {
	if t.state != committing {
		return nil
	}
	caughtUp := false
	for _, p := range t.writes.Partitions {
		to, ok := s.currentTopics().tables.Get(p.Table)
		if !ok || to.made() {
			continue
		}
		if !caughtUp { // its batches may have come through other nodes
			if code := s.catchUp(ctx); code != errNone {
				return refuse(errCoordinatorNotAvailable, "")
			}
			caughtUp = true
		}
		if err := s.commitPartition(ctx, t, to, p.Partition); err != nil {
			return fmt.Errorf("write the rows of a transaction to %s: %w", p.Topic, err)
		}
	}
	return nil
}

func (s *Server) commitPartition(ctx context.Context, t *transaction, to *topic, partition int32) error {
	staging := s.o.Materializer.Catalog().StagingOf(to.table)
	if staging == nil {
		return nil
	}
	var held []log.BatchAt
	at := staging.BatchPartition(partition)
	if err := s.o.Materializer.Held(at, t.producer, func(b log.BatchAt) { held = append(held, b) }); err != nil {
		return err
	}
	// If another node has ended the transaction meanwhile, these may be of the next one.
	if now, err := s.transaction(t.id); err != nil || now.version != t.version {
		return errors.Join(err, problem.New(problem.VersionConflict, "the transaction has ended"))
	}
	ctx = identity.NewContext(ctx, identity.Caller{Name: t.user, Admin: true, AllRows: true})
	for _, b := range held {
		found, err := s.o.Log.Read(at, b.Offset, 1)
		if err != nil {
			return err
		}
		if len(found) == 0 || found[0].Offset != b.Offset {
			return fmt.Errorf("the batch at offset %d of topic %s is missing", b.Offset, staging.Name)
		}
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = partition, found[0].Data
		w := &rowWrite{produced: &produced{server: s, topic: to, part: &part}, decided: true}
		if w.header, err = recordbatch.ReadHeader(part.Records); err != nil {
			return err
		}
		w.batch.IdempotencyKey = fmt.Sprintf("kafka/rows/%d/%d/%d", staging.ID, partition, b.Offset)
		if _, err := w.write(ctx); err != nil {
			return err
		}
	}
	return nil
}
