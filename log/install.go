package log

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/errors/oserror"
	"github.com/klauspost/compress/zstd"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// restoreSnapshot replaces everything by what r streams. The segments are exchanged first: should
// the node stop before the Fold is, its old state finds the same changes in the new segments, and
// dragonboat restores again. From then until the new state is durable a mark says why the state may
// be empty.
func (r *replica) restoreSnapshot(in io.Reader, stop <-chan struct{}) error {
	if err := r.failure.err(); err != nil {
		return err
	}
	err := r.restoreAll(bufio.NewReaderSize(in, scanChunk), stop)
	if err != nil && !errors.Is(err, ErrSnapshotStopped) {
		r.failure.fail(fmt.Errorf("restore snapshot: %w", err))
	}
	return err
}

func (r *replica) restoreAll(in *bufio.Reader, stop <-chan struct{}) error {
	r.drops.hold() // what is deleted by its name must not be another file by then
	defer r.drops.release()
	if isReference(in) {
		return r.installTransferred(in, stop)
	}
	fresh := r.store.dir + restoreSuffix
	if err := r.store.receive(in, fresh, stop); err != nil {
		return err
	}
	return r.install(fresh, in, stop)
}

// installTransferred installs the complete replica that a reference names.
func (r *replica) installTransferred(reference io.Reader, stop <-chan struct{}) error {
	index, err := readReference(reference)
	if err != nil {
		return err
	}
	fs, dir := r.store.fs, r.store.completeDir(index)
	state := &pieceReader{fs: fs, dir: fs.PathJoin(dir, stagedState)}
	list, err := fileio.ReadFile(fs, fs.PathJoin(dir, stagedList))
	if err == nil {
		err = json.Unmarshal(list, &state.pieces)
	}
	if err != nil {
		return &CorruptionError{Path: dir, Err: fmt.Errorf("the replica that this node has received cannot be read; "+
			"replace the node with \"kalam cluster replace\": %w", err)}
	}
	if state.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1)); err != nil {
		return err
	}
	defer state.decoder.Close()
	return r.install(fs.PathJoin(dir, stagedSegments), state, stop)
}

// install replaces the segments by those in fresh, and the state by the Fold's stream.
func (r *replica) install(fresh string, state io.Reader, stop <-chan struct{}) error {
	r.changing.Lock()
	defer r.changing.Unlock()
	if err := r.store.shut(); err != nil {
		return err
	}
	if err := r.store.beginInstall(); err != nil {
		return err
	}
	if err := r.store.exchange(fresh); err != nil {
		return err
	}
	c, err := r.fold.Restore(state, stop)
	if err != nil {
		return err
	}
	if least := r.progress.durable(); c.Index < least {
		return fmt.Errorf("the snapshot is of index %d, the state had %d before", c.Index, least)
	}
	r.metrics.received.Inc() // before anybody reads what has come
	if err := errors.Join(r.loadGaps(), r.store.endInstall()); err != nil {
		return err
	}
	return r.adopt(c)
}

// adopt lets readers and the appender go on from a state that was installed.
func (r *replica) adopt(c Checkpoint) error {
	r.required.Store(0)
	r.setCheckpoint(c)
	r.applying.Store(uint64(c.Index))
	r.appender = newAppender(r.store)
	if err := r.store.reopen(); err != nil {
		return err
	}
	r.store.applied.Store(uint64(c.Index))
	cut, err := r.cutPartitions()
	if err != nil {
		return err
	}
	r.prefixes.add(cut)
	if err := r.hideTrimmed(); err != nil {
		return err
	}
	r.store.wakeAll()
	r.restored.Add(1)
	return r.progress.setApplied(c.Index)
}

// Folders beside segments/ while a snapshot takes its place.
const (
	restoreSuffix = ".restore"
	oldSuffix     = ".replaced"
	installSuffix = ".taking" // a file: the mark of a snapshot being installed
)

// installText is what the mark holds.
const installText = "kalam taking 1\n"

// beginInstall durably marks that a snapshot is about to replace the state.
func (s *store) beginInstall() error {
	if err := fileio.ReplaceFile(s.fs, s.dir+installSuffix, []byte(installText)); err != nil {
		return fmt.Errorf("mark the snapshot being installed: %w", err)
	}
	return nil
}

// endInstall durably removes the mark. From then on a state that is older than the progress file
// says is damage.
func (s *store) endInstall() error {
	err := s.fs.Remove(s.dir + installSuffix)
	if oserror.IsNotExist(err) {
		return nil
	}
	if err == nil {
		err = durable.SyncDir(s.fs, s.fs.PathDir(s.dir))
	}
	if err != nil {
		return fmt.Errorf("remove the mark of a snapshot: %w", err)
	}
	return nil
}

// installing reports whether the mark is there.
func (s *store) installing() (bool, error) {
	data, err := fileio.ReadFile(s.fs, s.dir+installSuffix)
	if oserror.IsNotExist(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the mark of a snapshot: %w", err)
	}
	if string(data) != installText {
		return false, &CorruptionError{Path: s.dir + installSuffix, Err: errors.New("mark of an unknown format")}
	}
	return true, nil
}

// shut keeps readers away from the files until reopen. It makes every partition that has files
// known before, so that Start and End go on answering.
func (s *store) shut() error {
	ids, err := s.listPartitions()
	if err != nil {
		return err
	}
	for _, id := range ids {
		// the state may be the rest of one that was being replaced before, and know nothing
		_, _ = s.partition(id)
	}
	s.replacing.close()
	return nil
}

// exchange replaces the segments by those in fresh. If fresh is gone, an installation that was
// interrupted has done so.
func (s *store) exchange(fresh string) error {
	if _, err := s.fs.Stat(fresh); oserror.IsNotExist(err) {
		return nil
	}
	s.syncMu.Lock() // a checkpoint may be syncing what goes away
	defer s.syncMu.Unlock()
	old := s.dir + oldSuffix
	if err := removeAll(s.fs, old); err != nil {
		return err
	}
	s.unsynced.Lock()
	clear(s.unsynced.segments)
	clear(s.unsynced.dirs)
	s.unsynced.Unlock()
	for _, move := range [][2]string{{s.dir, old}, {fresh, s.dir}} {
		if err := s.fs.Rename(move[0], move[1]); err != nil {
			return fmt.Errorf("exchange segments: %w", err)
		}
	}
	if err := durable.SyncDir(s.fs, s.fs.PathDir(s.dir)); err != nil {
		return fmt.Errorf("exchange segments: %w", err)
	}
	return s.fs.RemoveAll(old)
}

// reopen reads the bounds of the new segments and lets readers in.
func (s *store) reopen() error { return s.replacing.openAfter(s.reopenAll) }

func (s *store) reopenAll() error {
	for _, p := range s.loadedPartitions() {
		start, end, err := s.readBounds(p.id)
		if err != nil {
			return err
		}
		p.reopen(start, end)
	}
	return nil
}
