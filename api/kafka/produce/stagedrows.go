package produce

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// The rows that a transaction writes to a table wait in a hidden topic, in the producer's batches.
// At the commit the coordinator writes all of them in one log entry (txn/commitrows.go). It then aborts
// the transaction in the hidden topic, whose records are no longer needed.

// The most that one transaction can write to tables. A log entry has up to 16 MiB.
const (
	maxTransactionRows  = 100_000
	maxTransactionBytes = 15 << 20
)

// rowsSize is how much of a log entry some rows take.
type rowsSize struct{ rows, bytes int }

func sizeOf(mutations []mutation.Mutation) rowsSize {
	const framing = 8 // bytes of a mutation beside its key and row
	size := rowsSize{rows: len(mutations)}
	for i := range mutations {
		size.bytes += framing + mutations[i].Size()
	}
	return size
}

func (a rowsSize) plus(b rowsSize) rowsSize { return rowsSize{a.rows + b.rows, a.bytes + b.bytes} }

// check refuses more rows than a transaction can write.
func (a rowsSize) check() error {
	if a.rows <= maxTransactionRows && a.bytes <= maxTransactionBytes {
		return nil
	}
	return errcode.New(errcode.RecordListTooLarge, fmt.Sprintf(
		"a transaction can write up to %d rows and %d MiB to tables; commit more often",
		maxTransactionRows, maxTransactionBytes>>20))
}

// stageRowsOf ensures that a table has a staging topic. The commit checks no row policies and does
// not know the claims of the producer's token, so it rejects callers and defaults that depend on
// either.
func (s *Service) stageRowsOf(ctx context.Context, topics *topic.View, t *topic.Topic) errcode.Code {
	switch {
	case t.Changes || s.o.Definitions == nil:
		return errcode.PolicyViolation
	case !topics.Caller.Admin && !authorize.For(topics.Catalog, topics.Caller).ShowsAllRows(t.Table):
		return errcode.TopicAuthorization
	case topics.Caller.Login.Claims != "" && t.Table.Schema().DefaultsFromToken():
		return errcode.PolicyViolation
	case topics.Catalog.StagingOf(t.Table) != nil:
		return errcode.None
	}
	root := identity.NewContext(context.WithoutCancel(ctx), identity.Root)
	if err := s.o.Definitions.CreateTopic(root, t.Table.StagingTopic()); err != nil && !problem.Is(err, problem.DuplicateTable) {
		s.o.Logger.Error("kafka: transactions cannot write to a table", "table", t.Name, "error", err)
		return errcode.CoordinatorNotAvailable
	}
	return errcode.None
}

// stage keeps the batch until its transaction ends. It refuses what could not be committed now.
func (w *rowWrite) stage(ctx context.Context) error {
	s, table := w.s, w.topic.Table
	if code := s.stageRowsOf(ctx, s.o.Topics.For(ctx, identity.Produce), w.topic); code != errcode.None {
		return errcode.New(codeOfProducer(code), "the transaction cannot write to "+w.topic.Name)
	}
	t, err := w.transaction(ctx)
	if err != nil {
		return err
	}
	if err := w.draft(ctx); err != nil {
		return err
	}
	for i := range w.batch.Mutations {
		// The row of a Patch may be in an earlier batch of the transaction, so only the commit checks it.
		if m := &w.batch.Mutations[i]; m.Op == mutation.Patch {
			m.Where, m.Miss = expr.Literal{Value: datum.BoolOf(false)}, mutation.Skip
		}
	}
	if err := w.try(nil); err != nil {
		return err
	}
	size := sizeOf(w.batch.Mutations)
	if err := w.memory.stage(t, rowsSize{}).plus(size).check(); err != nil {
		return err
	}
	staging := s.o.Materializer.Catalog().StagingOf(table)
	if staging == nil && s.o.Node.CatchUp(ctx) == errcode.None { // it may have been made at another node
		staging = s.o.Materializer.Catalog().StagingOf(table)
	}
	if staging == nil {
		return errcode.New(errcode.NotLeaderOrFollower, "")
	}
	recordbatch.Place(w.part.Records, w.memory.arrivals.Add(1), 0)
	if _, err := w.publish(ctx, staging); err != nil {
		return err
	}
	w.memory.stage(t, size)
	return s.transactions.ConfirmStaged(ctx, t, transactionPartition(w.topic, w.part.Partition), staging)
}

// codeOfProducer replaces the code that sends a client to another coordinator, which is an error
// that a producer does not retry.
func codeOfProducer(code errcode.Code) errcode.Code {
	if code == errcode.CoordinatorNotAvailable {
		return errcode.NotLeaderOrFollower
	}
	return code
}

// try previews the rows after those of earlier, which may be nil, and sets the bad ones aside. It
// refuses the batch if there are any and the table has no dead letters.
func (w *rowWrite) try(earlier *materializer.Preview) (err error) {
	if earlier == nil {
		if earlier, err = w.s.newPreview(); err != nil {
			return err
		}
	}
	for len(w.batch.Mutations) > 0 {
		if err = earlier.Add(&w.batch); err == nil {
			break
		}
		if r, ok := errors.AsType[*rejection.Refusal](err); ok {
			r.Mutation -= len(earlier.Applied)
		}
		if !w.removeRefused(err) {
			return err
		}
	}
	if len(w.bad) > 0 && !w.topic.Table.Options.DeadLetters {
		return w.bad
	}
	return nil
}

// newPreview ignores keys, which only hold for all rows of a transaction together.
func (s *Service) newPreview() (*materializer.Preview, error) {
	p, err := s.o.Materializer.Preview(new(mutation.Batch), clock.Micros(s.o.Clock))
	if err == nil {
		p.IgnoreKeys()
	}
	return p, err
}

// checkNoTransaction refuses a plain batch of a producer that has staged rows for the partition.
func (w *rowWrite) checkNoTransaction() error {
	state := w.s.o.Materializer
	if w.header.ProducerID < 0 {
		return nil
	}
	staging := state.Catalog().StagingOf(w.topic.Table)
	if staging == nil {
		return nil
	}
	open := false
	err := state.OpenTransactions(staging.BatchPartition(w.part.Partition), func(p kafkastate.Producer) {
		open = open || p.ID == w.header.ProducerID
	})
	if open {
		return errcode.New(errcode.InvalidTransactionState, "the batch is not part of its producer's open transaction")
	}
	return err
}
