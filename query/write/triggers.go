package write

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write/privilege"
	"kalamlog.dev/kalam/query/write/returning"
	"kalamlog.dev/kalam/query/write/trigger"
)

// firing passes the rows of a statement to package trigger, and is its trigger.Transaction.
type firing struct {
	*statement
	table *catalog.Table
	run   *trigger.Statement // nil outside an interactive transaction

	before  Savepoint
	reads   bool // see policy.Kind
	bounds  *policy.Frozen
	replies bool // its rows are those of the transaction's reply
	waits   bool // run continues at the end of a larger statement
}

// arm sets s.fires if triggers concern a write of t. It must precede all effects.
func (s *statement) arm(t *catalog.Table, events triggerdef.Events, sets []parse.Set) error {
	c, x := s.planned, s.Interactive()
	if s.Backfill || !mayFire(s.Call, c) {
		return nil
	}
	events, assigned := withAssignments(t, events, sets)
	concerned := isConcerned(s.Call, c, t, events) || x != nil && events != triggerdef.Insert && x.triggers.Watches(c, t.ID)
	switch {
	case !concerned:
	case x == nil:
		s.fires = &firing{statement: s, table: t}
		return ErrNeedsTransaction.Because(errTriggers)
	default:
		s.fires, s.Steps = s.newFiring(t, events, assigned), false
	}
	return nil
}

// eventsOf returns the operations of an INSERT or a MERGE.
func eventsOf(st parse.Statement) (events triggerdef.Events) {
	needs := privilege.Needs(st)
	for i, a := range [...]identity.Access{identity.Insert, identity.Delete, identity.Update} {
		if needs&a != 0 {
			events |= triggerdef.Insert << i
		}
	}
	return events
}

// setsOf returns the columns that a MERGE can update.
func setsOf(st parse.Merge) (sets []parse.Set) {
	for _, a := range st.Actions {
		for i := 0; a.Do == parse.MergeUpdate && i < len(a.Sets); i++ {
			sets = append(sets, parse.Set{Column: a.Sets[i].Column})
		}
	}
	return sets
}

func (s *statement) newFiring(t *catalog.Table, events triggerdef.Events, assigned []int) *firing {
	f := &firing{statement: s, table: t}
	f.run = s.Interactive().triggers.Start(trigger.Write{
		Call: s.Call, Transaction: f, Materializer: s.Materializer, Policies: s.policies(), Table: t, Events: events, Assigned: assigned,
	})
	return f
}

// hasBegun reports whether triggers may have fired. f may be nil.
func (f *firing) hasBegun() bool { return f != nil && f.run != nil && f.run.HasBegun() }

// conclude follows a statement that has ended with err. If an earlier request has committed it, conclude
// sends its result again. If the engine may repeat it, conclude undoes its effects.
func (s *statement) conclude(ctx context.Context, items []parse.SelectItem, err error) error {
	switch f := s.fires; {
	case f == nil || err == nil:
	case s.Transaction == nil && s.Once.MayBeRepeated():
		return f.replay(ctx, items, err)
	case f.hasBegun() && (errors.Is(err, restart.ErrCatalogChanged) || materializer.MayBeBehind(err)):
		f.before.locks = s.Interactive().Locks.Mark()
		return cmp.Or(s.Interactive().RollbackTo(ctx, f.before), err)
	}
	return err
}

func (f *firing) replay(ctx context.Context, items []parse.SelectItem, otherwise error) error {
	if err := f.CatchUp.Wait(ctx); err != nil {
		return err
	}
	b := f.batch()
	receipt, err := f.Writer.Replay(ctx, &b.Batch, f.Now)
	if !receipt.Replayed || err != nil {
		return cmp.Or(err, otherwise)
	}
	w := &writing{statement: f.statement, table: f.table}
	if w.returning, err = returning.Compile(f.Statement, f.table, items, nil); err != nil {
		return err
	}
	return w.repeatAnswer(ctx, b, receipt)
}

// begin locks the table, and fires the BEFORE STATEMENT triggers.
func (f *firing) begin(ctx context.Context) error {
	if f.hasBegun() {
		return nil
	}
	if err := cmp.Or(f.Writer.Require(ctx, feature.Routines, "session_replication_role"), f.Lock(ctx, f.table)); err != nil {
		return err
	}
	x := f.Interactive()
	x.permit(f.permit)
	x.triggers.Assume(f.Materializer.Catalog(), triggerdef.Write{Table: f.table.ID, Events: f.run.Events})
	f.before, f.replies = x.Savepoint(), x.reply != nil && f.Local.TriggerDepth == 0
	return f.run.Begin(ctx)
}

