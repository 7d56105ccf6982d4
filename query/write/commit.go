package write

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/workspace"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/policy"
)

// commitTimeout bounds the attempts to learn the outcome of a commit.
const commitTimeout = 30 * time.Second

var errOvertaken = workspace.ErrOvertaken

type followedKey struct{}

// WithFollowers returns the context for a request that later writes follow before the client has its reply.
// Its routines store their idempotency key even if they write nothing, because a repetition would see those
// writes.
func WithFollowers(ctx context.Context) context.Context {
	return context.WithValue(ctx, followedKey{}, true)
}

// NoteViewWrite records a write to a view, whose triggers may not reach any table. x may be nil.
func (x *Interactive) NoteViewWrite() {
	if x != nil {
		x.tx.writesView = true
	}
}

// Commit writes the changes and releases the locks. The deciding log entry is not canceled with
// ctx, because the locks must outlast it. Only the code Timeout leaves the outcome unknown.
func (x *Interactive) Commit(ctx context.Context, c *call.Call, once Once) (receipt materializer.WriteReceipt, err error) {
	defer x.Rollback(ctx)
	err = x.engine.Bus.Commit(&x.notifications, func() (err error) {
		receipt, err = x.commit(ctx, c, once)
		return err
	})
	return receipt, err
}

func (x *Interactive) commit(ctx context.Context, c *call.Call, once Once) (receipt materializer.WriteReceipt, _ error) {
	if err := x.reply.prepare(x.tx.changes); err != nil {
		return receipt, err
	}
	changes := x.tx.changes
	p, err := changes.Preview()
	unchanged := changes.IsEmpty() || !x.isLarge() && len(p.Changes()) == 0 && !x.reply.isDue()
	// A repetition of a write that has found no rows may find some, so its key must be remembered.
	remembers := once.MayBeRepeated() && (x.tx.target != 0 || x.tx.writesView || ctx.Value(followedKey{}) != nil)
	if err != nil || unchanged && !remembers && x.notifications.Size() == 0 && x.attached == nil {
		return receipt, err
	}
	if once.Key == "" && c.CatchUp != nil { // so that the Writer can settle an unknown outcome
		once.User, once.Key = c.Caller.Name, rand.Text()
		once.OnReplay = nil // no other request has this key
	}
	b := once.Batch(c)
	b.Table, b.Triggered = x.tx.target, true
	defines := x.Catalog().IsPrivate()
	b.Authorize = func(ctx context.Context) error { return x.authorize(ctx, defines) }
	write := x.writeEntry
	x.progress = c.Progress
	if b.Mutations, err = x.notifying(ctx, unchanged); err != nil {
		return receipt, err
	}
	switch {
	case unchanged:
		write = x.writeNotifications
	case x.reply != nil && x.reply.header != nil:
		write = x.commitBatch
	case x.isLarge():
		write = x.writeStaged
	}
	kept, err := x.keeping(once, unchanged)
	if err != nil {
		return receipt, err
	}
	b.Mutations = slices.Concat(b.Mutations, x.attached, kept)
	receipt, err = write(ctx, b)
	if once.Note(receipt); err == nil {
		x.engine.Statements.WithLabelValues("write").Inc()
	}
	return receipt, err
}

// keeping returns the mutations that store once.Result.
func (x *Interactive) keeping(once Once, unchanged bool) ([]mutation.Mutation, error) {
	switch {
	case once.Result == nil || x.isLarge() || !x.engine.Writer.Has(feature.Routines):
		return nil, nil
	case unchanged && x.tx.target != 0 && x.notifications.Size() == 0 && x.attached == nil: // the group of its key
		return once.Result.Mutations(x.Catalog(), x.engine.Log.GroupOf(log.Partition{Table: x.tx.target}))
	case unchanged:
		return once.Result.Mutations(x.Catalog(), 1)
	}
	return once.Result.Mutations(x.Catalog(), x.engine.Log.GroupOf(x.tx.changes.Partition()))
}

