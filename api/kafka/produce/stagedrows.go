package produce

import (
	"context"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The rows that a transaction writes to a table wait in a hidden topic, in the producer's batches.
// The commit writes all of them atomically (stagedcommit.go). It then aborts the transaction in the
// hidden topic, whose records are no longer needed.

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
	case topics.Catalog.Topics().StagingOf(t.Table) != nil:
		return errcode.None
	}
	root := identity.NewContext(context.WithoutCancel(ctx), identity.Root)
	if err := s.createBeside(root, t.Table, t.Table.StagingTopic()); err != nil && !problem.Is(err, problem.DuplicateTable) {
		s.o.Logger.Error("kafka: transactions cannot write to a table", "table", t.Name, "error", err)
		return errcode.CoordinatorNotAvailable
	}
	return errcode.None
}

// stage keeps the batch until its transaction ends. It refuses the records that are invalid regardless of
// the other batches.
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
	if drafting.NeedsTriggers(s.o.Materializer.Catalog(), w.batch.Mutations) {
		return errcode.New(errcode.InvalidRecord, errTriggers.Message+"; "+errTriggers.Hint)
	}
	for i := range w.batch.Mutations {
		// The row of a Patch may be in an earlier batch of the transaction, so only the commit checks it.
		if m := &w.batch.Mutations[i]; m.Op == mutation.Patch {
			m.Where, m.Miss = expr.Literal{Value: datum.BoolOf(false)}, mutation.Skip
		}
	}
	if err := w.try(); err != nil {
		return err
	}
	staging := s.o.Materializer.Catalog().Topics().StagingOf(table)
	if staging == nil && s.o.Node.CatchUp(ctx) == errcode.None { // it may have been made at another node
		staging = s.o.Materializer.Catalog().Topics().StagingOf(table)
	}
	if staging == nil {
		return errcode.New(errcode.NotLeaderOrFollower, "")
	}
	recordbatch.Place(w.part.Records, w.memory.arrivals.Add(1), int32(stampOf(table)))
	if _, err := w.publish(ctx, staging); err != nil {
		return err
	}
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

// try previews the rows, and refuses the batch if some are invalid and the table has no dead letters. It
// ignores keys, which hold only for all rows of a transaction together.
func (w *rowWrite) try() error {
	if w.topic.Table.Options.DeadLetters {
		return nil
	}
	preview := w.s.o.Materializer.NewPreview(clock.Micros(w.s.o.Clock))
	preview.IgnoreKeys()
	for {
		err := preview.Add(&w.batch)
		switch {
		case err == nil && len(w.bad) > 0:
			return w.bad
		case err == nil || !w.removeRefused(err):
			return err
		}
	}
}

// checkNoTransaction refuses a plain batch of a producer that has staged rows for the partition.
func (w *rowWrite) checkNoTransaction(ctx context.Context) error {
	if w.header.ProducerID < 0 {
		return nil
	}
	staging := w.s.o.Materializer.Catalog().Topics().StagingOf(w.topic.Table)
	if staging == nil {
		return nil
	}
	held, err := w.s.staging.offsetsOf(ctx, staging.BatchPartition(w.part.Partition), w.header.ProducerID)
	if len(held) > 0 {
		return errcode.New(errcode.InvalidTransactionState, "the batch is not part of its producer's open transaction")
	}
	return err
}
