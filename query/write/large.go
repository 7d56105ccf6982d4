package write

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write/returning"
	"kalamlog.dev/kalam/query/write/scratch"
)

// A statement that outgrows one log entry sets its mutations aside in a Spool. When it has found all
// of them, it evaluates them in chunks, in a transaction on disk. So it never reads its own changes, and
// does not lock their rows while it waits for a client or a query.

// The phases of a large write, for call.Progress.
const (
	phaseCollecting = "collecting"
	phaseChecking   = "checking"
	phaseStaging    = "staging"
	phaseApplying   = "applying"
)

var errOversized = problem.New(problem.NotAtomic, "the write is too large to be applied all or nothing; nothing was changed").
	WithReason(problem.Oversized).WithHint("split it into several; larger writes need feature version %d on all nodes", feature.Recovery)

// isOversized reports whether err refuses a write because it does not fit into one log entry.
func isOversized(err error) bool {
	return problem.HasReason(err, problem.Oversized) || problem.Is(err, problem.BodyTooLarge)
}

// canSpill reports whether the cluster can commit large transactions.
func (e *Engine) canSpill() bool { return e.Writer.Has(feature.Recovery) }

// exceedsSpillRows reports whether the setting makes a write of some rows a large one.
func (e *Engine) exceedsSpillRows(rows int) bool {
	return e.SpillRows > 0 && rows > e.SpillRows && e.canSpill()
}

// isLarge reports whether the statement will be evaluated on disk.
func (s *statement) isLarge() bool { return s.aside != nil || s.Interactive().isLarge() }

// isFull reports whether the statement must set aside the mutations that it has collected. oversized
// says that they do not fit into one log entry.
func (s *statement) isFull(mutations, bytes int, oversized bool) (bool, error) {
	if s.isLarge() {
		return mutations >= s.chunkRows() || bytes >= maxChunkBytes, nil
	}
	err := s.Interactive().reserve(mutations, bytes)
	if oversized || s.exceedsSpillRows(mutations) {
		err = errOversized
	}
	if err == nil || !s.canSpill() || s.Transaction != nil && s.Interactive() == nil { // a script runs again
		return false, err
	}
	return true, nil
}

// setAside copies the mutations of b to the spool. It takes the values of other tables from ret, which
// may be nil.
func (s *statement) setAside(b *proposal, ret *returning.Clause) error {
	if s.aside == nil {
		s.aside = &Spool{records: s.Disk.New()}
		s.Interactive().EndStatement() // returns the memory that was reserved for them
		if s.collected != nil {
			s.collected.attempt.Release()
			s.collected = nil
		}
	}
	var others [][]datum.Value
	if ret != nil {
		others, ret.Others = ret.Others, nil
	}
	err := s.aside.addProposal(b, others)
	s.Progress.Report(phaseCollecting, s.aside.rows)
	return err
}

// discard forgets the mutations that were set aside.
func (s *statement) discard() {
	s.aside.Close()
	s.aside, s.awaited = nil, false
}

// close must follow a statement that writes.
func (s *statement) close(ctx context.Context) {
	if s.fires.hasBegun() && !s.fires.waits {
		s.fires.run.Close()
	}
	if s.discard(); s.implicit {
		s.Interactive().Rollback(ctx)
	}
}

// escalate locks t for writing and moves the transaction to disk. It begins one if the statement has none.
func (s *statement) escalate(ctx context.Context, t *catalog.Table) error {
	if s.Transaction == nil {
		x, err := s.Begin(ctx, s.Call)
		if err != nil {
			return err
		}
		lock.LeaveRetries(ctx)
		s.Transaction, s.implicit, x.account.Exempt = x.tx, true, true
	}
	x := s.Interactive()
	if s.aside != nil && s.aside.removes { // strengthening the lock later could deadlock
		if err := x.Locks.LockForRemoval(ctx, t); err != nil {
			return err
		}
	}
	if err := x.spill(ctx, t.ID); err != nil {
		return err
	}
	if s.permit.Outdated() || s.planned != nil && x.Catalog().Outdates(s.planned, t) {
		return restart.ErrCatalogChanged
	}
	return nil
}

