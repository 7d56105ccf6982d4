package raftstore

import (
	"fmt"
	"sync"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// reopenableLog is tan behind a lock, so that it can be closed and opened while dragonboat runs.
// There is no other way to make tan leave a log file that is not full.
type reopenableLog struct {
	open    func() (raftio.ILogDB, error)
	removed sync.Map // by group: the index of the last RemoveEntriesTo

	mu     sync.RWMutex
	db     raftio.ILogDB
	closed bool
}

// reopenLocked panics after an error, as dragonboat does when its log store fails.
func (l *reopenableLog) reopenLocked() {
	err := l.db.Close()
	if err == nil {
		l.db, err = l.open()
	}
	if err != nil {
		go panic(fmt.Errorf("reopen the raft log: %w", err)) // the caller might recover
		select {}
	}
}

// Close implements raftio.ILogDB.
func (l *reopenableLog) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	return l.db.Close()
}

// RemoveEntriesTo implements raftio.ILogDB.
func (l *reopenableLog) RemoveEntriesTo(group, node, index uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	err := l.db.RemoveEntriesTo(group, node, index)
	if err == nil {
		l.removed.Store(group, index)
	}
	return err
}

// Name implements raftio.ILogDB.
func (l *reopenableLog) Name() string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.Name()
}

// BinaryFormat implements raftio.ILogDB.
func (l *reopenableLog) BinaryFormat() uint32 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.BinaryFormat()
}

// ListNodeInfo implements raftio.ILogDB.
func (l *reopenableLog) ListNodeInfo() ([]raftio.NodeInfo, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.ListNodeInfo()
}

// SaveBootstrapInfo implements raftio.ILogDB.
func (l *reopenableLog) SaveBootstrapInfo(group, node uint64, b raftpb.Bootstrap) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.SaveBootstrapInfo(group, node, b)
}

// GetBootstrapInfo implements raftio.ILogDB.
func (l *reopenableLog) GetBootstrapInfo(group, node uint64) (raftpb.Bootstrap, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.GetBootstrapInfo(group, node)
}

// SaveRaftState implements raftio.ILogDB.
func (l *reopenableLog) SaveRaftState(updates []raftpb.Update, worker uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.SaveRaftState(updates, worker)
}

// IterateEntries implements raftio.ILogDB.
func (l *reopenableLog) IterateEntries(entries []raftpb.Entry, size, group, node, low, high, maxSize uint64) ([]raftpb.Entry, uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.IterateEntries(entries, size, group, node, low, high, maxSize)
}

// ReadRaftState implements raftio.ILogDB.
func (l *reopenableLog) ReadRaftState(group, node, snapshot uint64) (raftio.RaftState, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.ReadRaftState(group, node, snapshot)
}

// CompactEntriesTo implements raftio.ILogDB.
func (l *reopenableLog) CompactEntriesTo(group, node, index uint64) (<-chan struct{}, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.CompactEntriesTo(group, node, index)
}

// SaveSnapshots implements raftio.ILogDB.
func (l *reopenableLog) SaveSnapshots(updates []raftpb.Update) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.SaveSnapshots(updates)
}

// GetSnapshot implements raftio.ILogDB.
func (l *reopenableLog) GetSnapshot(group, node uint64) (raftpb.Snapshot, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.GetSnapshot(group, node)
}

// RemoveNodeData implements raftio.ILogDB.
func (l *reopenableLog) RemoveNodeData(group, node uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.RemoveNodeData(group, node)
}

// ImportSnapshot implements raftio.ILogDB.
func (l *reopenableLog) ImportSnapshot(s raftpb.Snapshot, node uint64) error {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.db.ImportSnapshot(s, node)
}
