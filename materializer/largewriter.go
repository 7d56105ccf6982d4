package materializer

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/mutation"
)

// WriteLarge commits a transaction of any size, and returns when all its changes are visible. It takes
// no locks. ctx can cancel it until the decision. After any error except Timeout, nothing was written.
// Applied and refusals count the mutations that the decision evaluates.
func (w *Writer) WriteLarge(ctx context.Context, tx *large.Transaction) (out WriteReceipt, _ error) {
	if err := verifyAssumption(ctx, &tx.Header); err != nil {
		return out, err
	}
	b, complete, fences := tx.Header, *tx, fencing{}
	b.IdempotencyKey = cmp.Or(b.IdempotencyKey, "large "+rand.Text()) // settles an unknown outcome
	complete.Journal = w.journalWithEvents(ctx, tx.Journal)
	if b.Authorize != nil {
		complete.Journal = w.journalOfOwners(ctx, complete.Journal)
	}
	temporary := complete.Separate(func(id log.TableID) bool {
		return tx.Group > 1 && migration.IsCompanion(w.catalog(), log.Partition{Table: id})
	})
	outline := complete.Outline()
	group, err := w.admitLarge(ctx, tx.Group, outline)
	if err != nil {
		return out, err
	}
	err = w.committer().Commit(ctx, group, &complete, func(ctx context.Context, ms []mutation.Mutation) (err error) {
		b.Mutations = ms
		fences = w.fencingOf(outline, &b)
		if err = w.fenceBefore(ctx, group, fences); err == nil {
			out, err = w.decideMixed(ctx, group, &b, temporary)
		}
		return err
	})
	if err == nil {
		out, err = w.awaitApplied(ctx, out)
	}
	if err == nil {
		err = w.fenceAfter(ctx, group, fences, log.Position{})
	}
	return out, err
}

func (w *Writer) admitLarge(ctx context.Context, group log.GroupID, outline *mutation.Batch) (log.GroupID, error) {
	if hasLongKey(outline) {
		return 0, errLongKey()
	}
	if err := w.Require(ctx, feature.Recovery, "a transaction of this size"); err != nil {
		return 0, err
	}
	found, err := w.prepare(ctx, outline)
	group = cmp.Or(group, found)
	if err == nil && group > 1 { // new definitions can refer to any table
		err = w.copyTo(ctx, group, false)
	}
	return group, err
}

// decide writes the decision of a large transaction.
func (w *Writer) decide(ctx context.Context, group log.GroupID, b *mutation.Batch) (out WriteReceipt, _ error) {
	if _, err := w.admit(ctx, b); err != nil {
		return out, err
	}
	if err := w.checkKnown(ctx, b); err != nil {
		return out, err
	}
	if err := w.recallEvents(ctx, b.Mutations); err != nil {
		return out, err
	}
	b, err := w.withCommitFence(b, group)
	if err != nil {
		return out, err
	}
	err = w.authorized(ctx, group, b, func(at log.Index) (err error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), large.Patience)
		defer cancel()
		if out, err = decodeReceipt(w.propose(ctx, group, b, at)); err == nil {
			w.copyDefinitions(ctx, b)
		}
		return err
	})
	return out, err
}

// awaitApplied completes the receipt of a decision with a position after the last step.
func (w *Writer) awaitApplied(ctx context.Context, r WriteReceipt) (WriteReceipt, error) {
	if !r.Large || w.locking == nil {
		return r, nil
	}
	parts := r.Position.Parts()
	group := parts[len(parts)-1].Group // a mixed commit also has a part for the first group
	if r.Replayed {
		if _, err := w.locking.board.Await(ctx, func(open *large.Record) bool { return open.Group == group && open.Decided == r.Index }); err != nil {
			return r, err
		}
	}
	for i := range parts {
		r.Position = r.Position.Max(log.PositionOf(w.locking.Position().Part(parts[i].Group)))
	}
	return r, nil
}

func (w *Writer) committer() *large.Committer {
	return &large.Committer{
		Board: w.locking.board, Host: w.host, Catalog: w.catalog, BeforeStep: w.locking.beforeLargeStep,
		Propose: func(ctx context.Context, group log.GroupID, b *mutation.Batch) error {
			_, err := decodeReceipt(w.propose(ctx, group, b, 0))
			if p := problem.As(err); problem.Is(err, problem.Serialization) { // its Refusal is about no mutation of the caller
				return &problem.Error{Code: p.Code, Message: p.Message, Hint: p.Hint}
			}
			return err
		},
	}
}

