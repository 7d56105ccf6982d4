package datadir

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/layout"
)

// ReplaceDiverged gives dir the identity next and no data. It moves the files of the log of the
// replica old, and the entries with the given names, into a subdirectory. That is a data directory
// itself, and may have the only copy of some writes. After a crash, dir still has the identity old,
// and the call can be repeated.
func ReplaceDiverged(files vfs.FS, dir string, old, next Identity, others []string) (err error) {
	lock, err := Lock(files, dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	aside := files.PathJoin(dir, layout.DivergedPrefix+strconv.FormatUint(uint64(old.Replica), 10))
	if err := durable.MkdirAll(files, aside, 0o700); err != nil {
		return fmt.Errorf("make directory for the diverged replica: %w", err)
	}
	if err := writeIdentity(files, aside, old); err != nil {
		return err
	}
	names, err := files.List(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	for _, name := range names {
		if !isReplicaName(name) && !slices.Contains(others, name) {
			continue
		}
		if err := move(files, files.PathJoin(dir, name), files.PathJoin(aside, name)); err != nil {
			return fmt.Errorf("move the diverged replica aside: %w", err)
		}
	}
	if err := errors.Join(durable.SyncDir(files, aside), durable.SyncDir(files, dir)); err != nil {
		return fmt.Errorf("move the diverged replica aside: %w", err)
	}
	return WriteIdentity(files, dir, next)
}

func isReplicaName(name string) bool {
	switch name {
	case layout.ProgressFile, layout.GroupsDir, layout.RaftDir, layout.SegmentsDir, layout.SpoolsDir:
		return true
	}
	return IsTransferName(name)
}

// DivergedCopies returns the paths of the directories that ReplaceDiverged has left in dir.
func DivergedCopies(files vfs.FS, dir string) (paths []string) {
	names, _ := files.List(dir) // a directory that cannot be read has other problems to report
	for _, name := range names {
		if strings.HasPrefix(name, layout.DivergedPrefix) {
			paths = append(paths, files.PathJoin(dir, name))
		}
	}
	slices.Sort(paths)
	return paths
}
