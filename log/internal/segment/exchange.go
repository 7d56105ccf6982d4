package segment

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
)

// installText is what the mark holds.
const installText = "kalam taking 1\n"

// EndInstall durably removes the mark. From then on a state that is older than the progress file
// says is damage.
func (s *Store) EndInstall() error {
	err := s.fs.Remove(s.dir + layout.InstallSuffix)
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

// Installing reports whether the mark is there.
func (s *Store) Installing() (bool, error) {
	data, err := fileio.ReadFile(s.fs, s.dir+layout.InstallSuffix)
	if oserror.IsNotExist(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the mark of a snapshot: %w", err)
	}
	if string(data) != installText {
		return false, &fileio.CorruptionError{Path: s.dir + layout.InstallSuffix, Err: errors.New("mark of an unknown format")}
	}
	return true, nil
}

// shut keeps readers away from the files until Reopen. It makes every partition that has files
// known before, so that Start and End go on answering.
func (s *Store) shut() error {
	ids, err := s.Partitions()
	if err != nil {
		return err
	}
	for _, id := range ids {
		// the state may be the rest of one that was being replaced before, and know nothing
		_, _ = s.Partition(id)
	}
	s.replacing.close()
	return nil
}

// Exchange excludes readers until Reopen, durably marks the installation of a snapshot until
// EndInstall, and replaces the segments by those in fresh. If fresh is gone, an interrupted
// installation has already moved it.
func (s *Store) Exchange(fresh string) error {
	if err := s.shut(); err != nil {
		return err
	}
	if err := fileio.ReplaceFile(s.fs, s.dir+layout.InstallSuffix, []byte(installText)); err != nil {
		return fmt.Errorf("mark the snapshot being installed: %w", err)
	}
	if _, err := s.fs.Stat(fresh); oserror.IsNotExist(err) {
		return nil
	}
	s.syncMu.Lock() // a checkpoint may be syncing what goes away
	defer s.syncMu.Unlock()
	old := s.dir + layout.OldSuffix
	if err := fileio.RemoveAll(s.fs, old); err != nil {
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

// Exclude keeps readers away from the files for good.
func (s *Store) Exclude() { s.replacing.close() }

// Reopen reads the bounds of the new segments and lets readers in.
func (s *Store) Reopen() error { return s.replacing.openAfter(s.reopenAll) }

func (s *Store) reopenAll() error {
	for _, p := range s.loadedPartitions() {
		start, end, err := s.readBounds(p.id)
		if err != nil {
			return err
		}
		p.reopen(start, end)
	}
	return nil
}

// UndoExchange moves the old segments back if the node stopped between the two renames of
// Store.Exchange. Without the installation marker, a directory with an old name may be an outdated
// copy, so it is left alone.
func UndoExchange(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(dir); !oserror.IsNotExist(err) {
		return err
	}
	if _, err := fs.Stat(dir + layout.InstallSuffix); oserror.IsNotExist(err) {
		return nil
	}
	for _, old := range []string{dir + layout.OldSuffix, dir + layout.FormerOldSuffix} {
		if _, err := fs.Stat(old); err == nil {
			return fs.Rename(old, dir)
		}
	}
	return nil
}

// MakeDir durably creates dir, and removes a snapshot stream that was not installed.
func MakeDir(fs vfs.FS, dir string) error {
	if err := fileio.RemoveAll(fs, dir+layout.RestoreSuffix); err != nil {
		return err
	}
	if err := fs.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("make segment folder: %w", err)
	}
	if err := durable.SyncDir(fs, fs.PathDir(dir)); err != nil {
		return fmt.Errorf("sync data directory: %w", err)
	}
	return nil
}

// replaceLock keeps readers away from the segment files while a snapshot replaces them: from before
// the first file is moved until the ends of the partitions are those of the new files. A user of
// the files enters for one short step at a time, and looks up partitions before.
type replaceLock struct {
	mu   sync.RWMutex
	shut bool
}

// enter reports whether the files may be used until leave is called. The caller calls leave in
// either case.
func (l *replaceLock) enter() (open bool) {
	l.mu.RLock()
	return !l.shut
}

func (l *replaceLock) leave() { l.mu.RUnlock() }

// close refuses further users and returns when no file is in use.
func (l *replaceLock) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shut = true
}

// openAfter calls ready and, if that succeeds, lets users enter again.
func (l *replaceLock) openAfter(ready func() error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := ready()
	l.shut = l.shut && err != nil
	return err
}

// alone calls f while no goroutine uses a file, unless a snapshot replaces them.
func (l *replaceLock) alone(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.shut {
		f()
	}
}

// ErrInstalling is what readers of the log get while a snapshot replaces it.
func ErrInstalling() error {
	return problem.New(problem.Overloaded, "this node is installing a snapshot from another node and has no log until then").
		WithHint("ask another node, or this one again in a moment")
}