// write is propose for a statement with triggers.
func (f *firing) write(ctx context.Context, b *proposal, ret *returning.Clause) error {
	defer f.discard()
	if err := cmp.Or(ret.CheckUncommitted(), f.lockFound(ctx, b, ret)); err != nil {
		return err
	}
	f.reads = f.reads || ret != nil
	f.bounds = f.policies().Freeze(ctx, f.Caller, f.table, policy.Kind{Reads: f.reads}, f.Now)
	if err := f.begin(ctx); err != nil {
		return err
	}
	held := f.Disk.NewResults()
	defer held.Close()
	w, rows := f.answerTo(ctx, held, ret), f.rowsOf(b, ret)
	err := rows(func(r *trigger.Row) error {
		if b.searched {
			r.Version, r.Miss = mutation.AnyVersion, mutation.Refuse
		}
		return f.run.Add(ctx, r)
	})
	if f.discard(); err == nil {
		err = f.finish(ctx)
	}
	if err == nil {
		err = w.end(ctx)
	}
	if err != nil {
		return err
	}
	return held.Send(f.out, f.Log.Position())
}

// answerTo makes the rows of the statement go to a sink.
func (f *firing) answerTo(ctx context.Context, out result.Sink, ret *returning.Clause) *writing {
	x, w := f.Interactive(), &writing{statement: new(*f.statement), table: f.table, returning: ret, sum: result.Summary{Batches: 1}}
	w.out = out
	if f.replies {
		x.reply.table, x.reply.places = f.table.ID, nil
	}
	f.run.Changed = func(r *trigger.Row, place int, c *row.Change) error {
		if f.replies {
			x.rows = w.sum.RowCount + 1
		}
		if f.replies && !x.isLarge() {
			x.reply.places = append(x.reply.places, place)
		}
		if x.isLarge() {
			f.Progress.Report(phaseChecking, w.sum.RowCount)
		}
		if r.Others != nil {
			ret.Others = [][]datum.Value{r.Others}
		}
		return uncommitted(w.changed(ctx, *c, 0))
	}
	return w
}

// finish follows the last row.
func (f *firing) finish(ctx context.Context) error {
	if err := f.run.End(ctx); err != nil {
		return err
	}
	f.waits = f.Whole.Waits()
	return f.Whole.After(func() error {
		defer f.run.Close()
		return f.run.Finish(ctx)
	})
}

// rowsOf returns an iteration of the rows that were set aside, or else of those of b.
func (f *firing) rowsOf(b *proposal, ret *returning.Clause) func(func(*trigger.Row) error) error {
	rows := make([]*trigger.Row, len(b.Mutations))
	for i := range rows {
		rows[i] = &trigger.Row{Mutation: b.Mutations[i]}
		if b.lines != nil {
			rows[i].Tag = int(b.lines[i])
		}
		if ret != nil && ret.Others != nil {
			rows[i].Others = ret.Others[i]
		}
	}
	if b.found && !b.numbered { // across partitions, which is usually the order of their insertion
		slices.SortStableFunc(rows, func(a, b *trigger.Row) int { return bytes.Compare(a.Key, b.Key) })
	}
	return func(visit func(*trigger.Row) error) (err error) {
		if f.aside != nil {
			return f.aside.each(func(r *spooled) error {
				return visit(&trigger.Row{Mutation: r.Mutation, Tag: int(r.line), Others: r.others})
			})
		}
		for i := 0; err == nil && i < len(rows); i++ {
			err = visit(rows[i])
		}
		return err
	}
}

// lockFound locks the rows that a query has found, and checks that they are unchanged. The statement
// can still be repeated then.
func (f *firing) lockFound(ctx context.Context, b *proposal, ret *returning.Clause) (err error) {
	switch x := f.Interactive(); {
	case f.aside != nil || !x.isLarge() && x.outgrows(x.checkFits(len(b.Mutations), sizeOf(b.Mutations))):
		err = cmp.Or(f.setAside(b, ret), f.escalate(ctx, f.table))
		if b.Mutations = nil; err == nil && b.searched {
			f.ownMark()
			err = f.lockAside(ctx, f.table)
		}
	case b.searched:
		err = f.Lock(ctx, f.table, slices.DeleteFunc(slices.Clone(b.Mutations), func(m mutation.Mutation) bool { return m.Op == mutation.Insert })...)
	}
	if err != nil || !b.searched && (f.Isolation == nil || f.blind || f.inserts) {
		return err
	}
	return f.Materializer.RetryAfterCommit(ctx, func() error { return f.checkUnchanged(ctx, b, ret) })
}

func (f *firing) checkUnchanged(ctx context.Context, b *proposal, ret *returning.Clause) error {
	return f.rowsOf(b, ret)(func(r *trigger.Row) error {
		if r.Op == mutation.Insert || f.Changes().Changed(r.Address()) {
			return ctx.Err()
		}
		if f.Isolation != nil {
			return f.Isolation.CheckRow(f.table, r.Address())
		}
		if version, err := f.Materializer.VersionAt(r.Address()); err != nil || version == r.Version {
			return cmp.Or(err, ctx.Err())
		}
		return problem.New(problem.VersionConflict, "a row of %s was changed concurrently", f.table.QualifiedName())
	})
}

