// Package segment stores the changes of one Raft group in append-only files. A [Store] has one
// [Appender] and any number of readers, which see only published changes. Nothing is durable before
// [Store.Sync], and after a restart the Fold's bounds decide which bytes count. A [Cleaner] deletes
// and compacts files, and a [Staging] collects those of another node.
package segment

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/types"
)

// Store owns the segment files of all partitions. Nothing is opened before its first use.
type Store struct {
	fs           vfs.FS
	dir          string // segments/
	segmentBytes int64
	files        *fileCache
	bounds       bounds
	replacing    replaceLock // taken before the locks below
	writing      sync.Mutex  // held while segments are written or sealed

	applied atomic.Uint64 // the index up to which readers see everything
	written atomic.Uint64 // changes since the start
	moved   signal        // applied moved, or the log ended
	ended   atomic.Pointer[error]

	mu     sync.RWMutex
	tables map[types.TableID]*table

	unsynced struct {
		sync.Mutex
		segments map[*segment]struct{}
		dirs     map[string]struct{}
	}
	syncMu  sync.Mutex // one sync at a time: a second must not return before the first is done
	syncErr error      // guarded by syncMu: a sync after a failed one would prove nothing
}

// bounds is what the store asks the Fold: where partitions begin and end in its state, and what a
// batch holds.
type bounds interface {
	Start(p types.Partition) (types.Start, error)
	End(p types.Partition) (types.Offset, error)
	Unpack(p types.Partition, batch []byte) ([][]byte, error)
}

// table is the partitions of a table as far as they were used.
type table struct {
	id      types.TableID
	grown   signal        // a partition got changes, or the table is gone
	written atomic.Uint64 // changes since the start
	dropped atomic.Bool

	mu    sync.RWMutex
	parts map[types.PartitionID]*Partition
}

// New returns the Store in dir, whose segments are sealed at segmentBytes. It opens no file.
func New(fs vfs.FS, dir string, segmentBytes int64, limits FileLimits, b bounds) *Store {
	s := &Store{
		fs: fs, dir: dir, segmentBytes: segmentBytes, files: newFileCache(fs, limits),
		bounds: b, tables: make(map[types.TableID]*table),
	}
	s.unsynced.segments = make(map[*segment]struct{})
	s.unsynced.dirs = make(map[string]struct{})
	return s
}

// Close closes all files without syncing them.
func (s *Store) Close() { s.files.close() }

// Dir returns the directory of the segments.
func (s *Store) Dir() string { return s.dir }

// Applied returns the index up to which readers see everything.
func (s *Store) Applied() types.Index { return types.Index(s.applied.Load()) }

// SetApplied must be called after the end offsets are published, and before readers are woken.
func (s *Store) SetApplied(i types.Index) { s.applied.Store(uint64(i)) }

// Written returns the number of changes that were published since New.
func (s *Store) Written() uint64 { return s.written.Load() }

// WrittenTo is Written for one table.
func (s *Store) WrittenTo(t types.TableID) uint64 { return s.table(t).written.Load() }

// Readable reports false between Exchange and Reopen.
func (s *Store) Readable() bool {
	defer s.replacing.leave()
	return s.replacing.enter()
}

func (s *Store) tableDir(t types.TableID) string {
	return s.fs.PathJoin(s.dir, strconv.FormatUint(uint64(t), 10))
}

func (s *Store) partitionDir(id types.Partition) string {
	return s.fs.PathJoin(s.tableDir(id.Table), strconv.FormatUint(uint64(id.ID), 10))
}

