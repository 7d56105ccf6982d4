package raftstore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// RemoveLog deletes the files of a replica whose data dragonboat has removed. tan would keep the last
// log file, with its rows, and keep it open. The writes of the other groups wait meanwhile.
func (s *Store) RemoveLog(group, replica uint64) (err error) {
	s.wrapped.forget(group)
	l := s.db
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return fs.ErrClosed
	}
	l.removed.Delete(group)
	l.reopenLocked() // tan opens the files of a replica on first use
	return removeLogs(s.options.Dir, group, func(id uint64) bool { return id == replica })
}

func (l *logDB) forget(group uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.postponed, group)
	delete(l.saved, group)
	delete(l.recent, group)
	delete(l.readDisk, group)
}

// RemoveFormer deletes the Raft logs of the replicas that r no longer has, which a crash has left in dir.
// It must precede NewHost.
func RemoveFormer(dir string, r Replica) error {
	for group, placed := range r.Placed {
		if err := removeLogs(dir, group, func(id uint64) bool { return id != placed.ID }); err != nil {
			return err
		}
	}
	return nil
}

// removeLogs deletes the logs and the snapshots of the matching replicas of a group.
func removeLogs(dir string, group uint64, matches func(replica uint64) bool) error {
	for folder, prefix := range map[string]string{"tandb": "node", "snapshot-part-*": "snapshot"} {
		names, err := fs.Glob(os.DirFS(dir), fmt.Sprintf("*/*/%s/%s-%d-*", folder, prefix, group))
		for _, name := range names {
			var replica uint64
			path := filepath.Join(dir, name)
			if _, bad := fmt.Sscanf(filepath.Base(name), fmt.Sprintf("%s-%d-%%d", prefix, group), &replica); bad == nil && matches(replica) {
				err = errors.Join(err, os.RemoveAll(path), durable.SyncDir(vfs.Default, filepath.Dir(path)))
			}
		}
		if err != nil {
			return fmt.Errorf("remove the raft log of group %d: %w", group, err)
		}
	}
	return nil
}
