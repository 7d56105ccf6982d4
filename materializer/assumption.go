package materializer

import (
	"context"
	"crypto/rand"
	"errors"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// Assumption lets a write be planned without a read barrier. It assumes that this node's catalog is the
// newest. Apply checks that for a batch, and a barrier does so in any other case. It is safe for concurrent use.
type Assumption struct {
	catchUp *log.CatchUp
	changes uint64 // of the assumed catalog

	confirmed atomic.Bool
	refuted   atomic.Bool
	uncertain atomic.Bool // a batch may have been applied
}

// ErrAssumption is the error of a write that was planned with an outdated catalog.
var ErrAssumption = problem.New(problem.Overloaded, "definitions were changed before the write was applied").
	NothingWritten().WithHint("try again").Because(ErrRedefined)

// assumedWriteTimeout bounds the attempts to learn the outcome of a batch that has replaced a barrier.
const assumedWriteTimeout = 10 * time.Second

type assumptionKey struct{}

// Assume returns a context whose writes for clients check an Assumption. It must precede the planning.
// The Assumption is nil if the caller has to wait for c instead.
func (m *Materializer) Assume(ctx context.Context, c *log.CatchUp) (context.Context, *Assumption) {
	if c == nil || m.features.Active() < feature.Conversions {
		return ctx, nil
	}
	a := &Assumption{catchUp: c, changes: m.revisions.CatalogChanges()}
	if !c.OnCatalog(func() { a.decide(m.revisions.CatalogChanges() == a.changes) }) {
		return ctx, nil
	}
	return context.WithValue(ctx, assumptionKey{}, a), a
}

// AssumptionOf returns the Assumption of a context, or nil.
func AssumptionOf(ctx context.Context) *Assumption {
	a, _ := ctx.Value(assumptionKey{}).(*Assumption)
	return a
}

// decide records the first answer. A later one could follow a write.
func (a *Assumption) decide(holds bool) {
	if !a.isDecided() {
		a.confirmed.Store(holds)
		a.refuted.Store(!holds)
	}
}

func (a *Assumption) isDecided() bool { return a.confirmed.Load() || a.refuted.Load() }

// Verify must precede any result or error of the statement. It waits for the barrier unless apply has
// confirmed a or may have done so. After ErrAssumption, nothing was written and the barrier has passed.
// a may be nil.
func (a *Assumption) Verify(ctx context.Context) error {
	if a == nil || a.confirmed.Load() || a.uncertain.Load() {
		return nil
	}
	if err := a.catchUp.Wait(ctx); err != nil || a.confirmed.Load() {
		return err
	}
	return ErrAssumption
}

// canCheck reports whether apply can decide a when it gets a batch in a group. Without a leader, a barrier
// is better: its failure leaves no doubt about the outcome.
func (w *Writer) canCheck(a *Assumption, group log.GroupID, b *mutation.Batch) bool {
	return a != nil && b.Authorize != nil && !a.isDecided() && w.fences != nil && w.fences.HasLeader(group)
}

// verifyAssumption precedes a write of b that does not pass through proposeAssuming, or that apply
// cannot check. The server's own writes assume nothing.
func verifyAssumption(ctx context.Context, b *mutation.Batch) error {
	if b.Authorize == nil {
		return nil
	}
	if err := AssumptionOf(ctx).Verify(ctx); err != nil {
		return err
	}
	return confirmPremises(ctx, b)
}

// proposeAssuming proposes a batch that is applied only if a holds.
func (w *Writer) proposeAssuming(ctx context.Context, a *Assumption, group log.GroupID, b *mutation.Batch, at log.Index) (WriteReceipt, error) {
	assuming, revision := *b, w.revisions.Applied()
	if w.revisions.CatalogChanges() != a.changes { // otherwise the assumed catalog is that of revision
		a.decide(false)
		return WriteReceipt{}, ErrAssumption
	}
	assuming.CatalogChanges = a.changes
	if group != 1 {
		assuming.CatalogChanges = uint64(revision)
	}
	if b.IdempotencyKey == "" { // no barrier has waited for an election, so the first proposal may be lost
		assuming.IdempotencyKey = "assumed " + rand.Text()
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, assumedWriteTimeout)
		defer cancel()
	}
	out, err := decodeReceipt(w.propose(ctx, group, &assuming, at))
	out.Replayed = out.Replayed && b.IdempotencyKey != ""
	_, refused := errors.AsType[*rejection.Refusal](err)
	switch {
	case err == nil || refused:
		a.decide(true)
	case !errors.Is(err, outcome.ErrStale):
		a.uncertain.Store(true)
	}
	return out, err
}

// catalogPartitions is part of the batch format: a new table in it must be empty on all nodes until a
// feature version enables it.
var catalogPartitions = catalogstore.SourcePartitions()

// catalogChanges returns the number of changes that the catalog has had, given the end offsets of
// partitions. It is 0 outside the first group.
func (m *groupState) catalogChanges(end func(log.Partition) (log.Offset, error)) (sum uint64, _ error) {
	if m.id != 1 {
		return 0, nil
	}
	for _, p := range catalogPartitions {
		n, err := end(p)
		if err != nil {
			return 0, err
		}
		sum += uint64(n)
	}
	return sum, nil
}
