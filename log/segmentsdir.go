package log

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// formerOldSuffix is the oldSuffix of earlier releases. Operators give their own copies this name
// too, so such a directory is never removed.
const formerOldSuffix = ".old"

// openSegmentsDir prepares the group's segment directory and creates its store.
func (g *group) openSegmentsDir() error {
	o := &g.log.options
	dir := o.FS.PathJoin(g.dir, segmentsDir)
	if err := undoExchange(o.FS, dir); err != nil {
		return fmt.Errorf("undo the interrupted exchange of %s: %w", dir, err)
	}
	_, err := o.FS.Stat(o.FS.PathJoin(g.dir, progressFileName))
	used := !oserror.IsNotExist(err) // openProgress reports any other error

	// Only the first group always has segments. The directory of another group may be empty, and some
	// tools do not copy empty directories.
	if _, err := o.FS.Stat(dir); oserror.IsNotExist(err) && used && g.id == firstGroup {
		return fmt.Errorf("the directory %s is missing: %s", dir, lostFileAdvice)
	}
	if err := makeSegmentsDir(o.FS, dir); err != nil {
		return err
	}
	g.store = newStore(o.FS, dir, o.SegmentBytes, o.fileLimits(), g.fold)
	if used {
		return nil
	}
	return g.refuseBareSegments()
}

// lostFileAdvice ends the messages about files that a data directory has lost.
const lostFileAdvice = `if this node has peers, replace it with "kalam cluster replace", else restore a backup`

// undoExchange moves the old segments back if the node stopped between the two renames of
// store.exchange. Without the installation marker, a directory with an old name may be an outdated
// copy, so it is left alone.
func undoExchange(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(dir); !oserror.IsNotExist(err) {
		return err
	}
	if _, err := fs.Stat(dir + installSuffix); oserror.IsNotExist(err) {
		return nil
	}
	for _, old := range []string{dir + oldSuffix, dir + formerOldSuffix} {
		if _, err := fs.Stat(old); err == nil {
			return fs.Rename(old, dir)
		}
	}
	return nil
}

// makeSegmentsDir durably creates dir, and removes a snapshot stream that was not installed.
func makeSegmentsDir(fs vfs.FS, dir string) error {
	if err := removeAll(fs, dir+restoreSuffix); err != nil {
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

// removeReplaced removes the old segments that an interrupted exchange has left. It is called only
// after the state and the Raft log have opened, because an operator may need them to repair a node
// that refuses to start.
func (r *replica) removeReplaced() error {
	r.changing.Lock()
	defer r.changing.Unlock()
	if _, err := r.store.fs.Stat(r.store.dir); err != nil {
		return err // an exchange has just failed, and the next start moves the old segments back
	}
	return removeAll(r.store.fs, r.store.dir+oldSuffix)
}

// refuseBareSegments refuses segments that have lost both their progress file and their Raft log.
// The node would take itself for a new one, and would remove or overwrite them.
func (g *group) refuseBareSegments() error {
	if raft, _ := os.ReadDir(filepath.Join(g.log.options.Dir, raftDir)); len(raft) > 0 {
		return nil
	}
	partitions, err := g.store.listPartitions()
	if err != nil || len(partitions) == 0 {
		return err
	}
	return fmt.Errorf("%s has segments, but the file floor and the Raft log are missing: %s", g.dir, lostFileAdvice)
}
