// Package undo runs UNDROP, SHOW DROPPED and CLEAR DROPPED.
//
// DROP TABLE removes a table from the catalog as if it were gone, and adds a record that keeps its data
// from being deleted (catalog.Drop). The record also has what CASCADE has dropped; materialized views and
// queues are kept like tables. Nothing else knows the record, so anything that it names can change or
// disappear. A restore therefore checks each reference again, and omits what would give more access.
//
// Columns and rows need no record. They are read from the old rows of changes, and are written again by
// an ordinary transaction.
package undo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// Options configures an Undoer.
type Options struct {
	Period  time.Duration    // for which a drop can be undone; 0: none
	Archive *archive.Archive // if it is nil, deleted rows are found only in the log

	// ExpiryTime returns the time in microseconds up to which Period is counted, if that can be
	// before the present. It may be nil.
	ExpiryTime func() int64
}

// Undoer runs one statement.
type Undoer struct {
	*proposal.Definition
	Options

	// AlterTable runs an ALTER TABLE as the caller, with the given text in the audit log.
	AlterTable func(ctx context.Context, text string, st parse.AlterTable) (result.Summary, error)
	// Binder returns a new binder for the statement.
	Binder func() *rebind.Binder

	warnings []string
}

func (s *Undoer) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.warnings, text) {
		s.warnings = append(s.warnings, text)
	}
}

// ownsAllRows reports whether the caller may restore the columns and rows of t.
func (s *Undoer) ownsAllRows(c *catalog.Catalog, t *catalog.Table) bool {
	k := authorize.For(c, s.Caller)
	return k.RequireEach(restoreAccess, t) == nil && k.ShowsAllRows(t) && k.RequireHistory(t) == nil
}

// restoreAccess is what a token must allow to restore columns and rows.
const restoreAccess = identity.Own | identity.Select | identity.Insert | identity.Update

// lock returns a table whose columns or rows are to be restored, and excludes its other writers.
func (s *Undoer) lock(ctx context.Context, name parse.TableName) (*catalog.Table, error) {
	x := s.Transaction()
	if x == nil {
		return nil, write.ErrNeedsTransaction
	}
	t, err := s.Table(x.Catalog(), name, restoreAccess)
	switch {
	case err != nil:
		return nil, err
	case validate.Keyable(t) != nil:
		return nil, problem.New(problem.Unsupported, "only the columns and rows of shared and user tables can be restored").At(name.Position)
	case x.Catalog().CheckUnfed(t) != nil:
		return nil, x.Catalog().CheckUnfed(t)
	case !s.ownsAllRows(x.Catalog(), t):
		return nil, problem.New(problem.Forbidden, "%s may have rows that %s cannot see", t.QualifiedName(), s.Caller.Describe()).
			WithHint("ask an administrator")
	case t.IsNew() || x.Changes().Has(t) || len(x.Catalog().PendingBuilds()) > 0:
		return nil, problem.New(problem.Unsupported, "UNDROP cannot follow changes of %s or of materialized views in a transaction", t.QualifiedName()).
			WithHint("commit them first, or undo them with ROLLBACK")
	}
	x.Requires(t, restoreAccess)
	if err := x.Locks.LockTable(ctx, t, lock.Update, false); err != nil {
		return nil, err
	}
	if _, err := s.Log.Barrier(ctx); err != nil {
		return nil, err
	}
	return t, s.Materializer.AwaitLarge(ctx, t.ID)
}

// checkNoPurge fails while a purge of t is unfinished, because a restore could revive what it erases.
func checkNoPurge(v *materializer.View, t *catalog.Table) error {
	if running, err := manifest.IsPurging(v, t.ID); !running {
		return err
	}
	return problem.New(problem.DependentObjects, "a purge of %s is running", t.QualifiedName()).WithHint("system.jobs shows its progress")
}

// readBytes is how much of the history is read at a time.
const readBytes = 1 << 20

// eachChange visits the changes in [from, end) of a partition in the log.
func (s *Undoer) eachChange(ctx context.Context, p log.Partition, from, end log.Offset, visit func(*row.Change) error) error {
	for from < end {
		const typicalBytes = 256
		records, err := s.Log.Read(p, from, int(min((end-from)*typicalBytes, readBytes)))
		if err == nil && len(records) == 0 { // the state is committed before the log is readable
			_, err = s.Log.Barrier(ctx)
		}
		var c row.Change
		for i := 0; err == nil && i < len(records) && from < end; i, from = i+1, from+1 {
			if err = c.Decode(&records[i]); err == nil {
				err = visit(&c)
			}
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}
