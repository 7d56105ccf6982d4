package materializer

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/kafkarecord"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/readable"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// groupState is the state of one Raft group, and its log.Fold: the rows of the tables that live in
// the group, what system tables say of them, and the idempotency keys. Apply depends on nothing
// else.
type groupState struct {
	all     *Materializer
	id      log.GroupID
	open    Opener
	metrics *metrics
	backend storage.Backend
	step    *step
	dedup   *idempotency.Memory

	histories readable.Histories

	captures captures

	assign           func(log.GroupID, log.Assignment) // see OnAssignment; may be nil
	placed, unserved atomic.Bool                       // see SetPlaced; written with Materializer.joining held
	beforeDurable    atomic.Pointer[func() error]      // of the last Open

	// of the first group: the catalog; of others: copies of the definitions of their tables
	catalog atomic.Pointer[catalog.Catalog]
	blank   *catalog.Catalog // of the views that lack the group

	spans atomic.Pointer[tablespan.Set] // is replaced with mu held, before the catalog

	extents *extent.Set // as stored; belongs to apply

	// mu is held for writing while a step is committed and published, and for reading by those who
	// need parts of the state that belong together.
	mu      sync.RWMutex
	standIn atomic.Pointer[standIn] // is cleared with mu held, before the step becomes visible

	checkpoint checkpoint
	index      prometheus.Gauge // of the checkpoint; nil until it is first set
	restoring  bool             // the state is being replaced
	unfinished large.Records
	remembered idempotency.Stats
	ends       map[log.Partition]log.Offset // those asked for or written since Open
	bounds     topicBounds
	earlier    tablespan.Earlier
}

func newGroupState(all *Materializer, id log.GroupID, open Opener, metrics *metrics) *groupState {
	g := &groupState{all: all, id: id, open: open, metrics: metrics, dedup: &idempotency.Memory{}, ends: map[log.Partition]log.Offset{}}
	g.blank = g.emptyCatalog()
	g.catalog.Store(g.emptyCatalog())
	g.spans.Store(new(tablespan.Set))
	g.step = newStep(g)
	return g
}

func (m *Materializer) isOpen() bool {
	for _, g := range m.states() {
		g.mu.RLock()
		open := g.backend != nil
		g.mu.RUnlock()
		if !open {
			return false
		}
	}
	return true
}

// holds reports whether p lives in the group.
func (m *groupState) holds(p log.Partition) bool { return log.GroupOf(p, m.all.growth.initial) == m.id }

// home returns the group's partition of a system table that has one for each.
func (m *groupState) home(t log.TableID) log.Partition {
	return log.Partition{Table: t, ID: log.PartitionID(m.id - 1)}
}

// emptyCatalog is what the group knows before anything is defined.
func (m *groupState) emptyCatalog() *catalog.Catalog {
	if m.id > 1 {
		return catalog.NewCopies(m.all.growth.initial, m.id)
	}
	return catalog.New(m.all.growth.initial)
}

// Catalog returns the newest catalog that the group has applied.
func (m *groupState) Catalog() *catalog.Catalog { return m.catalog.Load() }

// Open implements log.Fold.
func (m *groupState) Open(beforeDurable func() error) (log.Checkpoint, error) {
	m.beforeDurable.Store(&beforeDurable)
	if m.backend != nil { // after Clear
		defer m.setRestoring(false)
		return log.Checkpoint{}, m.load()
	}
	backend, err := m.open(func() error { return (*m.beforeDurable.Load())() })
	if err != nil {
		return log.Checkpoint{}, fmt.Errorf("open state: %w", err)
	}
	m.mu.Lock()
	m.backend = backend
	m.mu.Unlock()
	if err := m.load(); err != nil {
		return log.Checkpoint{}, errors.Join(fmt.Errorf("open state: %w", err), backend.Close())
	}
	if m.all.isOpen() {
		m.all.notifyCatalog()
	}
	return m.checkpoint.Checkpoint, nil
}

// Begin implements log.Fold.
func (m *groupState) Begin() log.Step {
	m.step.begin()
	m.step.extents = m.extents
	m.step.large.Reset(m.unfinished)
	return m.step
}

// End implements log.Fold.
func (m *groupState) End(p log.Partition) (log.Offset, error) {
	m.mu.RLock()
	end, ok := m.ends[p]
	m.mu.RUnlock()
	if ok {
		return end, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if end, ok := m.ends[p]; ok {
		return end, nil
	}
	end, err := readEnd(m.backend, p)
	if err != nil {
		return 0, err
	}
	if m.Catalog().StoredTable(p.Table) != nil {
		m.ends[p] = end
	}
	return end, nil
}

// servedEnd is End for readers.
func (m *groupState) servedEnd(p log.Partition) (log.Offset, error) {
	end, err := m.End(p)
	return end, cmp.Or(m.require(), err) // afterwards, because the state is emptied only when it is not served
}

func readEnd(r storage.Reader, p log.Partition) (log.Offset, error) {
	raw, err := r.Value(statekey.Meta, statekey.End(p))
	if errors.Is(err, storage.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("read end of table %d, partition %d: %w", p.Table, p.ID, err)
	}
	return decodeEnd(raw)
}

// Unpack implements log.Fold.
func (*groupState) Unpack(_ log.Partition, batch []byte) ([][]byte, error) {
	return kafkarecord.Unpack(batch)
}

// Packed implements log.Fold.
func (*groupState) Packed(payload []byte) []log.Packed { return mutation.PackedBatches(payload) }

// Sync implements log.Fold.
func (m *groupState) Sync() error {
	if err := m.backend.Sync(); err != nil {
		return fmt.Errorf("sync state: %w", err)
	}
	return nil
}

// Close implements log.Fold.
func (m *groupState) Close() error {
	defer m.all.leases.limit(0)()
	if m.backend == nil {
		return nil
	}
	if err := errors.Join(m.releaseEarlier(), m.backend.Close()); err != nil {
		return fmt.Errorf("close state: %w", err)
	}
	return nil
}
