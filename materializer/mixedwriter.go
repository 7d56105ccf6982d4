package materializer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// CanMigrate reports whether the rows of t can be written or validated together with a change of definitions.
func (w *Writer) CanMigrate(t *catalog.Table) bool {
	return w.Has(feature.Conversions) || w.catalog().GroupOf(log.Partition{Table: t.ID}) == 1
}

// mixedCommit is the commit of one mixed batch; see migration/DESIGN.md.
type mixedCommit struct {
	*Writer
	batch *mutation.Batch
	group log.GroupID
	parts *migration.Parts

	// writeOwn writes the part for the group.
	writeOwn func(context.Context, log.GroupID, *mutation.Batch) (WriteReceipt, error)
	// staged has the command that decides a large transaction with the rows of temporary tables, or is nil.
	staged []mutation.Mutation
}

// mixed returns the commit of b, or nil if b is not mixed.
func (w *Writer) mixed(b *mutation.Batch) (*mixedCommit, error) {
	if !w.hasGroups() || !w.Has(feature.Conversions) || !migration.IsMixed(w.catalog(), b.Mutations) {
		return nil, nil
	}
	anchor, err := w.locking.Anchor(nil, b.Mutations)
	if err != nil {
		return nil, err
	}
	c := w.catalog()
	group := c.GroupOf(*anchor)
	if group == 1 {
		return nil, nil
	}
	return &mixedCommit{Writer: w, batch: b, group: group, parts: migration.Divide(c, group, b.Mutations), writeOwn: w.writeTo}, nil
}

// write is Writer.Write.
func (c *mixedCommit) write(ctx context.Context) (none WriteReceipt, _ error) {
	own := *c.batch
	own.Mutations = c.parts.Own
	if _, err := c.admit(ctx, &own); err != nil {
		return none, err
	}
	if err := verifyAssumption(ctx, c.batch); err != nil {
		return none, err
	}
	pass, err := c.awaitLocks(ctx, c.batch)
	if err != nil {
		return none, err
	}
	defer pass.Done(ctx)
	if err := c.copyTo(ctx, c.group, own.Propose.FreesSpace); err != nil { // new definitions can refer to any table
		return none, err
	}
	return c.betweenFences(ctx, c.group, own.Mutations, c.run)
}

// betweenFences calls write, with the access fences that some mutations of a group need.
func (w *Writer) betweenFences(ctx context.Context, group log.GroupID, ms []mutation.Mutation, write func(context.Context) (WriteReceipt, error)) (WriteReceipt, error) {
	fences := w.fencingOf(&mutation.Batch{Mutations: ms})
	if err := w.fenceBefore(ctx, group, fences); err != nil {
		return WriteReceipt{}, err
	}
	out, err := write(ctx)
	if err != nil {
		return out, err
	}
	return out, w.fenceAfter(ctx, group, fences, out.Position)
}

// run writes both parts. The caller has the locks.
func (c *mixedCommit) run(ctx context.Context) (none WriteReceipt, _ error) {
	first := mutation.Batch{Mutations: c.parts.First, Triggered: c.batch.Triggered}
	if c.batch.Authorize != nil { // the part for the group repeats the other checks
		if c.skipsTriggers(&first) {
			return none, ErrTriggers
		}
		if err := c.checkOwners(ctx, first.Mutations); err != nil {
			return none, c.parts.RenumberFirst(err)
		}
	}
	commit := c.migrate
	if c.parts.IsTemporary(c.catalog()) {
		commit = c.writeInTurn
	}
	out, err := c.betweenFences(lock.Exempt(ctx), 1, first.Mutations, commit)
	if _, refused := errors.AsType[*rejection.Refusal](err); refused { // perhaps because of an earlier request
		if earlier, _ := c.Replay(ctx, c.batch, clock.Micros(c.locking.clock)); earlier.Replayed {
			return earlier, nil
		}
	}
	return out, err
}

// rehearse fails if the first group would now refuse its part.
func (c *mixedCommit) rehearse() (*Preview, error) {
	p := c.locking.NewPreview(clock.Micros(c.locking.clock))
	p.Commits = true
	return p, c.parts.RenumberFirst(p.Add(&mutation.Batch{Mutations: c.parts.First}))
}

// copyRehearsed gives the part for the group the definitions that its tables will have. The catalog is frozen.
func (c *mixedCommit) copyRehearsed() error {
	before := c.locking.groupState.Catalog()
	end, err := c.locking.End(log.Partition{Table: catalog.SystemTables})
	if err != nil {
		return err
	}
	p, err := c.rehearse()
	if err != nil {
		return err
	}
	return c.parts.CopyDefinitions(before, end, func(i int) *row.Change {
		if !p.Applied[i].Done {
			return nil
		}
		return p.Change(i)
	})
}