// writeEntry commits a transaction in memory as the batch b, whose mutations follow its own.
func (x *Interactive) writeEntry(ctx context.Context, b mutation.Batch) (receipt materializer.WriteReceipt, err error) {
	changes, last := x.tx.changes, x.reply.appendTo(x.tx.changes, b.Mutations)
	changes.Seal()
	err = x.decide(ctx, changes.Partition(), func(ctx context.Context, checks []mutation.Mutation) error {
		b.Mutations = slices.Concat(checks, changes.Batch.Mutations, last)
		changes.Batch.Mutations = b.Mutations[len(checks) : len(b.Mutations)-len(last)] // frees the other copy
		return x.engine.Materializer.PastFences(ctx, func(ctx context.Context) (err error) {
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
			defer cancel()
			receipt, err = x.engine.Writer.Write(lock.Exempt(ctx), &b)
			return err
		})
	})
	if err != nil {
		return receipt, x.explain(ctx, err, len(b.Mutations)-len(changes.Batch.Mutations)-len(last))
	}
	return receipt, nil
}

// writeStaged commits a transaction on disk.
func (x *Interactive) writeStaged(ctx context.Context, header mutation.Batch) (receipt materializer.WriteReceipt, err error) {
	in, checks := x.tx.changes.Partition(), 0
	tx, err := x.finish(ctx)
	if err == nil { // deadlock detection would not see a wait behind the fences
		err = x.Locks.Lock(ctx, append(fenceClaims(tx), x.Isolation.Claims(x.engine.Log.GroupOf(in))...)...)
	}
	if err == nil { // their fences would delay the decision
		err = x.engine.Materializer.AwaitLarge(ctx, tablesOf(x.tx.changes.Expected())...)
	}
	if err != nil {
		return receipt, rejection.Redact(x.Catalog(), x.tx.caller, &header, err)
	}
	tx.Header, tx.Rows, tx.Group = header, x.rows, x.engine.Log.GroupOf(in)
	if rows := x.engine.chunkRows(); rows < maxChunkRows {
		tx.ChunkRows = rows
	}
	tx.Progress = func(staged, _ int64) { x.progress.Report(phaseStaging, staged) }
	tx.Decide = func(ctx context.Context, try func(context.Context, []mutation.Mutation) error) error {
		tx.Progress = func(_, applied int64) { x.progress.Report(phaseApplying, applied) }
		return x.decide(ctx, in, func(ctx context.Context, preconditions []mutation.Mutation) error {
			checks = len(preconditions)
			return try(ctx, preconditions)
		})
	}
	receipt, err = x.engine.Writer.WriteLarge(lock.Exempt(ctx), tx)
	refusal, refused := errors.AsType[*rejection.Refusal](err)
	switch {
	case !refused || problem.Is(err, problem.IdempotencyMismatch):
		return receipt, err
	case refusal.Mutation < checks:
		return receipt, errOvertaken
	}
	return receipt, materializer.ErrDefinitionsChanged // the decision evaluates nothing else
}

func tablesOf(mutations []mutation.Mutation) (ids []log.TableID) {
	for i := range mutations {
		if id := mutations[i].Partition.Table; !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// authorize checks that the privileges and policies of the writes still apply.
func (x *Interactive) authorize(ctx context.Context, defines bool) error {
	err := x.tx.authorize(ctx)
	withdrawn := errors.Is(err, policy.ErrChanged) || problem.Is(err, problem.Unauthorized) || problem.Is(err, problem.Forbidden) ||
		x.triggers.IsOutdated(x.tx.state.Catalog())
	if !withdrawn && (err != nil || !x.isDemoted(&x.tx.caller, defines)) {
		return err
	}
	return problem.New(problem.Serialization, "privileges, policies or the definition of a table changed during the transaction; nothing was committed").
		WithHint("run the transaction again")
}

// preconditions returns the checks that protect the rows that are locked but not changed.
func (x *Interactive) preconditions(ctx context.Context) ([]mutation.Mutation, error) {
	checks, err := x.Locks.Checks(ctx, x.engine.Log.GroupOf(x.tx.changes.Partition()))
	return append(x.tx.changes.Expected(), checks...), err
}

// explain converts the error of a batch that began with some checks.
func (x *Interactive) explain(ctx context.Context, err error, checks int) error {
	if refusal, ok := errors.AsType[*rejection.Refusal](err); ok {
		if refusal.Mutation -= checks; refusal.Mutation < 0 || problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.KeyNotFound) {
			return errOvertaken
		}
		if all := x.tx.changes.Batch.Mutations; refusal.Mutation < len(all) && catalog.IsCatalogTable(all[refusal.Mutation].Partition.Table) {
			return materializer.ErrDefinitionsChanged
		}
		if _, lost := x.tx.changes.Lost(err); lost {
			return errOvertaken
		}
	}
	return x.tx.Blame(ctx, tooLarge(err))
}
