// Package revision keeps a write from being applied after the revocation of a privilege that it needs.
//
// A revision is an index in the first Raft group, which holds the privileges. A batch carries the
// revision that its node had applied when it checked them. Before a revocation is acknowledged, a fence
// makes every group require a revision that includes it. Apply rejects a batch with an older one, and
// the proposer checks it again. See docs/internals/decisions/0034.
package revision

import (
	"context"
	"math"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"kalamlog.dev/kalam/log"
)

// Gate has the revisions of a node. It is safe for concurrent use.
type Gate struct {
	applied  atomic.Uint64
	changes  atomic.Uint64
	required []atomic.Uint64     // by group, from the first
	fenced   []atomic.Uint64     // likewise
	legacy   *semaphore.Weighted // one unit for each Hold
}

// NewGate returns the Gate of a node with a number of Raft groups.
func NewGate(groups int) *Gate {
	return &Gate{required: make([]atomic.Uint64, groups), fenced: make([]atomic.Uint64, groups), legacy: semaphore.NewWeighted(math.MaxInt64)}
}

// Applied returns a revision that the node's catalog includes. Call it before checking privileges.
func (g *Gate) Applied() log.Index { return log.Index(g.applied.Load()) }

// SetApplied follows the publication of the catalog as of revision r.
func (g *Gate) SetApplied(r log.Index) { g.applied.Store(uint64(r)) }

// CatalogChanges returns a number of changes that the node's catalog includes. Call it before reading
// the catalog.
func (g *Gate) CatalogChanges() uint64 { return g.changes.Load() }

// SetCatalogChanges follows the publication of a catalog that has had n changes.
func (g *Gate) SetCatalogChanges(n uint64) { g.changes.Store(n) }

// Required returns the oldest revision that a group accepts.
func (g *Gate) Required(group log.GroupID) log.Index { return log.Index(g.required[group-1].Load()) }

// SetRequired records the fence of a group. Only that group's apply may call it.
func (g *Gate) SetRequired(group log.GroupID, r log.Index) { g.required[group-1].Store(uint64(r)) }

// Fenced returns the revision that the access fence of a group needs. It includes the acknowledged changes of
// the catalog that concern the group.
func (g *Gate) Fenced(group log.GroupID) log.Index { return log.Index(g.fenced[group-1].Load()) }

// SetFenced records the access fence of a group. Only that group's apply may call it.
func (g *Gate) SetFenced(group log.GroupID, r log.Index) { g.fenced[group-1].Store(uint64(r)) }

// isStale reports whether any group rejects revision r.
func (g *Gate) isStale(r log.Index) bool {
	for i := range g.required {
		if uint64(r) < g.required[i].Load() {
			return true
		}
	}
	return false
}

// Hold delays Drain while write runs. It replaces revisions below feature version 6.
func (g *Gate) Hold(ctx context.Context, write func() error) error {
	if g.legacy.Acquire(ctx, 1) == nil { // otherwise ctx has ended, and write proposes nothing
		defer g.legacy.Release(1)
	}
	return write()
}

// Drain returns when the current calls of Hold have returned, or when ctx ends.
func (g *Gate) Drain(ctx context.Context) {
	if g.legacy.Acquire(ctx, math.MaxInt64) == nil {
		g.legacy.Release(math.MaxInt64)
	}
}