// WatchLarge finishes or discards abandoned large transactions and migrations in the background.
func (w *Writer) WatchLarge() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	if w.host != nil {
		done.Go(func() { w.committer().Watch(ctx, w.locking.logger) })
	}
	if host, ok := w.host.(groupHost); ok {
		done.Go(func() { w.settler().watch(ctx, host) })
	}
	return func() {
		cancel()
		done.Wait()
	}
}

// SettleLarge finishes or discards all large transactions and the pending migration, as a restore must.
// It returns the position of the state.
func (w *Writer) SettleLarge(ctx context.Context) (log.Position, error) {
	err := w.committer().Settle(ctx)
	if r, _ := w.locking.migrations.Pending(); r != nil && err == nil {
		err = w.settler().end(ctx, r)
	}
	return w.locking.Position(), err
}

// UnfinishedLarge returns the large transactions that are being staged or applied.
func (m *Materializer) UnfinishedLarge() large.Records { return m.board.Records() }

// OmitLarge is large.Board.Omit.
func (m *Materializer) OmitLarge(id large.ID) { m.board.Omit(id) }

// AwaitLarge waits for the large transactions that are being committed to some tables. They can
// outlast their locks.
func (m *Materializer) AwaitLarge(ctx context.Context, tables ...log.TableID) error {
	_, err := m.board.Await(ctx, func(r *large.Record) bool { return slices.ContainsFunc(tables, r.Writes) })
	return err
}

// AwaitLargeEnd waits for one of UnfinishedLarge.
func (m *Materializer) AwaitLargeEnd(ctx context.Context, id large.ID) error {
	return m.board.AwaitEnd(ctx, id)
}

// AwaitFormerHolders is like AwaitLarge for the transactions that conflict with some locks on tables.
func (m *Materializer) AwaitFormerHolders(ctx context.Context, tables []lock.Claim) error {
	_, err := m.awaitFences(ctx, func(r *large.Record) bool {
		return slices.ContainsFunc(tables, func(c lock.Claim) bool {
			return r.MayRemove(c.Partition.Table) || c.Mode != lock.Reference && r.Writes(c.Partition.Table)
		})
	})
	return err
}

// awaitFences is large.Board.Await for a writer, to whom a fence is like a lock on its table.
func (m *Materializer) awaitFences(ctx context.Context, matches func(*large.Record) bool) (waited bool, _ error) {
	open := m.board.Records()
	i := slices.IndexFunc(open, matches)
	if i < 0 {
		return false, nil
	}
	if ctx.Value(impatientKey{}) != nil {
		return false, large.FencedError{By: open[i].ID}
	}
	ctx, cancel := lock.WithinTimeout(ctx)
	defer cancel()
	_, err := m.board.Await(ctx, matches)
	return true, err
}

type impatientKey struct{}

// PastFences calls write until no large transaction is in its way. The waits happen between the calls, so a
// time limit that write sets does not include them.
func (m *Materializer) PastFences(ctx context.Context, write func(context.Context) error) error {
	for {
		err := write(context.WithValue(ctx, impatientKey{}, true))
		fenced, ok := errors.AsType[large.FencedError](err)
		if !ok {
			return err
		}
		if err := m.board.AwaitEnd(ctx, fenced.By); err != nil {
			return err
		}
	}
}

// awaitUnfenced waits for the large transactions that are known to reject some batches.
func (w *Writer) awaitUnfenced(ctx context.Context, batches []*mutation.Batch) (waited bool, _ error) {
	return w.locking.awaitFences(ctx, func(r *large.Record) bool {
		return slices.ContainsFunc(batches, func(b *mutation.Batch) bool {
			return slices.ContainsFunc(b.Mutations, func(m mutation.Mutation) bool { return r.Blocks(m.Op, m.Partition.Table) })
		})
	})
}

// pastFences calls attempt, which proposes b, until neither a large transaction nor a migration blocks it.
func (w *Writer) pastFences(ctx context.Context, b *mutation.Batch, attempt func() error, beforeRetry func()) error {
	if w.locking == nil {
		return attempt()
	}
	for before := w.catalog(); ; {
		err := attempt()
		fenced, ok := errors.AsType[large.FencedError](err)
		if !ok {
			return err
		}
		beforeRetry()
		if fenced.By == frozenCatalog {
			err = w.awaitThaw(ctx)
		} else {
			_, err = w.locking.awaitFences(ctx, func(r *large.Record) bool { return r.ID == fenced.By })
		}
		if err != nil {
			return err
		}
		if isRedefined(before, w.catalog(), []*mutation.Batch{b}) {
			return errRedefined()
		}
	}
}
