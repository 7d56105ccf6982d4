package materializer

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
)

// FenceOptions has what a Writer needs to write fences.
type FenceOptions struct {
	// CatchUp waits until this node has applied every acknowledged write.
	CatchUp func(context.Context) error
	// ControlsAccess reports whether a table's rows decide who may read rows in another Raft group.
	ControlsAccess func(log.TableID) bool
}

// WithFences returns a Writer like w that writes fences if there are several Raft groups. A node
// without peers needs none, because its groups never lag.
func (w *Writer) WithFences(o FenceOptions) *Writer {
	other := *w
	other.fences = &o
	return &other
}

func (w *Writer) writesFences() bool { return w.fences != nil && w.hasGroups() }

// needsAccessFences reports whether b must be enclosed by fenceBefore and fenceAfter.
func (w *Writer) needsAccessFences(b *mutation.Batch) bool {
	if !w.writesFences() {
		return false
	}
	last := log.TableID(0)
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if m.Op == mutation.Check || m.Partition.Table == last {
			continue
		}
		if m.Partition.Table < catalog.FirstUserTable {
			if catalog.ChangesAccess(m) {
				return true
			}
		} else if last = m.Partition.Table; w.fences.ControlsAccess(last) || slices.ContainsFunc(w.catalog().CascadesTo(last), w.fences.ControlsAccess) {
			return true
		}
	}
	return false
}

// fenceBefore makes the next entries of a group depend on all acknowledged writes, so that a grant
// does not reveal rows that were deleted before it.
func (w *Writer) fenceBefore(ctx context.Context, group log.GroupID) error {
	err := w.fences.CatchUp(ctx)
	if err == nil {
		err = w.writeFence(ctx, catalog.AccessFence, group, w.locking.Position())
	}
	if problem.Is(err, problem.Timeout) {
		return problem.New(problem.Overloaded, "this change needs all Raft groups, and one does not respond").NothingWritten().
			WithHint("retry, or ask another node").Because(err)
	}
	return err
}

// fenceAfter makes the next entries of the other groups depend on the writes to a group, so that a
// revocation hides the rows that are written after it.
func (w *Writer) fenceAfter(ctx context.Context, group log.GroupID) error {
	return w.fenceAll(ctx, catalog.AccessFence, w.locking.Position().Part(group))
}

// fenceAll writes a fence for an applied change to each group.
func (w *Writer) fenceAll(ctx context.Context, kind catalog.FenceKind, written log.Part) error {
	ctx = context.WithoutCancel(ctx) // the write is in effect even if its client has left
	var all errgroup.Group
	for _, g := range w.locking.groups() {
		all.Go(func() error { return w.writeFence(ctx, kind, g.id, log.PositionOf(written)) })
	}
	if err := all.Wait(); err != nil {
		return problem.New(problem.Timeout, "the change was written, but not every Raft group has confirmed it").WithReason(problem.Incomplete).
			WithHint("repeat the statement until it succeeds, so that it also takes effect on lagging nodes").Because(err)
	}
	return nil
}

// ConfirmUnchanged must precede the success of a statement that found nothing to change in a
// table. The statement may repeat a revocation that failed between its write and its fences.
func (w *Writer) ConfirmUnchanged(ctx context.Context, table log.TableID) error {
	if !w.writesFences() || !catalog.IsCatalogTable(table) && !w.fences.ControlsAccess(table) {
		return nil
	}
	return w.fenceAfter(ctx, w.catalog().GroupOf(log.Partition{Table: table}))
}

func (w *Writer) writeFence(ctx context.Context, kind catalog.FenceKind, group log.GroupID, needs log.Position) error {
	ms, err := w.fenceMutations(kind, group, needs)
	if err != nil || len(ms) == 0 {
		return err
	}
	batch := mutation.EncodeBatch(&mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
	o := log.ProposeOptions{FreesSpace: true} // it may accompany a DROP on a full disk
	receipt, err := w.send(ctx, group, batch, o)
	if problem.Is(err, problem.Timeout) { // the leader may have changed
		receipt, err = w.send(ctx, group, batch, o)
	}
	if err == nil {
		_, err = outcome.Decode(receipt.Result)
	}
	return err
}

// withCommitFence returns b, followed by a fence if b.Commits requires one.
func (w *Writer) withCommitFence(b *mutation.Batch, group log.GroupID) (*mutation.Batch, error) {
	if !w.writesFences() || !b.Commits {
		return b, nil
	}
	ms, err := w.fenceMutations(catalog.CommitFence, group, w.locking.Position())
	fenced := *b
	fenced.Mutations = slices.Concat(b.Mutations, ms)
	return &fenced, err
}

func (w *Writer) fenceMutations(kind catalog.FenceKind, group log.GroupID, needs log.Position) (all []mutation.Mutation, _ error) {
	for _, part := range needs.Parts() {
		if part.Group == group && kind != catalog.RevisionFence {
			continue
		}
		m, err := w.catalog().FenceMutation(catalog.Fence{Kind: kind, Group: group, Needs: part})
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}
