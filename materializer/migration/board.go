package migration

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/log"
)

// Progress is the part of *log.Log that a Board uses.
type Progress interface {
	Covers(p log.Position) bool
	Wait(ctx context.Context, p log.Position) error
}

// Board shows the records and fences of migrations, as far as this node has applied them. It is safe for
// concurrent use.
type Board struct {
	mu      sync.Mutex // serializes update
	current atomic.Pointer[posting]
	driven  sync.Map // the IDs that this node is committing
}

type posting struct {
	records  map[log.GroupID]*Record
	needs    log.Position
	replaced chan struct{}
}

// NewBoard returns an empty Board.
func NewBoard() *Board {
	b := new(Board)
	b.current.Store(&posting{records: make(map[log.GroupID]*Record), replaced: make(chan struct{})})
	return b
}

func (b *Board) update(change func(*posting)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old := b.current.Load()
	next := &posting{maps.Clone(old.records), old.needs, make(chan struct{})}
	change(next)
	b.current.Store(next)
	close(old.replaced)
}

// Publish replaces the Record of a group. r may be nil.
func (b *Board) Publish(g log.GroupID, r *Record) { b.update(func(p *posting) { p.records[g] = r }) }

// Require records a fence. It must precede the Publish for the same entry.
func (b *Board) Require(needs log.Part) {
	b.update(func(p *posting) { p.needs = p.needs.Max(log.PositionOf(needs)) })
}

// Drive records that this node is committing a migration, until end is called.
func (b *Board) Drive(id string) (end func()) {
	b.driven.Store(id, nil)
	return func() { b.driven.Delete(id) }
}

// IsDriven reports whether this node is committing a migration.
func (b *Board) IsDriven(id string) bool {
	_, driven := b.driven.Load(id)
	return driven
}

// Pending returns the migration that has frozen the catalog, or nil. changed is closed when the Board changes.
func (b *Board) Pending() (r *Record, changed <-chan struct{}) {
	p := b.current.Load()
	return p.records[1], p.replaced
}

// Verdict returns the ID of the last migration that a group has committed or aborted, or "".
func (b *Board) Verdict(g log.GroupID) string {
	if r := b.current.Load().records[g]; r != nil {
		return r.ID
	}
	return ""
}

// IsDecided reports whether a migration is committed in its group, but still pending in the first one.
func (b *Board) IsDecided() bool {
	records := b.current.Load().records
	pending := records[1]
	if pending == nil {
		return false
	}
	verdict := records[pending.Group]
	return verdict != nil && verdict.ID == pending.ID && verdict.Committed
}

// IsWhole reports whether this node has applied both halves of each migration of which it has applied one.
func (b *Board) IsWhole(l Progress) bool {
	needs := b.current.Load().needs
	return needs.IsZero() || l.Covers(needs) && !b.IsDecided() // in this order, because the fence reveals the record
}

// AwaitWhole waits until IsWhole holds.
func (b *Board) AwaitWhole(ctx context.Context, l Progress) error {
	for p := b.current.Load(); !b.IsWhole(l); p = b.current.Load() {
		if err := l.Wait(ctx, p.needs); err != nil {
			return err
		}
		if !b.IsDecided() {
			continue
		}
		if err := awaitChange(ctx, p.replaced); err != nil {
			return err
		}
	}
	return nil
}

// AwaitEnd waits for the migration that is pending now.
func (b *Board) AwaitEnd(ctx context.Context) error {
	awaited, changed := b.Pending()
	for r := awaited; r != nil && r.ID == awaited.ID; r, changed = b.Pending() {
		if err := awaitChange(ctx, changed); err != nil {
			return err
		}
	}
	return nil
}

func awaitChange(ctx context.Context, changed <-chan struct{}) error {
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
