package write

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/spill"
)

// isLarge reports whether the transaction is on disk. x may be nil.
func (x *Interactive) isLarge() bool { return x != nil && x.tx.changes.Spilled() }

// outgrows reports whether err would not have occurred on disk.
func (x *Interactive) outgrows(err error) bool {
	return (isOversized(err) || problem.Is(err, problem.OutOfMemory)) && !x.isLarge() && x.engine.canSpill()
}

// spill prepares the tables that the transaction has written and some more, and moves it to disk. It keeps
// its row locks, because a savepoint may return it to memory.
func (x *Interactive) spill(ctx context.Context, tables ...log.TableID) error {
	if !x.isLarge() {
		tables = append(tables, x.tx.changes.Tables()...)
	}
	slices.Sort(tables)
	for _, id := range tables {
		use := materializer.UseWrite
		if !x.isLarge() && x.Locks.Holds(lock.RemovingKeys(id)) {
			use = materializer.UseRemoval
		}
		if err := x.Locks.LockForUse(ctx, id, use); err != nil {
			return err
		}
	}
	if x.isLarge() {
		return nil
	}
	err := x.tx.changes.Spill(ctx, spill.Options{Dir: x.engine.Disk.Dir, Room: x.engine.Disk.Room}, x.Locks.Chunk(ctx).Rows)
	if _, refused := errors.AsType[*rejection.Refusal](err); refused {
		return errOvertaken
	} else if err != nil {
		return err
	}
	x.tx.preview = nil
	x.account.MoveToDisk(true)
	return x.account.Reserve(x.memory())
}

// newChunk returns the last chunk of a statement.
func (x *Interactive) newChunk(ctx context.Context, mutations []mutation.Mutation) materializer.Chunk {
	c := x.Locks.Chunk(ctx)
	c.Mutations, c.Progress = mutations, func(changes int64) { x.progress.Report(phaseChecking, changes) }
	return c
}

// writeOnDisk adds a statement of one chunk.
func (x *Interactive) writeOnDisk(ctx context.Context, mutations []mutation.Mutation) error {
	return x.underLocks(ctx, nil, func() error { return x.tx.changes.Write(ctx, x.newChunk(ctx, mutations)) })
}

// finish is access.Pending.Finish under the locks of the deferred checks.
func (x *Interactive) finish(ctx context.Context) (tx *large.Transaction, _ error) {
	err := x.underLocks(ctx, nil, func() (err error) {
		tx, err = x.tx.changes.Finish(ctx, x.Locks.Chunk(ctx))
		return err
	})
	return tx, err
}

// fenceClaims returns the locks that exclude the writers whose references tx will reject. In a
// table that it shares, the locks of the rows do so.
func fenceClaims(tx *large.Transaction) (claims []lock.Claim) {
	for _, t := range tx.Tables {
		if t.Written && !t.KeepsKeys && t.Ends != nil {
			claims = append(claims, lock.OnTable(t.ID, lock.Update))
		}
	}
	return claims
}

// apply adds the last or only mutations of a statement, which fit into memory although their effects may
// not. The error can be txlock.ErrUnlocked.
func (x *Interactive) apply(ctx context.Context, mutations ...mutation.Mutation) error {
	if !x.isLarge() {
		err := x.tx.changes.Evaluate(mutations)
		if err == nil {
			return x.grow(ctx, mutations...)
		}
		if !x.outgrows(err) {
			return err
		}
		if err := x.spill(ctx); err != nil {
			return err
		}
	}
	if err := x.writeOnDisk(ctx, mutations); err != nil {
		return err
	}
	return x.account.Reserve(x.memory())
}

// grow is count for a transaction that can move to disk afterwards.
func (x *Interactive) grow(ctx context.Context, mutations ...mutation.Mutation) error {
	err := x.count(mutations...)
	if x.outgrows(err) {
		return x.spill(ctx)
	}
	return err
}

// spillAlone is spill for a transaction that must be the only writer of the tables.
func (x *Interactive) spillAlone(ctx context.Context, tables ...log.TableID) error {
	for _, id := range slices.Sorted(slices.Values(tables)) {
		if err := x.Locks.LockWhole(ctx, id); err != nil {
			return err
		}
	}
	return x.spill(ctx, tables...)
}

// inMemory calls add for a statement that seems to fit into memory. It reports false, and leaves the
// transaction as it was, if the statement must be evaluated on disk.
func (x *Interactive) inMemory(ctx context.Context, mutations, bytes int, add func() error) (bool, error) {
	if x.isLarge() {
		return false, nil
	}
	before := x.Savepoint()
	err := x.checkFits(mutations, bytes)
	if err == nil {
		err = add()
	}
	if !x.outgrows(err) {
		return true, err
	}
	return false, x.RollbackTo(ctx, before) // two statements that kept their weaker locks would deadlock
}

// checkFits reserves memory for more mutations, or fails if the transaction would outgrow one log entry.
func (x *Interactive) checkFits(mutations, bytes int) error {
	if x.tx.written+bytes+mutations*mutationOverhead > maxInteractiveBytes || x.engine.exceedsSpillRows(mutations) {
		return errOversized
	}
	return x.reserve(mutations, bytes)
}
