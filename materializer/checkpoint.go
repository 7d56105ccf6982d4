package materializer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/internal/viewcache"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/tablespan"
)

// commit writes a step's rows, its checkpoint and the end offsets in one batch, and publishes them:
// a View has either all of a step or nothing.
func (m *groupState) commit(s *step, c log.Checkpoint, ends map[log.Partition]log.Offset) error {
	next := checkpoint{Checkpoint: c, group: m.id, catalog: s.catalog.Version()}
	s.batch.Put(statekey.Meta, []byte{statekey.MetaCheckpoint}, appendCheckpoint(nil, next))
	for id, end := range ends {
		if s.catalog.StoredTable(id.Table) != nil {
			s.batch.Put(statekey.Meta, statekey.End(id), binary.AppendUvarint(nil, uint64(end)))
		}
	}
	s.extents.Store(s.batch, m.extents)
	m.setExtents(s.extents)
	var changed *catalog.Catalog
	if s.catalog != m.Catalog() {
		changed = s.catalog
		if err := m.all.grow(changed); err != nil {
			return fmt.Errorf("commit entry %d: %w", c.Index, err)
		}
	}
	if err := m.histories.Record(m.backend, m.checkpoint.Index, next.Index, s.samples, changed); err != nil {
		return fmt.Errorf("commit entry %d: %w", c.Index, err)
	}
	changes, err := m.catalogChanges(s.end)
	if err != nil {
		return fmt.Errorf("commit entry %d: %w", c.Index, err)
	}
	before, err := m.publish(s, next, ends, changes)
	if err != nil {
		s.views = viewcache.Cache{}
		return fmt.Errorf("commit entry %d: %w", c.Index, err)
	}
	m.takeCaptures(s.markers)
	m.all.readiness.Signal(s.woken)
	if before != s.catalog {
		m.all.readiness.Signal(s.changed)
		m.all.notifyDropped(m, before, s.changed)
		m.all.notifyCatalog()
	}
	if s.stopped {
		m.all.notifyAgain()
	}
	return nil
}

