// Package datadir manages the top level of a node's data directory without opening its log: the
// identity, the feature version, the lock, and the marker of a restore. Files are replaced
// atomically and durably. ../FORMAT.md describes them.
package datadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/types"
)

// Names in a data directory that other packages need. FORMAT.md describes the files.
const (
	// IdentityFile holds the node's Identity. A restore writes it last.
	IdentityFile = "node"

	// RestoreFile marks a data directory while a backup is being restored into it. Without the
	// marker, a partial restore would be mistaken for a node's data.
	RestoreFile = "RESTORING"

	// TempSuffix is appended to the name of a file while its new contents are being written.
	TempSuffix = fileio.TempSuffix
)

// LostAndFound is the directory that a new ext4 file system has. A directory that contains nothing
// else counts as empty.
const LostAndFound = "lost+found"

// IsRestoredName reports whether the log can create a file or directory with this name at the top
// of a data directory during a restore, before it writes IdentityFile. The caller must first remove
// any TempSuffix from name.
func IsRestoredName(name string) bool {
	switch name {
	case RestoreFile, layout.BallastFile, layout.FeaturesFile, layout.LockFile, layout.ProgressFile,
		layout.GroupsDir, layout.RaftDir, layout.SegmentsDir, layout.SpoolsDir,
		layout.SegmentsDir + layout.OldSuffix, layout.SegmentsDir + layout.RestoreSuffix,
		layout.SegmentsDir + layout.InstallSuffix, layout.SegmentsDir + layout.TrimmedSuffix:
		return true
	}
	return false
}

// MayHoldSegments reports whether a directory with this name, at the top of a data directory, can
// hold segments although a restore does not create it.
func MayHoldSegments(name string) bool {
	return name == layout.SegmentsDir+layout.FormerOldSuffix || strings.HasPrefix(name, layout.SegmentsDir+layout.IncomingSuffix)
}

// IsTransferName reports whether name is reserved, at the top of a data directory, for the files
// and directories that the log uses while it receives or installs a replica.
func IsTransferName(name string) bool { return strings.HasPrefix(name, layout.SegmentsDir+".") }

// Make creates a data directory that only its owner can access, because it will contain the
// rows of all users and their password hashes. An existing empty directory is restricted in the same
// way, unless it belongs to another user or has the sticky or set-group-ID bit, which mean that it
// is shared on purpose.
func Make(dir string) error {
	if err := durable.MkdirAll(vfs.Default, dir, 0o700); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	used := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != LostAndFound })
	if !used && info.Mode()&(fs.ModeSticky|fs.ModeSetgid) == 0 {
		_ = os.Chmod(dir, 0o700) // the server warns about a directory that remains open
	}
	return nil
}

// GroupDir returns the directory below a data directory that a group keeps its files in. The first has
// those of a node that knows no other.
func GroupDir(fs vfs.FS, dir string, id types.GroupID) string {
	if id == types.FirstGroup {
		return dir
	}
	return fs.PathJoin(dir, layout.GroupsDir, strconv.FormatUint(uint64(id), 10))
}

// MakeGroupDir creates the directory of a group. It syncs the names even if the directory exists, because
// an earlier run may have ended before it did.
func MakeGroupDir(fs vfs.FS, dir string, id types.GroupID) error {
	if id == types.FirstGroup {
		return nil
	}
	own := GroupDir(fs, dir, id)
	if err := fs.MkdirAll(own, 0o755); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(fs, fs.PathDir(own)), durable.SyncDir(fs, dir))
}

// Lock keeps a second process out of dir.
func Lock(fs vfs.FS, dir string) (io.Closer, error) {
	lock, err := fs.Lock(fs.PathJoin(dir, layout.LockFile))
	if err != nil {
		return nil, fmt.Errorf("another process uses the data directory %s: stop it first: %w", dir, err)
	}
	return lock, nil
}

// restoreText is the content of RestoreFile.
const restoreText = "kalam restore 1\n"

// PrepareRestore makes dir ready for a restore. dir may be missing, empty or left over from an
// interrupted restore, whose files are removed. Any other directory is refused. Until FinishRestore
// only BeginRestore opens dir.
func PrepareRestore(dir string) error {
	if err := Make(dir); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	entries = slices.DeleteFunc(entries, func(e os.DirEntry) bool {
		return e.Name() == LostAndFound || e.Name() == RestoreFile+TempSuffix // the mark was being written
	})
	restoring, err := IsRestoring(vfs.Default, dir)
	if err != nil {
		return err
	}
	if len(entries) > 0 && !restoring {
		return fmt.Errorf("%s is not empty: a backup is restored into an empty directory", dir)
	}
	if err := fileio.ReplaceFile(vfs.Default, filepath.Join(dir, RestoreFile), []byte(restoreText)); err != nil {
		return fmt.Errorf("mark the restore: %w", err)
	}
	for _, e := range entries {
		if e.Name() == RestoreFile {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return fmt.Errorf("remove what a restore has left: %w", err)
		}
	}
	return nil
}

// FinishRestore makes dir the data directory of id.
func FinishRestore(dir string, id Identity) error {
	if err := writeIdentity(vfs.Default, dir, id); err != nil {
		return err
	}
	if err := os.Remove(filepath.Join(dir, RestoreFile)); err != nil {
		return fmt.Errorf("take off the mark of the restore: %w", err)
	}
	if err := durable.SyncDir(vfs.Default, dir); err != nil {
		return fmt.Errorf("take off the mark of the restore: %w", err)
	}
	return nil
}

// IsRestoring reports whether a restore into dir is running or was interrupted.
func IsRestoring(files vfs.FS, dir string) (bool, error) {
	_, err := files.Stat(filepath.Join(dir, RestoreFile))
	if err != nil && !oserror.IsNotExist(err) {
		return false, fmt.Errorf("look for a restore: %w", err)
	}
	return err == nil, nil
}

// RefuseRestoring refuses a directory whose restore was cut off.
func RefuseRestoring(files vfs.FS, dir string) error {
	restoring, err := IsRestoring(files, dir)
	if restoring {
		return fmt.Errorf("the restore of a backup into %s is running or was cut off: wait for it, or run it again", dir)
	}
	return err
}
