package writeback

import (
	"fmt"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/concurrent/cow"
	"kalamlog.dev/kalam/materializer/storage"
)

// stage is a state of the base. If views read a stage while a flush changes the base, changed has
// the old values of the keys that the flush changes. It is set before the base is written. So a
// reader that reads first the base and then the stages finds the values of its own stage.
type stage struct {
	number  uint64
	changed *layer // set before next
	next    atomic.Pointer[stage]
}

// view reads one state of the store. While it is open, no space that it may read is removed from
// the base.
type view struct {
	b          *Backend
	partitions partitionSet
	epoch      uint64
	layers     []*layer // writes that the base did not have, the newest first; immutable

	// at is the stage of the base that the view reads. It is nil for a lookup, which reads the
	// newest values, and once the view is closed or stale.
	at atomic.Pointer[stage]

	stale atomic.Bool
}

// views has all open views.
type views struct {
	mu      sync.Mutex
	open    map[*view]struct{}
	closing bool
	drained chan struct{} // closed once closing is set and none is open
}

func newViews() *views { return &views{open: map[*view]struct{}{}, drained: make(chan struct{})} }

func (v *views) enter(one *view) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.open[one] = struct{}{}
}

func (v *views) leave(one *view) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.open, one)
	if v.closing && len(v.open) == 0 {
		close(v.drained)
	}
}

// drain returns a channel that is closed as soon as no view is open. It must be called only once,
// when no view can enter any more.
func (v *views) drain() <-chan struct{} {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.closing = true; len(v.open) == 0 {
		close(v.drained)
	}
	return v.drained
}

// oldest returns the lowest epoch of the open views, or the argument none if no view is open.
func (v *views) oldest(none uint64) uint64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	for one := range v.open {
		none = min(none, one.epoch)
	}
	return none
}

// pinned reports whether an open view reads a stage of the base.
func (v *views) pinned() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for one := range v.open {
		if one.at.Load() != nil {
			return true
		}
	}
	return false
}

// trim makes the oldest views stale until the memory that is kept for the others is at most limit
// bytes. newest is a layer that is in memory anyway, so it does not count.
func (v *views) trim(limit int, newest *layer) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for {
		var oldest *stage
		for one := range v.open {
			if at := one.at.Load(); at != nil && (oldest == nil || at.number < oldest.number) {
				oldest = at
			}
		}
		if oldest == nil || v.keptLocked(oldest, newest) <= limit {
			return
		}
		for one := range v.open {
			if one.at.Load() == oldest {
				one.stale.Store(true)
				one.at.Store(nil)
			}
		}
	}
}

// keptLocked returns approximately how many bytes are kept for the views of stage oldest and later
// ones. These are the old values of changed keys, and layers that only views still have. Copies of
// a layer count once, because they share most of their memory.
func (v *views) keptLocked(oldest *stage, newest *layer) int {
	kept := 0
	for at, next := oldest, oldest.next.Load(); next != nil; at, next = next, next.next.Load() {
		kept += at.changed.bytes
	}
	layers := map[*origin]int{}
	for one := range v.open {
		if one.at.Load() == nil {
			continue
		}
		for _, l := range one.layers {
			if l.origin != newest.origin {
				layers[l.origin] = max(layers[l.origin], l.bytes)
			}
		}
	}
	for _, n := range layers {
		kept += n
	}
	return kept
}

// view opens a view of the store as it is now. The caller must close it.
func (b *Backend) view() (*view, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return nil, storage.ErrClosed
	}
	if b.shared == nil {
		b.shared = b.active.copy()
	}
	v := &view{b: b, partitions: b.partitions, epoch: b.epoch, layers: []*layer{b.shared}}
	if b.frozen != nil {
		v.layers = append(v.layers, b.frozen)
	}
	v.at.Store(b.stage)
	b.views.enter(v)
	return v, nil
}

func (v *view) close() {
	v.at.Store(nil)
	v.b.views.leave(v)
}

// changed returns the values that keys had in the view's stage and that flushes have changed since,
// the oldest change first. It must be called after the base was read.
func (v *view) changed() ([]*layer, error) {
	at := v.at.Load()
	if v.stale.Load() || at == nil {
		return nil, fmt.Errorf("read: %w", storage.ErrStale)
	}
	var changed []*layer
	for next := at.next.Load(); next != nil; at, next = next, next.next.Load() {
		changed = append(changed, at.changed)
	}
	return changed, nil
}

func (v *view) space(p storage.PartitionName) (Space, error) {
	return v.partitions.space(p)
}

// partitionSet has the partitions that exist, with the IDs of their spaces. It is replaced, never
// changed.
type partitionSet struct {
	cow.Map[storage.PartitionName, uint64]
}

func (set partitionSet) space(p storage.PartitionName) (Space, error) {
	id, ok := set.Get(p)
	if !ok {
		return Space{}, fmt.Errorf("access %q: %w", p, storage.ErrNoPartition)
	}
	return Space{ID: id, Name: p}, nil
}

func (set partitionSet) with(p storage.PartitionName, id uint64) partitionSet {
	next := partitionSet{set.Clone()}
	next.Set(p, id)
	return next
}

func (set partitionSet) without(p storage.PartitionName) partitionSet {
	next := partitionSet{set.Clone()}
	next.Delete(p)
	return next
}

// value returns the value of a key of the base as the view sees it, nil if there is none.
func (v *view) value(s Space, key []byte) ([]byte, error) {
	for _, l := range v.layers {
		if c, ok := l.find(s.ID, key); ok {
			return c.value, nil
		}
	}
	found, err := v.b.lookUp(s, [][]byte{key})
	if err != nil {
		return nil, err
	}
	changed, err := v.changed()
	if err != nil {
		return nil, err
	}
	for _, l := range changed {
		if c, ok := l.find(s.ID, key); ok {
			return c.value, nil
		}
	}
	return found[0], nil
}

// lookUp returns the values that keys have in the base. The keys are sorted. A value is nil if the
// base does not have the key. lookUp then checks the records around the key, to make sure that it
// was not lost.
func (b *Backend) lookUp(s Space, keys [][]byte) ([][]byte, error) {
	isNew := b.isNew(s)
	values := make([][]byte, len(keys))
	err := b.base.Read(func(r Reader) error {
		records, err := r.Values(s, keys)
		if err != nil {
			return err
		}
		var missing [][]byte
		for i, record := range records {
			if record == nil {
				missing = append(missing, keys[i])
				continue
			}
			if _, values[i], err = openRecord(s, keys[i], record); err != nil {
				return err
			}
		}
		return b.proveMissing(r, s, missing, isNew)
	})
	if err != nil {
		return nil, b.found(err)
	}
	return values, nil
}

func (b *Backend) proveMissing(r Reader, s Space, keys [][]byte, isNew bool) error {
	if len(keys) == 0 {
		return nil
	}
	around, err := r.Around(s, keys)
	if err != nil {
		return err
	}
	for i, a := range around {
		n, err := checkAround(s, keys[i], a)
		if err != nil {
			return err
		}
		if n.at != nil {
			return damage(s, "key %x is found by one way and not by another", keys[i])
		}
		if !n.hasHead && !isNew {
			return damage(s, "its head is missing")
		}
	}
	return nil
}