func (m *groupState) publish(s *step, next checkpoint, ends map[log.Partition]log.Offset, catalogChanges uint64) (before *catalog.Catalog, err error) {
	if offered := m.offerStandIn(); offered != nil {
		defer m.leave(offered)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.all.beforeCommit != nil {
		m.all.beforeCommit(m.id)
	}
	err = errors.Join(m.keepEarlierLocked(s), s.batch.Commit())
	if m.standIn.Store(nil); err != nil {
		return nil, err
	}
	m.spans.Store(s.spans)
	maps.Copy(m.ends, ends)
	m.bounds.forget(s.bounds)
	before = m.catalog.Load()
	if before != s.catalog {
		// The caller of publish holds mu, so a View has the joined catalog that goes with its rows.
		m.all.publish(m, s.catalog, s.changed)
		m.forgetEnds(s)
		m.bounds.forgetAll()
	}
	m.checkpoint = next
	m.remembered = m.dedup.Stats()
	m.noteIndex(next.Index, catalogChanges)
	m.publishLargeLocked(s.large.Records())
	if _, written := ends[migration.PartitionOf(m.id)]; written {
		return before, m.publishMigrationLocked()
	}
	return before, nil
}

// forgetEnds drops the ends of tables that s has dropped. The caller holds mu.
func (m *groupState) forgetEnds(s *step) {
	for _, id := range s.changed {
		if s.catalog.StoredTable(id) != nil {
			continue
		}
		// neither catalog may have the definition: the step can have made the table too
		maps.DeleteFunc(m.ends, func(p log.Partition, _ log.Offset) bool { return p.Table == id })
	}
}

// noteIndex sets the metric and the revisions. The caller holds mu, and has published the catalog.
func (m *groupState) noteIndex(i log.Index, catalogChanges uint64) {
	if m.id == 1 {
		m.all.revisions.SetCatalogChanges(catalogChanges)
		m.all.revisions.SetApplied(i)
	}
	if m.index == nil { // to find it by its label takes longer than to set it
		m.index = m.metrics.index.WithLabelValues(strconv.FormatUint(uint64(m.id), 10))
	}
	m.index.Set(float64(i))
}

// load reads the checkpoint, and the catalog and idempotency bounds that belong to it. A store
// without checkpoint, a new one or one whose Restore was cut off, is emptied.
func (m *groupState) load() error {
	m.step.keys.Reset()
	m.step.views = viewcache.Cache{}
	cp, err := readCheckpoint(m.backend)
	if err != nil {
		return err
	}
	switch {
	case cp.Index == 0:
		err = m.clear()
	case cp.group != m.id:
		err = fmt.Errorf("the state is that of group %d, not of %d", cp.group, m.id)
	default:
		err = m.createSystemPartitions(m.emptyCatalog())
	}
	if err != nil {
		return err
	}
	if err := errors.Join(m.loadFeatureVersion(), m.loadFences(), m.loadAssignments()); err != nil {
		return err
	}
	catalog, err := m.loadCatalog(cp.catalog)
	if err != nil {
		return err
	}
	if err := errors.Join(m.createSystemPartitions(catalog), m.all.grow(catalog)); err != nil {
		return err
	}
	spans, err := tablespan.Load(m.backend)
	unfinished, errLarge := large.Load(m.backend, m.id)
	extents, errExtents := extent.Load(m.backend)
	changes, errChanges := m.catalogChanges(func(p log.Partition) (log.Offset, error) { return readEnd(m.backend, p) })
	if err := errors.Join(err, errLarge, errExtents, errChanges, m.releaseEarlier(), m.dedup.Open(m.backend)); err != nil {
		return err
	}
	m.setExtents(extents)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spans.Store(spans)
	m.checkpoint = cp
	m.remembered = m.dedup.Stats()
	m.ends = map[log.Partition]log.Offset{}
	m.bounds.forgetAll()
	m.all.replace(m, catalog)
	m.noteIndex(cp.Index, changes)
	m.publishLargeLocked(unfinished)
	return m.publishMigrationLocked()
}

// readCheckpoint returns the zero checkpoint if there is none.
func readCheckpoint(r storage.Reader) (checkpoint, error) {
	raw, err := r.Value(statekey.Meta, []byte{statekey.MetaCheckpoint})
	if errors.Is(err, storage.ErrNotFound) || errors.Is(err, storage.ErrNoPartition) {
		return checkpoint{}, nil
	}
	if err != nil {
		return checkpoint{}, fmt.Errorf("read checkpoint: %w", err)
	}
	return decodeCheckpoint(raw)
}

// clear drops everything and makes the partitions that always exist.
func (m *groupState) clear() error {
	names, err := m.backend.Partitions()
	if err != nil {
		return fmt.Errorf("list state partitions: %w", err)
	}
	batch := m.backend.NewBatch()
	for _, name := range names {
		batch.DropPartition(name)
	}
	batch.CreatePartition(statekey.Meta)
	if err := batch.Commit(); err != nil {
		return fmt.Errorf("empty the state: %w", err)
	}
	return m.createSystemPartitions(m.emptyCatalog())
}

// createSystemPartitions makes the partitions of system tables that are missing: all in an empty
// state, those that are newer than the release that made it in another.
func (m *groupState) createSystemPartitions(c *catalog.Catalog) error {
	for t := range c.TablesIn(catalog.SystemNamespace) {
		for _, name := range m.namesOf(t) {
			if err := m.backend.CreatePartition(name); err != nil {
				return fmt.Errorf("make state of %s: %w", t.QualifiedName(), err)
			}
		}
	}
	return nil
}

// namesOf returns the storage partitions that t has in the group.
func (m *groupState) namesOf(t *catalog.Table) []storage.PartitionName {
	switch {
	case t.Topic != nil && m.holds(log.Partition{Table: t.ID}):
		return []storage.PartitionName{statekey.Producers(t.ID)}
	case t.Kind == catalog.Stream:
		return nil
	}
	var names []storage.PartitionName
	for i := range log.PartitionID(t.Partitions) {
		if m.holds(log.Partition{Table: t.ID, ID: i}) {
			names = append(names, t.StatePartition(i))
		}
	}
	return names
}

// loadCatalog folds the current rows of the catalog's tables, or of the copies that a group has of
// its part.
func (m *groupState) loadCatalog(version uint64) (*catalog.Catalog, error) {
	loader, sources := catalogstore.NewLoader(m.emptyCatalog(), version), catalogstore.SourcePartitions()
	if m.id > 1 {
		sources = []log.Partition{m.home(catalog.SystemDefinitions)}
	}
	for _, p := range sources {
		for e, err := range m.backend.Scan(statekey.Rows(p.Table, p.ID), storage.Range{}) {
			if err != nil {
				return nil, fmt.Errorf("read catalog: %w", err)
			}
			state, _, err := row.DecodeStored(e.Value)
			if err != nil {
				return nil, fmt.Errorf("read catalog: %w", err)
			}
			if err := loader.Add(p.Table, e.Key, state); err != nil {
				return nil, fmt.Errorf("read catalog: %w", err)
			}
		}
	}
	return loader.Catalog(), nil
}
