package materializer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
)

// FenceOptions has what a Writer needs to write fences.
type FenceOptions struct {
	// Ends returns a position that covers the acknowledged writes of some groups.
	Ends func(context.Context, log.GroupSet) (log.Position, error)
	// HasLeader reports whether this node knows a leader of a group.
	HasLeader func(log.GroupID) bool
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

// fencing says which groups get the fences of a change; see docs/internals/decisions/0034. The zero value
// stands for a change that needs none.
type fencing struct {
	required log.GroupSet // the change fails without them
	others   bool         // the other groups get fenceAfter if they respond
	admits   bool         // they also take part in fenceBefore
}

// The time limits for a group to tell its end, and for an optional group to respond at all.
const (
	requiredTimeout = 10 * time.Second
	optionalTimeout = time.Second
)

// fencingOf returns the fences of some batches that have not been applied yet. It does so even if there is
// only one group, because the second may be added meanwhile.
func (w *Writer) fencingOf(batches ...*mutation.Batch) (f fencing) {
	if w.fences == nil {
		return f
	}
	c, narrow := w.catalog(), w.Has(feature.Conversions)
	for _, b := range batches {
		e := catalogstore.EffectOf(c, b.Mutations, ddl.SessionPrefix)
		f.others, f.admits = f.others || e.Shared, f.admits || e.Admits
		for _, id := range e.Tables {
			f.required = f.required.With(c.GroupOf(log.Partition{Table: id}))
		}
		if e.General || slices.ContainsFunc(e.Tables, w.fences.ControlsAccess) || w.writesAccess(b, !narrow) {
			f.required = log.AllGroups
		}
	}
	return f
}

// writesAccess reports whether b changes rows that decide who may read another group. With definitions,
// the rows of the catalog count too.
func (w *Writer) writesAccess(b *mutation.Batch, definitions bool) bool {
	last := log.TableID(0)
	for i := range b.Mutations {
		m := &b.Mutations[i]
		if m.Op == mutation.Check || m.Partition.Table == last {
			continue
		}
		if m.Partition.Table < catalog.FirstUserTable {
			if definitions && catalog.ChangesAccess(m) {
				return true
			}
		} else if last = m.Partition.Table; w.hasGroups() && (w.fences.ControlsAccess(last) || slices.ContainsFunc(w.catalog().CascadesTo(last), w.fences.ControlsAccess)) {
			return true
		}
	}
	return false
}

// eachGroup calls do concurrently for the groups that f requires, and with optional also for the others
// that have a leader. It returns the first error of a required group.
func (w *Writer) eachGroup(ctx context.Context, f fencing, optional bool, do func(context.Context, log.GroupID) error) error {
	var all errgroup.Group
	for i := range w.catalog().Groups() {
		switch g := log.GroupID(i + 1); {
		case f.required.Has(g):
			all.Go(func() error { return do(ctx, g) })
		case optional && w.Has(feature.Conversions) && w.fences.HasLeader(g):
			all.Go(func() error {
				ctx, cancel := context.WithCancel(ctx) // a proposal outlasts a deadline while its group is busy
				defer cancel()
				defer time.AfterFunc(optionalTimeout, cancel).Stop()
				_ = do(ctx, g) // the change does not depend on this group
				return nil
			})
		}
	}
	return all.Wait()
}

// fenceBefore makes the next entries of a group depend on the acknowledged writes of others, so that a grant
// does not reveal rows that were deleted before it.
func (w *Writer) fenceBefore(ctx context.Context, group log.GroupID, f fencing) error {
	if !w.writesFences() || f.required&^log.GroupSet(0).With(group) == 0 && !f.admits {
		return nil
	}
	ends, err := w.endsOf(ctx, f)
	if err != nil {
		return err
	}
	err = w.writeFence(ctx, catalog.AccessFence, group, ends)
	if problem.Is(err, problem.Timeout) {
		return errUnresponsive(group, err)
	}
	return err
}

// endsOf returns where the groups of fenceBefore end.
func (w *Writer) endsOf(ctx context.Context, f fencing) (ends log.Position, _ error) {
	var mu sync.Mutex
	err := w.eachGroup(ctx, f, f.admits, func(ctx context.Context, g log.GroupID) error {
		asking, cancel := context.WithTimeout(ctx, requiredTimeout)
		defer cancel()
		end, err := w.fences.Ends(asking, log.GroupSet(0).With(g))
		if err != nil && (errors.Is(asking.Err(), context.DeadlineExceeded) || problem.Is(err, problem.Timeout)) {
			return errUnresponsive(g, err)
		}
		mu.Lock()
		defer mu.Unlock()
		ends = ends.Max(end)
		return err
	})
	return ends, err
}

func errUnresponsive(g log.GroupID, cause error) error {
	return problem.New(problem.Overloaded, "this change needs Raft group %d, which does not respond", g).NothingWritten().
		WithHint("retry, or ask another node").Because(cause)
}

// fenceAfter makes the next entries of the other groups depend on a write to a group, so that a revocation
// hides the rows that are written after it. If at has no part for the group, all its applied writes count.
func (w *Writer) fenceAfter(ctx context.Context, group log.GroupID, f fencing, at log.Position) error {
	if f == (fencing{}) || !w.writesFences() {
		return nil
	}
	if at.Part(group).Index == 0 {
		at = w.locking.Position()
	}
	return w.fenceGroups(ctx, catalog.AccessFence, f, at.Part(group))
}

// fenceGroups writes a fence for an applied change to the groups of f.
func (w *Writer) fenceGroups(ctx context.Context, kind catalog.FenceKind, f fencing, written log.Part) error {
	ctx = context.WithoutCancel(ctx) // the write is in effect even if its client has left
	err := w.eachGroup(ctx, f, f.others, func(ctx context.Context, g log.GroupID) error {
		return w.writeFence(ctx, kind, g, log.PositionOf(written))
	})
	if err != nil {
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
	return w.fenceAfter(ctx, w.catalog().GroupOf(log.Partition{Table: table}), fencing{required: log.AllGroups}, log.Position{})
}

// ConfirmDefined is ConfirmUnchanged for a definition that cannot withdraw access. It skips the groups that do
// not respond.
func (w *Writer) ConfirmDefined(ctx context.Context) error {
	if !w.Has(feature.Conversions) {
		return w.ConfirmUnchanged(ctx, catalog.SystemTables)
	}
	return w.fenceAfter(ctx, 1, fencing{others: true}, log.Position{})
}

func (w *Writer) writeFence(ctx context.Context, kind catalog.FenceKind, group log.GroupID, needs log.Position) error {
	ms, err := w.fenceMutations(kind, group, needs)
	if err != nil || len(ms) == 0 {
		return err
	}
	batch := mutation.EncodeBatch(&mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
	o := log.ProposeOptions{FreesSpace: true} // it may accompany a DROP on a full disk
	receipt, err := w.send(ctx, group, batch, o)
	if problem.Is(err, problem.Timeout) && ctx.Err() == nil { // the leader may have changed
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