// Lock implements trigger.Transaction.
func (f *firing) Lock(ctx context.Context, t *catalog.Table, rows ...mutation.Mutation) (err error) {
	x, claims := f.Interactive(), []lock.Claim{lock.OnTable(t.ID, lock.KeyShare)}
	for i := range rows {
		claim, _ := materializer.RowClaim(t, rows[i].Op, rows[i].Address())
		claims = append(claims, claim)
	}
	before := x.Catalog()
	if x.isLarge() {
		if err = x.spill(ctx, t.ID); err == nil {
			err = x.Locks.LockMutations(ctx, t, rows)
		}
	} else {
		err = x.Locks.Lock(ctx, claims...)
	}
	if err == nil { // some backends cannot read rows during a large commit
		err = f.Materializer.Readiness().AwaitCommit(ctx, t.ID)
	}
	if err == nil && (f.permit.Outdated() || x.Catalog().Outdates(before, t)) {
		return restart.ErrCatalogChanged
	}
	return err
}

// Evaluate implements trigger.Transaction.
func (f *firing) Evaluate(ctx context.Context, c trigger.Chunk) error {
	x, b := f.Interactive(), f.batch()
	b.Mutations, b.probes, b.bounds, b.unguarded = c.Mutations, f.reads, f.bounds, c.Cascade
	if err := checkReadersStarted(x.Catalog(), c.Table, b); err != nil {
		return err
	}
	if c.End != nil {
		c.End.Modes = x.modes
		b.Mutations = append(b.Mutations, c.End.Mutation(c.Table.ID))
	}
	from, t := len(x.tx.changes.Batch.Mutations), cmp.Or(x.Catalog().TableByID(c.Table.ID), c.Table)
	fits, err := x.inMemory(ctx, len(b.Mutations), sizeOf(b.Mutations), func() error { return x.lockAndEvaluate(ctx, f.statement, t, b, nil, false) })
	if err != nil {
		return err
	}
	if !fits {
		return f.evaluateOnDisk(ctx, c, b)
	}
	p, err := x.tx.changes.Preview()
	for i := 0; err == nil && i < len(c.Mutations); i++ {
		if p.Applied[from+i].Done {
			c.Changed(i, from+i, p.Change(from+i))
		}
	}
	return err
}

func (f *firing) evaluateOnDisk(ctx context.Context, c trigger.Chunk, b *proposal) error {
	x := f.Interactive()
	if err := x.spill(ctx, c.Table.ID); err != nil {
		return err
	}
	changes := make([]*row.Change, len(b.Mutations))
	b.chunk = &chunk{last: true, changed: func(i int, change *row.Change) error {
		changes[i] = new(*change)
		return nil
	}}
	err := x.underLocks(ctx, c.Table, func() error {
		clear(changes)
		return x.evaluate(ctx, f.statement, *b, false, false)
	})
	if err != nil {
		return rejection.Redact(x.Catalog(), f.Caller, &b.Batch, f.policies().Hide(ctx, f.Caller, &b.Batch, err))
	}
	for i, change := range changes {
		if change != nil {
			c.Changed(i, 0, change)
		}
	}
	return x.account.Reserve(x.memory())
}

// conflictClause returns ON CONFLICT for a table with triggers, or nil.
func (in *inserter) conflictClause() *trigger.Conflict {
	if in.OnConflict == parse.ConflictError {
		return nil
	}
	c := &trigger.Conflict{Holder: in.conflicting, Unless: func(insert mutation.Mutation) []mutation.Mutation {
		if len(in.arbiter.Keys) == 0 {
			return []mutation.Mutation{insert}
		}
		if in.Conflict != nil { // as in arbitrate
			insert.Miss = mutation.Refuse
		}
		return []mutation.Mutation{constraint.Arbiter{Keys: in.arbiter.Keys}.Mutation(&insert), insert}
	}}
	c.Check = in.checkProposed
	if in.update != nil {
		c.Patch = in.update.patch
	}
	if in.update != nil && (in.Translated || len(in.arbiter.Keys) > 0) {
		c.Twice = errConflictTwice
	}
	return c
}

// runFiring runs an INSERT with triggers. A statement trigger precedes the defaults of VALUES, because it
// may take a lock that orders them.
func (in *inserter) runFiring(ctx context.Context, ret *returning.Clause) (err error) {
	f := in.fires
	if in.Select.Empty() && !in.Replace {
		err = f.begin(ctx)
	}
	if err == nil {
		err = in.draft(ctx)
	}
	if err != nil {
		return err
	}
	if in.Replace {
		f.run.Assigned = in.places
	}
	f.run.Conflict, f.reads = in.conflictClause(), in.Conflict != nil
	return f.write(ctx, in.batch, ret)
}