// writeInTurn commits the part for the group, and then that with the temporary objects.
func (c *mixedCommit) writeInTurn(ctx context.Context) (none WriteReceipt, _ error) {
	if _, err := c.rehearse(); err != nil {
		return none, err
	}
	own := *c.batch
	own.Mutations = c.parts.Own
	out, err := c.writeOwn(ctx, c.group, &own)
	if err != nil {
		return none, err
	}
	last, err := c.writeSettled(ctx, 1, &mutation.Batch{
		IdempotencyKey: "temporary " + cmp.Or(own.IdempotencyKey, rand.Text()), Fingerprint: own.Fingerprint,
		Caller: own.Caller, Mutations: slices.Concat(c.staged, c.parts.Changes()),
	})
	if err != nil {
		return none, errTemporaryLost(err)
	}
	return c.receipt(out, 0, last), nil
}

// receipt joins those of both parts. verdict is the number of mutations that were added to own.
func (c *mixedCommit) receipt(own WriteReceipt, verdict int, first WriteReceipt) WriteReceipt {
	own.Position, own.Applied = own.Position.Max(first.Position), c.parts.Outcomes(own.Applied, verdict, first.Applied)
	return own
}

// The errors that follow a decision have no causes, which callers would take for refusals.

func errTemporaryLost(err error) error {
	return problem.New(problem.Timeout, "the transaction is committed, but its changes of temporary tables may be missing: %v", err).
		WithReason(problem.Incomplete).WithHint("do not run it again; create the temporary tables again")
}

func errUnfinished(err error) error {
	return problem.New(problem.Timeout, "the transaction is committed, but its definitions are not visible yet: %v", err).
		WithReason(problem.Incomplete).WithHint("do not run it again; the server completes it as soon as it can write")
}

var errInterrupted = problem.New(problem.Serialization, "the commit was interrupted for too long; nothing was committed").
	WithHint("run the transaction again")

// migrate commits both parts atomically.
func (c *mixedCommit) migrate(ctx context.Context) (none WriteReceipt, _ error) {
	if err := c.awaitThaw(ctx); err != nil {
		return none, err
	}
	if err := awaitWhole(ctx, c.locking.migrations, c.progress); err != nil { // so that the last verdict is known
		return none, err
	}
	r := &migration.Record{
		ID: rand.Text(), Group: c.group, Node: c.host.Node(), Previous: c.locking.migrations.Verdict(c.group),
		Changes: mutation.EncodeBatch(&mutation.Batch{Caller: c.batch.Caller, Mutations: c.parts.Durable()}),
	}
	defer c.locking.migrations.Drive(r.ID)()
	verdict, err := c.freeze(ctx, r)
	if err != nil {
		return none, err
	}
	out, err := c.decide(ctx, r, verdict)
	decided := out.Position.Part(c.group)
	if err != nil || out.Replayed {
		var committed bool
		if decided, committed, err = c.resolve(ctx, r, err); !committed {
			return c.receipt(out, len(verdict), none), err
		}
	}
	out.Replayed = out.Replayed && c.batch.IdempotencyKey != ""
	last, errFinish := c.finish(ctx, r, decided)
	return c.receipt(out, len(verdict), last), cmp.Or(errFinish, err)
}

// freeze stores r, and checks the part for the first group against the catalog, which then cannot change.
// It returns the mutations that commit r.
func (c *mixedCommit) freeze(ctx context.Context, r *migration.Record) ([]mutation.Mutation, error) {
	m, err := r.Prepare(c.catalog())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, large.Patience)
	defer cancel()
	prepared, err := c.writeTo(ctx, 1, &mutation.Batch{
		IdempotencyKey: "prepare " + r.ID, Caller: c.batch.Caller, Mutations: append(c.parts.Checks(), m),
		Propose: log.ProposeOptions{FreesSpace: c.batch.Propose.FreesSpace},
	})
	if problem.Is(err, problem.Timeout) { // a record that appears later is abandoned
		return nil, errInterrupted
	}
	if err != nil {
		return nil, c.parts.RenumberFirst(err)
	}
	verdict, err := r.Commit(c.catalog(), prepared.Position.Part(1))
	if err = cmp.Or(err, c.copyRehearsed()); err != nil {
		_ = c.settler().remove(ctx, r, log.Part{}) // the watcher tries again
		return nil, err
	}
	return verdict, nil
}

