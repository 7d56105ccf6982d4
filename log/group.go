package log

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/errors/oserror"
	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// firstGroup is the group that every cluster has.
const firstGroup GroupID = 1

// MaxGroups is the most groups that a cluster can have.
const MaxGroups = 64

// firstUserTable is the lowest id of a table that is not the server's own.
const firstUserTable TableID = 1000

// GroupOf returns the group, of so many, that p lives in. A table of users is in one group, whose
// entries write to all of its partitions at once. A system table has a partition for each group
// that has something to put there.
func GroupOf(p Partition, groups int) GroupID {
	if p.Table < firstUserTable {
		return firstGroup + GroupID(int(p.ID)%groups)
	}
	return firstGroup + GroupID(uint64(p.Table)%uint64(groups))
}

// GroupDir returns the folder below a data directory that a group keeps its files in. The first has
// those of a node that knows no other.
func GroupDir(fs vfs.FS, dir string, id GroupID) string {
	if id == firstGroup {
		return dir
	}
	return fs.PathJoin(dir, groupsDir, strconv.FormatUint(uint64(id), 10))
}

// makeGroupDir creates the folder of a group. It syncs the names even if the folder exists, because
// an earlier run may have ended before it did.
func makeGroupDir(fs vfs.FS, dir string, id GroupID) error {
	if id == firstGroup {
		return nil
	}
	own := GroupDir(fs, dir, id)
	if err := fs.MkdirAll(own, 0o755); err != nil {
		return err
	}
	return errors.Join(durable.SyncDir(fs, fs.PathDir(own)), durable.SyncDir(fs, dir))
}

// group is a node's share of one Raft group: the replica, and what writes to it.
type group struct {
	id       GroupID
	log      *Log // has what the groups of a node share
	dir      string
	fold     Fold
	progress *progressFile
	store    *store
	replica  *replica
	sender   *proposer
	leader   leadership
	removed  atomic.Bool // the group has removed this replica

	followers      followers          // progress of the followers while this node is the leader
	installLimiter installLimiter     // limits incoming entries while a replica is installed
	diskAdmission  diskAdmission      // limits incoming entries while the disk is full
	views          views              // waiting to be sent to followers
	sending        sync.Map           // a *sync.Mutex for each ReplicaID, held during a transfer to it
	incoming       *incoming          // receives replicas
	timeoutNow     timeoutNowRepeater // repeats the leader's request to take over
	forwarded      forwardedProposals // delayed while this node resigns
	silentTicks    atomic.Int64       // maintenance ticks since the last message from a leader

	saved      savedLog    // tracks the contents of the Raft log
	rolledBack atomic.Bool // the Raft log lacks acknowledged entries

	checkpointing chan struct{} // holds a token while a checkpoint is made

	sendError   atomic.Pointer[error] // why a replica was not sent, until the recipient is known
	failedSends chan failedSend       // failures that require a leadership transfer
	// time since the last attempt; used by the maintenance alone
	sinceHandOver time.Duration
	sinceYield    time.Duration
	lastAsked     atomic.Uint64 // the ReplicaID that was asked to lead last
}

// Groups returns how many groups there are: 1 to Groups.
func (l *Log) Groups() int { return len(l.groups) }

// GroupOf returns the group that p lives in.
func (l *Log) GroupOf(p Partition) GroupID { return GroupOf(p, len(l.groups)) }

func (l *Log) groupOf(p Partition) *group { return l.groups[l.GroupOf(p)-1] }

func (l *Log) partition(p Partition) (*partition, error) { return l.groupOf(p).store.partition(p) }

// openGroup opens what does not need Raft.
func (l *Log) openGroup(id GroupID, fold Fold) error {
	o := &l.options
	g := &group{id: id, log: l, dir: GroupDir(o.FS, o.Dir, id), fold: fold, checkpointing: make(chan struct{}, 1), failedSends: make(chan failedSend, 1), sinceHandOver: handOverPause}
	g.leader.init()
	g.followers.clock, g.diskAdmission.space = o.Clock, l.space
	g.installLimiter.limit = o.inMemory() / 2
	if !o.Identity.Voter {
		g.saved.limit = o.inMemory() / 2
	}
	l.groups = append(l.groups, g)
	if _, err := o.FS.Stat(g.dir); oserror.IsNotExist(err) && id != firstGroup && l.groups[0].progress.last() > 0 {
		o.Logger.Warn("the directory of a Raft group is missing; it is rebuilt if the Raft log is complete", "path", g.dir)
	}
	if err := makeGroupDir(o.FS, o.Dir, id); err != nil {
		return fmt.Errorf("make folder of group %d: %w", id, err)
	}
	err := g.openSegmentsDir()
	if err != nil {
		return err
	}
	if g.progress, err = openProgress(o.FS, o.FS.PathJoin(g.dir, progressFileName)); err != nil {
		return err
	}
	g.incoming = newIncoming(g)
	if o.Offline {
		if err := g.store.checkInstalled(); err != nil {
			return err
		}
	}
	g.replica, err = openReplica(id, g.store, fold, g.progress, l.failure, l.metrics, o.Clock)
	if err == nil {
		g.replica.wrote = l.space.wrote
	}
	return err
}

// close closes the files, after Raft.
func (g *group) close() error {
	var errs []error
	if g.incoming != nil {
		g.incoming.close()
	}
	for _, v := range g.views.waiting {
		g.releaseView(v)
	}
	if g.replica != nil {
		errs = append(errs, g.fold.Close())
	}
	if g.store != nil {
		g.store.files.close()
	}
	if g.progress != nil {
		errs = append(errs, g.progress.close())
	}
	return errors.Join(errs...)
}
