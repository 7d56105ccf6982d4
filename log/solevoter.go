package log

import (
	"errors"
	"log/slog"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/raftstore"
)

// IsSoleVoter reports whether the stopped node in dir is the only voter of all its Raft groups. It
// reads the Raft log, so it also sees membership changes after the last checkpoint. It applies no
// entries, and a release without feature versions can still open dir afterward.
func IsSoleVoter(dir string, id Identity, logger *slog.Logger) (sole bool, err error) {
	lock, err := lockDir(vfs.Default, dir)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	return raftstore.IsSoleVoter(filepath.Join(dir, raftDir), id.raftReplica(), id.GroupCount(), logger)
}
