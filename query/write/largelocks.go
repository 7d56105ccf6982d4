package write

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
)

// This file has how a statement on disk locks its rows; see materializer/lock/DESIGN.md.

const (
	maxYields    = 3 // deadlocks in which a statement gives way
	maxOvertaken = 3 // searches that a statement loses before it locks its table
)

// underLocks calls evaluate, which adds one statement to a transaction on disk. It undoes and repeats that
// until it has held all its locks from the start, or nobody else has written its tables. t is as in
// txlock.Set.BeginRound.
func (x *Interactive) underLocks(ctx context.Context, t *catalog.Table, evaluate func() error) error {
	before := x.tx.changes.Mark()
	for first := true; ; first = false {
		if err := x.Locks.BeginRound(t); err != nil {
			return err
		}
		err := x.engine.Materializer.RetryAfterCommit(ctx, evaluate)
		// A policy may have pinned a conflict of ON CONFLICT that has vanished, and so needs no lock.
		again := x.Locks.IsStale() || first && problem.Is(err, problem.VersionConflict) && x.Locks.IsDisturbed()
		if !again {
			return err
		}
		if err := x.tx.changes.Truncate(before); err != nil {
			return err
		}
	}
}

// lockPinned locks the rows of a chunk that the policies have pinned. asked has the mutations from before
// that. A stale round only collects locks, so that it must not stop at a row that has changed.
func (x *Interactive) lockPinned(ctx context.Context, asked, guarded []mutation.Mutation) error {
	isPinned := func(i int) bool { return guarded[i].Op.IsRowOp() && guarded[i].Version >= 0 && asked[i].Version < 0 }
	var pinned []mutation.Mutation
	for i := range guarded {
		if isPinned(i) {
			pinned = append(pinned, guarded[i])
		}
	}
	if pinned == nil {
		return nil
	}
	if err := x.Locks.LockMutations(ctx, x.Catalog().TableByID(pinned[0].Partition.Table), pinned); err != nil || !x.Locks.IsStale() {
		return err
	}
	for i := range guarded {
		if isPinned(i) {
			guarded[i].Version, guarded[i].Miss = mutation.AnyVersion, mutation.Skip
		}
	}
	return nil
}

// lockAside locks the rows of all mutations that were set aside.
func (s *statement) lockAside(ctx context.Context, t *catalog.Table) error {
	locks := &s.Interactive().Locks
	if locks.Excludes(t.ID) {
		return nil
	}
	var rows []mutation.Mutation
	err := s.aside.each(func(r *spooled) error {
		if rows = append(rows, mutation.Mutation{Op: r.Op, Partition: r.Partition, Key: bytes.Clone(r.Key)}); len(rows) < maxChunkRows {
			return nil
		}
		defer func() { rows = rows[:0] }()
		return locks.LockMutations(ctx, t, rows)
	})
	if err != nil {
		return err
	}
	return locks.LockMutations(ctx, t, rows)
}

// ownLocks describes the locks of a statement on disk that no change of the transaction depends on.
type ownLocks struct {
	from    int         // their first mark
	changes access.Mark // at that mark
	yields  int
}

// ownMark returns the mark from which the statement may release locks.
func (s *statement) ownMark() int {
	if x := s.Interactive(); !x.tx.changes.IsAt(s.own.changes) {
		s.own.from, s.own.changes = x.Locks.Mark(), x.tx.changes.Mark()
	}
	return s.own.from
}

// yielding calls run, which must change nothing if it fails. If run meets a deadlock, the statement
// releases its locks, waits for the other transaction, and reports that it must be repeated.
func (s *statement) yielding(ctx context.Context, run func(context.Context) error) (yielded bool, _ error) {
	locks, mark := &s.Interactive().Locks, s.ownMark()
	if s.own.yields == maxYields {
		return false, run(ctx)
	}
	err := run(lock.Yielding(ctx))
	deadlock, ok := errors.AsType[lock.YieldError](err)
	if !ok {
		return false, err
	}
	s.own.yields++
	locks.ReleaseFrom(ctx, mark)
	err = locks.Lock(ctx, deadlock.Claim)
	return err == nil, err
}

// lockAndRun calls evaluate for the mutations that were set aside, again after each deadlock in which the
// statement gives way. If a search has found the rows, it locks all at once, or it might never win.
func (w *writing) lockAndRun(ctx context.Context, searched bool, evaluate func(context.Context) error) error {
	x := w.Interactive()
	for {
		yielded, err := w.yielding(ctx, func(ctx context.Context) error {
			if searched {
				if err := w.lockAside(ctx, w.table); err != nil {
					return err
				}
			}
			return evaluate(ctx)
		})
		switch {
		case yielded && w.awaited:
			return errVanished
		case yielded:
			continue
		case !isolation.IsConflict(err) || x.Isolation != nil: // otherwise InSnapshot repeats the statement
		case w.mayInsist(w.table):
			x.contested = w.table.ID
			return cmp.Or(w.lockAside(ctx, w.table), err)
		case !w.blind && !w.inserts: // named rows may be hidden
			return cmp.Or(w.lockAside(ctx, w.table), err)
		}
		return err
	}
}

// mayInsist reports whether the statement can lock all of t because it keeps losing rows that it has found.
// A user who does not see all rows cannot, and competes only with the writers of the visible ones.
func (s *statement) mayInsist(t *catalog.Table) bool {
	x := s.Interactive()
	return x.isLarge() && !x.Locks.Excludes(t.ID) && authorize.For(x.Catalog(), s.Caller).ShowsAllRows(t)
}

// insist replaces the row locks of the statement with a lock on t.
func (s *statement) insist(ctx context.Context, t *catalog.Table) error {
	locks := &s.Interactive().Locks
	locks.ReleaseFrom(ctx, s.ownMark()) // their waiters would be in a deadlock with the table's lock
	s.own.changes = access.Mark{}
	return locks.LockWhole(ctx, t.ID)
}
