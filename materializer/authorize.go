package materializer

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/triggerdef"
)

// ChecksRevisions reports whether batches carry revisions. Otherwise a write of another node can be
// applied after the acknowledgment of a revocation.
func (m *Materializer) ChecksRevisions() bool { return m.features.Active() >= feature.Safeguards }

// ErrTriggers refuses a batch that was planned without a trigger that it would fire.
var ErrTriggers = problem.New(problem.Overloaded, "a trigger was created before the write was applied").
	NothingWritten().WithHint("try again").Because(ErrRedefined)

// skipsTriggers is part of the authorization of every client's batch. A change of a trigger counts as a
// revocation, so apply rejects a batch that was checked without it.
func (w *Writer) skipsTriggers(b *mutation.Batch) bool {
	return !b.Triggered && w.catalog != nil && triggerdef.ConcernAny(w.catalog(), b.Mutations)
}

// authorized calls b.Authorize and then propose, and repeats both while propose returns errStale.
func (w *Writer) authorized(ctx context.Context, group log.GroupID, b *mutation.Batch, propose func(revision log.Index) error) error {
	if b.Authorize == nil {
		if b.Commits && w.skipsTriggers(b) {
			return ErrTriggers
		}
		return w.pastFences(ctx, b, func() error { return propose(0) }, func() {})
	}
	attempt := func(revision log.Index) error {
		if err := b.Authorize(ctx); err != nil {
			return err
		}
		if w.skipsTriggers(b) {
			return ErrTriggers
		}
		if err := w.checkOwners(ctx, b.Mutations); err != nil {
			return err
		}
		return propose(revision)
	}
	if !w.Has(feature.Safeguards) {
		return w.revisions.Hold(ctx, func() error { return attempt(0) })
	}
	ticket, revision := b.Order.Join(w.revisions)
	defer b.Order.Leave(ticket)
	for {
		err := w.pastFences(ctx, b, func() error { return attempt(revision) }, func() { b.Order.AwaitEarlier(ticket) })
		if !errors.Is(err, outcome.ErrStale) {
			return err
		}
		b.Order.AwaitEarlier(ticket)
		required := log.PositionOf(log.Part{Group: 1, Index: max(w.revisions.Required(group), w.revisions.Fenced(group))})
		if err := awaitFence(ctx, w.progress, func() log.Position { return required }); err != nil {
			return err
		}
		revision = w.revisions.Applied()
	}
}

// Revoke must precede the acknowledgment of a change that may have withdrawn privileges. Afterwards,
// no write that was authorized without the change is applied. It calls wait first; the writes that
// are authorized or applied meanwhile need no retry.
func (w *Writer) Revoke(ctx context.Context, wait func(context.Context)) error {
	return w.RevokeIn(ctx, log.AllGroups, wait)
}

// RevokeIn is Revoke for a change that concerns only the writes to some groups.
func (w *Writer) RevokeIn(ctx context.Context, groups log.GroupSet, wait func(context.Context)) error {
	revision := log.Part{Group: 1, Index: w.revisions.Applied()}
	wait(ctx)
	w.revisions.Drain(ctx) // also if the feature version has just risen
	if !w.Has(feature.Safeguards) {
		return nil
	}
	if !w.Has(feature.Conversions) {
		groups = log.AllGroups
	}
	return w.fenceGroups(ctx, catalog.RevisionFence, fencing{required: groups}, revision)
}