// writeLarge evaluates the mutations that were set aside and those of b, and sends the result. Outside a
// transaction it also commits them.
func (s *statement) writeLarge(ctx context.Context, t *catalog.Table, b *proposal, ret *returning.Clause, searched bool) error {
	defer s.discard()
	if err := cmp.Or(ret.CheckUncommitted(), s.setAside(b, ret)); err != nil {
		return err
	}
	b.Mutations, b.lines = nil, nil
	w := &writing{statement: s, table: t, returning: ret}
	if s.aside.rows == 0 && !s.implicit {
		return w.end(ctx)
	}
	if err := s.escalate(ctx, t); err != nil {
		return err
	}
	if s.implicit && s.Once.Key != "" {
		if r, found, err := s.Recall(s.Once, s.Now); err != nil {
			return err
		} else if found {
			return w.repeatAnswer(ctx, b, r.WriteReceipt)
		}
	}
	held := s.Disk.NewResults()
	defer held.Close()
	if err := w.evaluateAside(ctx, b, searched, held); err != nil {
		return err
	}
	if s.discard(); s.implicit {
		return w.commitImplicit(ctx, b, held)
	}
	return held.Send(s.out, s.Log.Position())
}

// evaluateAside adds the spooled mutations to the transaction, and their result to held. b describes them.
func (w *writing) evaluateAside(ctx context.Context, b *proposal, searched bool, held *scratch.Results) error {
	x, s := w.Interactive(), *w.statement
	s.out = held
	b.probes = w.aside.probes
	b.bounds = s.policies().Freeze(ctx, s.Caller, w.table, policy.Kind{Reads: w.returning != nil || b.probes}, s.Now)
	var answer writing
	end := w.endOfPart()
	err := w.lockAndRun(ctx, searched, func(ctx context.Context) error {
		return x.inChunks(ctx, w.aside, end, func() {
			held.Close()
			answer = writing{statement: &s, table: w.table, returning: w.returning, sum: result.Summary{Batches: 1}}
		}, func(c *chunk) error { return answer.evaluateChunk(ctx, b, c, searched) })
	})
	if err != nil {
		return rejection.Redact(x.Catalog(), s.Caller, &b.Batch, s.policies().Hide(ctx, s.Caller, &b.Batch, err))
	}
	x.permit(s.permit)
	return answer.end(ctx)
}

// evaluateChunk adds one chunk and its rows. If it fails, b has the mutations to which the error refers.
func (w *writing) evaluateChunk(ctx context.Context, b *proposal, c *chunk, searched bool) error {
	b.Mutations, b.lines, b.chunk = c.mutations, c.lines, c
	if w.returning != nil {
		w.returning.Others = c.others
	}
	c.changed = func(i int, change *row.Change) error {
		if _, leaves := c.successors[i]; leaves {
			return nil
		}
		return uncommitted(w.changed(ctx, *change, i))
	}
	x := w.Interactive()
	if err := checkReadersStarted(x.Catalog(), w.table, b); err != nil && !c.last {
		return err
	}
	if err := x.evaluate(ctx, w.statement, *b, w.returning != nil, searched); err != nil {
		return err
	}
	b.Mutations, b.lines = nil, nil
	return nil
}

// commitImplicit commits the transaction that escalate has begun, and sends the held result.
func (w *writing) commitImplicit(ctx context.Context, b *proposal, held *scratch.Results) error {
	x := w.Interactive()
	if err := cmp.Or(x.SetConstraints(ctx, w.Call, nil, false), w.Policies.RefreshCatalog(ctx, &w.Caller), w.authorize(ctx)); err != nil {
		return err
	}
	x.rows = held.RowCount()
	receipt, err := x.Commit(ctx, w.Call, w.Once)
	if err == nil && receipt.Position.IsZero() && w.Once.Key != "" { // the key is stored even without changes
		receipt, err = w.send(ctx, b)
	}
	if err != nil {
		return err
	}
	if receipt.Replayed {
		return w.repeatAnswer(ctx, b, receipt)
	}
	return held.Send(w.out, receipt.Position.Max(w.Log.Position()))
}

// repeatAnswer sends the result of a statement that an earlier request has committed.
func (w *writing) repeatAnswer(ctx context.Context, b *proposal, receipt materializer.WriteReceipt) error {
	w.Once.Note(receipt)
	if err := w.receive(ctx, b, receipt); err != nil {
		return err
	}
	return w.end(ctx)
}
