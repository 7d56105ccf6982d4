package materializer

import (
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// fenceFeature follows the access and revision fences of a group.
type fenceFeature struct {
	apply.Base
	state *Materializer
}

// Write implements apply.Feature. The fence takes effect before the rows that follow it are visible.
func (f *fenceFeature) Write(t *catalog.Table, c *row.Change, _ log.Appender) error {
	if c.New == nil {
		return nil
	}
	r, err := t.DecodeRow(c.New)
	if err == nil {
		f.state.noteFence(r)
	}
	return err
}

// loadFences notes the fences in the stored state.
func (m *groupState) loadFences() error {
	m.all.revisions.SetRequired(m.id, 0)
	m.all.revisions.SetFenced(m.id, 0)
	t := m.Catalog().TableByID(catalog.SystemCluster)
	for e, err := range m.backend.Scan(statekey.Rows(t.ID, m.home(t.ID).ID), storage.Range{}) {
		if err != nil {
			return fmt.Errorf("read fences: %w", err)
		}
		r, err := keyedRow(t, e.Key, e.Value)
		if err != nil {
			return fmt.Errorf("read fences: %w", err)
		}
		m.all.noteFence(r.Row)
	}
	return nil
}

// noteFence records r, a row of system.cluster, if it is an access or revision fence.
func (m *Materializer) noteFence(r row.Row) {
	f, ok := catalog.FenceOf(r)
	if ok && f.Kind == catalog.RevisionFence {
		m.revisions.SetRequired(f.Group, f.Needs.Index)
	}
	if ok && f.Kind == catalog.MigrationFence {
		m.migrations.Require(f.Needs)
	}
	if !ok || f.Kind != catalog.AccessFence {
		return
	}
	if f.Needs.Group == 1 {
		m.revisions.SetFenced(f.Group, f.Needs.Index)
	}
	m.joining.Lock()
	defer m.joining.Unlock()
	needs := log.PositionOf(f.Needs)
	if before := m.accessFence.Load(); before != nil {
		needs = needs.Max(*before)
	}
	m.accessFence.Store(&needs)
}

// CatalogFence implements log.FencedFold.
func (m *Materializer) CatalogFence(groups log.GroupSet) (i log.Index, ok bool) {
	for g := range groups.All() {
		i = max(i, m.revisions.Fenced(g))
	}
	return i, m.features.Active() >= feature.Conversions
}

// AccessFence returns the position that this node must reach before its privileges and its rows
// belong together. ok is false if the caller need not wait: there is no fence, or it is root
// without an API token, who cannot lose privileges and must be able to inspect a lagging node.
func (m *Materializer) AccessFence(caller *identity.Caller) (needs log.Position, ok bool) {
	if p := m.accessFence.Load(); p != nil && !isIrrevocable(caller) {
		return *p, true
	}
	return needs, false
}

func isIrrevocable(c *identity.Caller) bool {
	l := &c.Login
	return c.Admin && c.Name == identity.Root.Name && l.Token == "" && l.By.Name == "" && !l.Foreign && !l.Assumed()
}

// Progress is the part of *log.Log that AwaitAccess uses.
type Progress interface {
	Covers(p log.Position) bool
	Wait(ctx context.Context, p log.Position) error
}

// accessTimeout bounds awaitFence. It allows for an election.
const accessTimeout = 5 * time.Second

// AwaitAccess waits until l covers AccessFence, and has all or nothing of each migration. Check the caller's
// privileges afterwards. It fails with problem.Overloaded if this node does not catch up in time.
func (m *Materializer) AwaitAccess(ctx context.Context, l Progress, caller *identity.Caller) error {
	return m.AwaitAccessTo(ctx, l, caller, func() log.GroupSet { return log.AllGroups })
}

// AwaitAccessTo is AwaitAccess for a request that reads only the catalog and the groups of scope.
func (m *Materializer) AwaitAccessTo(ctx context.Context, l Progress, caller *identity.Caller, scope func() log.GroupSet) error {
	if err := awaitWhole(ctx, m.migrations, l); err != nil && (ctx.Err() != nil || !isIrrevocable(caller)) {
		return err
	}
	needs, ok := m.AccessFence(caller)
	if !ok || l.Covers(needs) {
		return nil
	}
	return awaitFence(ctx, l, func() log.Position { return (log.CatalogGroup | scope()).Of(*m.accessFence.Load()) })
}

// awaitFence waits until l covers a position, which may advance meanwhile.
func awaitFence(ctx context.Context, l Progress, position func() log.Position) error {
	ctx, cancel := context.WithTimeoutCause(ctx, accessTimeout,
		problem.New(problem.Overloaded, "this node cannot check privileges, because one of its Raft groups is behind the others").
			WithHint("retry, or ask another node"))
	defer cancel()
	for needs := position(); !l.Covers(needs); needs = position() {
		if err := l.Wait(ctx, needs); ctx.Err() != nil {
			return context.Cause(ctx)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// UnmetFences returns the fences that need a position beyond that of the view.
func (v *View) UnmetFences() (all []catalog.Fence, _ error) {
	at := v.Position()
	for g := range v.Served().All() {
		for r, err := range v.Scan(v.catalog.TableByID(catalog.SystemCluster), log.PartitionID(g-1), storage.Range{}) {
			if err != nil {
				return nil, fmt.Errorf("read fences: %w", err)
			}
			if f, ok := catalog.FenceOf(r.Row); ok && !at.Covers(log.PositionOf(f.Needs)) {
				all = append(all, f)
			}
		}
	}
	return all, nil
}