func (s *Store) table(id types.TableID) *table {
	s.mu.RLock()
	t := s.tables[id]
	s.mu.RUnlock()
	if t != nil {
		return t
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.tables[id]; t != nil {
		return t
	}
	t = &table{id: id, parts: make(map[types.PartitionID]*Partition)}
	s.tables[id] = t
	return t
}

// Partition returns p, without looking at its files.
func (s *Store) Partition(id types.Partition) (*Partition, error) {
	t := s.table(id.Table)
	t.mu.RLock()
	p := t.parts[id.ID]
	t.mu.RUnlock()
	if p != nil {
		return p, nil
	}
	defer s.replacing.leave()
	open := s.replacing.enter()
	t.mu.Lock()
	defer t.mu.Unlock()
	if p := t.parts[id.ID]; p != nil {
		return p, nil
	}
	var start types.Start
	var end types.Offset
	if open { // else it was empty until now, and reopen asks
		// The appender makes a partition before the step that writes to it commits, so the Fold's
		// bounds are what is published.
		var err error
		if start, end, err = s.readBounds(id); err != nil {
			return nil, err
		}
	}
	p = &Partition{
		store: s, table: t, id: id, seed: partitionSeed(id),
		dir: s.partitionDir(id),
	}
	p.start.Store(&start)
	p.end.Store(uint64(end))
	t.parts[id.ID] = p
	return p, nil
}

// readBounds asks the Fold. The start comes first: it never moves beyond what the end was before.
func (s *Store) readBounds(id types.Partition) (types.Start, types.Offset, error) {
	start, err := s.bounds.Start(id)
	if err != nil {
		return types.Start{}, 0, fmt.Errorf("read start of partition %d of table %d: %w", id.ID, id.Table, err)
	}
	end, err := s.bounds.End(id)
	if err != nil {
		return types.Start{}, 0, fmt.Errorf("read end of partition %d of table %d: %w", id.ID, id.Table, err)
	}
	return start, end, nil
}

// createSegment makes seg's file and the directories above it.
func (s *Store) createSegment(seg *segment) error {
	p := seg.part
	if err := s.fs.MkdirAll(p.dir, 0o755); err != nil {
		return err
	}
	if err := s.createFile(seg); err != nil {
		return err
	}
	s.markDirs(p.dir, s.tableDir(p.id.Table), s.dir)
	return nil
}

// markDirs notes that names in them have changed.
func (s *Store) markDirs(dirs ...string) {
	s.unsynced.Lock()
	defer s.unsynced.Unlock()
	for _, dir := range dirs {
		s.unsynced.dirs[dir] = struct{}{}
	}
}

// createFile makes an empty file, or gives that of seg's spool a second name.
func (s *Store) createFile(seg *segment) error {
	if seg.spool != nil {
		return s.fs.Link(seg.spool.Path, seg.path)
	}
	f, err := s.fs.Create(seg.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return f.Close()
}

// markDirty notes that seg was written to. It comes after the write: a sync that takes the mark off
// covers it then.
func (s *Store) markDirty(seg *segment) {
	if seg.dirty.Load() {
		return
	}
	s.unsynced.Lock()
	defer s.unsynced.Unlock()
	seg.dirty.Store(true)
	s.unsynced.segments[seg] = struct{}{}
}

// Sync returns when everything written before the call is durable. After an error nothing
// is known of what is.
func (s *Store) Sync() error {
	s.syncMu.Lock()
	defer s.syncMu.Unlock()
	if s.syncErr == nil {
		s.syncErr = s.syncLocked()
	}
	return s.syncErr
}

// relieve syncs the segments if too many are open. Only then can their files be closed.
func (s *Store) relieve() error {
	if !s.files.crowded() {
		return nil
	}
	return s.Sync()
}

func (s *Store) syncLocked() error {
	files, dirs, err := s.takeUnsynced()
	if err != nil {
		return err
	}
	for _, f := range files {
		if serr := f.SyncData(); serr != nil && err == nil {
			err = fmt.Errorf("sync segment %s: %w", f.seg.path, serr)
		}
		s.files.release(f)
	}
	if err != nil {
		return err
	}
	for dir := range dirs {
		if err := durable.SyncDir(s.fs, dir); err != nil {
			return fmt.Errorf("sync folder %s: %w", dir, err)
		}
	}
	return nil
}

// takeUnsynced returns what the next sync has to cover. Files are acquired before their mark is
// taken off, or they could be closed in between.
func (s *Store) takeUnsynced() (files []*openFile, dirs map[string]struct{}, err error) {
	s.unsynced.Lock()
	defer s.unsynced.Unlock()
	for seg := range s.unsynced.segments {
		if seg.part.table.dropped.Load() {
			continue
		}
		f, err := s.files.acquire(seg)
		if err != nil {
			for _, f := range files {
				s.files.release(f)
			}
			return nil, nil, fmt.Errorf("sync segments: %w", err)
		}
		files = append(files, f)
	}
	for seg := range s.unsynced.segments {
		seg.dirty.Store(false) // a write from now on needs the next sync
	}
	dirs = s.unsynced.dirs
	s.unsynced.segments, s.unsynced.dirs = make(map[*segment]struct{}), make(map[string]struct{})
	return files, dirs, nil
}

// SaveIndexes writes what the index files of the segments appended to lack.
func (s *Store) SaveIndexes() error {
	for _, p := range s.loadedPartitions() {
		if err := s.saveIndexOf(p); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) saveIndexOf(p *Partition) error {
	defer s.replacing.leave()
	if !s.replacing.enter() || p.table.dropped.Load() { // some of its files may be gone
		return nil
	}
	return p.saveIndex()
}

func (s *Store) loadedPartitions() []*Partition {
	s.mu.RLock()
	defer s.mu.RUnlock()
	var parts []*Partition
	for _, t := range s.tables {
		t.mu.RLock()
		for _, p := range t.parts {
			parts = append(parts, p)
		}
		t.mu.RUnlock()
	}
	return parts
}

// Stop wakes all readers that wait. They and all that wait later get why as their error.
func (s *Store) Stop(why error) {
	s.ended.CompareAndSwap(nil, &why)
	s.WakeAll()
}

// WakeAll makes all waiting readers check their conditions again.
func (s *Store) WakeAll() {
	s.moved.broadcast()
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		t.wake()
	}
}

// Err returns the error that was passed to Stop, or nil.
func (s *Store) Err() error {
	if why := s.ended.Load(); why != nil {
		return *why
	}
	return nil
}

func (t *table) wake() {
	t.grown.broadcast()
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, p := range t.parts {
		p.grown.broadcast()
	}
}

// Partitions returns the partitions that have a directory, in order.
func (s *Store) Partitions() ([]types.Partition, error) {
	tables, err := fileio.ListNumbers(s.fs, s.dir, 32)
	if err != nil {
		return nil, err
	}
	var ids []types.Partition
	for _, t := range tables {
		parts, err := fileio.ListNumbers(s.fs, s.tableDir(types.TableID(t)), 16)
		if err != nil {
			return nil, err
		}
		for _, n := range parts {
			ids = append(ids, types.Partition{Table: types.TableID(t), ID: types.PartitionID(n)})
		}
	}
	return ids, nil
}