// decide writes the part for the group with the verdict.
func (c *mixedCommit) decide(ctx context.Context, r *migration.Record, verdict []mutation.Mutation) (WriteReceipt, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), large.Patience)
	defer cancel()
	b := *c.batch
	b.IdempotencyKey, b.Mutations = cmp.Or(b.IdempotencyKey, "decide "+r.ID), c.parts.Decision(verdict)
	out, err := c.writeOwn(ctx, c.group, &b)
	if c.parts.RenumberDecision(err, len(verdict)) {
		err = errInterrupted
	}
	return out, err
}

// resolve follows a decision that has failed with an error, or has repeated an idempotency key. Unless r is
// committed, it releases the catalog. It returns the error for the client.
func (c *mixedCommit) resolve(ctx context.Context, r *migration.Record, failed error) (decided log.Part, committed bool, _ error) {
	decided, committed, err := c.settler().abort(ctx, r)
	switch {
	case err != nil && failed == nil:
		return decided, false, errUnfinished(err)
	case err != nil:
		return decided, false, failed
	case committed && failed != nil:
		return decided, true, problem.New(problem.Timeout, "the transaction is committed, but its result was lost: %v", failed).
			WithReason(problem.Incomplete).WithHint("do not run it again")
	case committed:
		return decided, true, nil
	}
	// The verdict may already be that of a later migration, so an unknown outcome stays unknown.
	_ = c.settler().remove(ctx, r, decided) // the watcher tries again
	return decided, false, failed
}

// finish writes the part for the first group, and releases the catalog.
func (c *mixedCommit) finish(ctx context.Context, r *migration.Record, decided log.Part) (none WriteReceipt, _ error) {
	remove, err := r.Remove(c.catalog(), decided)
	if err != nil {
		return none, errUnfinished(err)
	}
	changes := c.parts.Changes()
	out, err := c.writeSettled(ctx, 1, &mutation.Batch{
		IdempotencyKey: "finish " + r.ID, Caller: c.batch.Caller, Mutations: slices.Concat(c.staged, remove, changes),
	})
	if err == nil {
		return out, nil
	}
	if err := c.settler().finish(ctx, r, decided); err != nil {
		return none, errUnfinished(err)
	}
	if c.staged != nil || c.parts.HasTemporaryRows() {
		return none, errTemporaryLost(err)
	}
	return WriteReceipt{Position: log.PositionOf(c.locking.Position().Part(1))}, nil
}

// awaitThaw waits for the migration that has frozen the catalog.
func (w *Writer) awaitThaw(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, large.Patience,
		problem.New(problem.Overloaded, "the catalog cannot change while a migration waits for its Raft group").NothingWritten().
			WithHint(`retry; "kalam cluster status" shows whether each group has a leader`))
	defer cancel()
	return w.locking.migrations.AwaitEnd(ctx)
}

// awaitWhole waits while this node has applied only one half of a migration. It fails with problem.Overloaded
// if that takes too long.
func awaitWhole(ctx context.Context, b *migration.Board, l Progress) error {
	if b.IsWhole(l) {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, accessTimeout,
		problem.New(problem.Overloaded, "this node has applied only a part of a migration, because one of its Raft groups is behind the others").
			NothingWritten().WithHint("retry, or ask another node"))
	defer cancel()
	if err := b.AwaitWhole(ctx, l); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// decideMixed is decide for a large transaction whose decision may be mixed. temporary has its rows of
// temporary tables, or is nil. They are a large transaction of the first group, whose decision comes last.
func (w *Writer) decideMixed(ctx context.Context, group log.GroupID, b *mutation.Batch, temporary *large.Transaction) (out WriteReceipt, _ error) {
	c, err := w.mixed(b)
	switch {
	case err != nil:
		return out, err
	case c == nil && temporary == nil:
		return w.decide(ctx, group, b)
	case c == nil:
		c = &mixedCommit{Writer: w, batch: b, group: group, parts: migration.Divide(w.catalog(), group, b.Mutations)}
	}
	c.writeOwn = w.decide
	if temporary == nil {
		return c.run(ctx)
	}
	errStaged := w.committer().Commit(ctx, 1, temporary, func(ctx context.Context, staged []mutation.Mutation) error {
		c.staged = staged
		if out, err = c.run(ctx); err != nil {
			return errInterrupted // Commit would renumber a refusal
		}
		return nil
	})
	return out, cmp.Or(err, errStaged)
}
