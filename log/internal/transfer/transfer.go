// Package transfer copies the replica of a Raft group from the leader's [Sender] to a follower's
// [Receiver]. An interrupted transfer resumes, even from another leader. The follower has all files
// durably before Raft delivers the snapshot that refers to them.
package transfer

import (
	"log/slog"
	"net/http"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/space"
	"kalamlog.dev/kalam/log/internal/types"
)

// Options connects the Sender and the Receiver of one group to their node.
type Options struct {
	Group   types.GroupID
	Replica *replica.Replica
	Leader  func() types.Leader
	Space   *space.Space
	Status  *Status

	Installing   func() bool // whether Raft is installing a snapshot
	OnRelease    func()      // called once for each view that was passed to Sender.Add
	OnUnreadable func(error) // this node's own data prevents a transfer
	OnNoRoom     func(error) // an offer was refused for lack of disk space

	// These are described in log.Options.
	Identity     datadir.Identity
	FS           vfs.FS
	Dir          string
	Logger       *slog.Logger
	Network      interface{ Client() *http.Client }
	SegmentBytes int64
	StoredBytes  func(types.GroupID) int64
	DataFiles    DataFiles
	Compacted    func(types.Partition) bool
}

// DataFiles are the files beside the log that the state of a group names. They count when a node
// checks that a replica fits on its disk.
type DataFiles interface {
	// Named returns the size of each file of a group by its path below Options.Dir.
	Named(types.GroupID) (map[string]int64, error)
	// Delete removes a file, if it exists.
	Delete(path string) error
}

// namedFiles returns the data files of the group, nil if they are not known.
func (t *Options) namedFiles() map[string]int64 {
	if t.DataFiles == nil {
		return nil
	}
	files, err := t.DataFiles.Named(t.Group)
	if err != nil {
		return nil
	}
	return files
}

// missingFileBytes returns the size of the data files of o that this node does not have.
func (t *Options) missingFileBytes(o *offer) (sum int64) {
	for path, bytes := range o.Files {
		if _, err := t.FS.Stat(t.FS.PathJoin(t.Dir, path)); err != nil {
			sum += bytes
		}
	}
	return sum
}

// trimFiles deletes the data files that this node's state names and the leader's newer one does not.
func (t *Options) trimFiles(o *offer, applying func() types.Index) error {
	named := t.namedFiles()
	if o.Files == nil || applying() > o.Index {
		return nil
	}
	for path := range named {
		if _, kept := o.Files[path]; kept {
			continue
		}
		if err := t.DataFiles.Delete(path); err != nil {
			return err
		}
	}
	return nil
}
