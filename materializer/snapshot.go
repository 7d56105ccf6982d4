package materializer

import (
	"errors"
	"fmt"
	"io"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/internal/statestream"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/storage"
)

// Prepare implements log.Fold. What it returns is a *groupView, which Release closes.
func (m *groupState) Prepare() (any, error) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.viewLocked()
}

// Save implements log.Fold. It returns log.ErrSnapshotStopped if stop is closed.
func (m *groupState) Save(view any, w io.Writer, stop <-chan struct{}) error {
	v, ok := view.(*groupView)
	if !ok {
		return fmt.Errorf("save snapshot: a view of type %T", view)
	}
	err := v.save(w, stop)
	switch {
	case err == nil || errors.Is(err, log.ErrSnapshotStopped):
		return err
	case errors.Is(err, storage.ErrStale):
		return fmt.Errorf("save snapshot: %w: %w", log.ErrSnapshotAborted, err)
	}
	return fmt.Errorf("save snapshot: %w", err)
}

// Release implements log.Fold.
func (m *groupState) Release(view any) error {
	v, ok := view.(*groupView)
	if !ok {
		return fmt.Errorf("release snapshot: a view of type %T", view)
	}
	return v.snapshot.Close()
}

// Save streams the state of a group as Restore reads it. It may be repeated: the bytes are the
// same. It returns log.ErrSnapshotStopped if stop is closed.
func (v *View) Save(group log.GroupID, w io.Writer, stop <-chan struct{}) error {
	return v.groups[group-1].save(w, stop)
}

func (v *groupView) save(w io.Writer, stop <-chan struct{}) error {
	return statestream.Write(w, v.snapshot, v.partitions(), appendCheckpoint(nil, v.at), stop)
}

// partitions returns the storage partitions that the group's catalog implies.
func (v *groupView) partitions() []storage.PartitionName {
	names := []storage.PartitionName{statekey.Meta}
	for _, r := range v.large {
		names = append(names, r.Storage())
	}
	for _, t := range v.catalog.StoredTables() {
		names = append(names, v.state.namesOf(t)...)
		if t.Topic == nil && t.ID >= catalog.FirstUserTable && v.state.holds(log.Partition{Table: t.ID}) && kafkastate.Exists(v.snapshot, t.ID) {
			names = append(names, statekey.Producers(t.ID))
		}
		if v.state.holds(log.Partition{Table: t.ID}) {
			names = append(names, featurePartitions(t)...)
			for _, ix := range t.IndexPlans() {
				names = append(names, ix.Partitions...)
			}
		}
	}
	return names
}

// Restore implements log.Fold. It is crash-safe: the old checkpoint goes first and durably, the new
// one comes last, and a state without checkpoint is emptied when
// it is opened.
// Readers are refused until it is done, and for good if it fails.
func (m *groupState) Restore(r io.Reader, stop <-chan struct{}) (log.Checkpoint, error) {
	m.setRestoring(true)
	before := m.Catalog()
	if err := m.clear(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := m.backend.Sync(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := readSnapshot(r, m.backend, stop); errors.Is(err, log.ErrSnapshotStopped) {
		return log.Checkpoint{}, err
	} else if err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := m.backend.Sync(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	if err := m.load(); err != nil {
		return log.Checkpoint{}, fmt.Errorf("restore: %w", err)
	}
	m.setRestoring(false)
	m.all.notifyDropped(m, before, idsOf(before.StoredTables()))
	m.all.notifyAgain()
	return m.checkpoint.Checkpoint, nil
}

// readSnapshot stores the partitions of a stream, and then its checkpoint.
func readSnapshot(r io.Reader, into statestream.Target, stop <-chan struct{}) error {
	raw, err := statestream.Read(r, into, stop)
	if err != nil {
		return err
	}
	if _, err := decodeCheckpoint(raw); err != nil {
		return err
	}
	return into.Put(statekey.Meta, []byte{statekey.MetaCheckpoint}, raw)
}
