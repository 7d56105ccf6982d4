package log

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/errors/oserror"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/layout"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/segment"
	"kalamlog.dev/kalam/log/internal/space"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/transfer"
)

// group is a node's share of one Raft group: the replica, and what writes to it.
type group struct {
	id       GroupID
	self     ReplicaID // 0: this node has no replica, and the storage is empty
	fold     Fold
	log      *Log // has what the groups of a node share
	dir      string
	store    *segment.Store // of replica
	replica  *replica.Replica
	window   *admission.Window // admits the batches of clients to proposer
	proposer *proposer
	leader   leadership
	reigns   reigns
	started  chan struct{} // closed when Raft runs the replica
	removed  atomic.Bool   // the group has removed this replica
	retired  atomic.Bool   // the Log has replaced this object, or is about to

	followers      followers          // progress of the followers while this node is the leader
	installLimiter installLimiter     // limits incoming entries while a replica is installed
	diskAdmission  space.Admission    // limits incoming entries while the disk is full
	outgoing       *transfer.Sender   // sends replicas
	incoming       *transfer.Receiver // receives replicas
	timeoutNow     timeoutNowRepeater // repeats the leader's request to take over
	forwarded      forwardedProposals // delayed while this node transfers the group
	heartbeats     heartbeats         // repeated while this node is busy
	silentTicks    atomic.Int64       // maintenance ticks since the last message from a leader
	neglectedTicks atomic.Int64       // the same for messages that a leader sends only to members

	saved      savedLog // tracks the contents of the Raft log
	kept       keptEntries
	rolledBack atomic.Bool // the Raft log lacks acknowledged entries

	checkpointing chan struct{} // holds a token while a checkpoint is made
	inBackground  atomic.Bool   // the maintenance has started a checkpoint that has not ended
	snapshotting  atomic.Bool   // a snapshot request is in progress

	sendError   atomic.Pointer[error] // why a replica was not sent, until the recipient is known
	failedSends chan failedSend       // failures that require a leadership transfer
	// time since the last attempt; used by the maintenance alone
	sinceHandOver time.Duration
	sinceYield    time.Duration
	lastAsked     atomic.Uint64 // the ReplicaID that should not be asked to lead again
}

// Groups returns how many groups there are: 1 to Groups. The number can increase.
func (l *Log) Groups() int { return len(l.groups()) }

// openGroup opens what does not need Raft.
func (l *Log) openGroup(id GroupID, fold Fold) (*group, error) {
	o := &l.options
	g := &group{id: id, log: l, dir: datadir.GroupDir(o.FS, o.Dir, id), checkpointing: make(chan struct{}, 1), failedSends: make(chan failedSend, 1), sinceHandOver: handOverPause}
	identity := l.growth.identity()
	place, placed := identity.In(id)
	g.self, g.fold, g.started = place.Replica, fold, make(chan struct{})
	identity.Replica = place.Replica
	g.leader.init()
	g.followers.clock, g.diskAdmission.Space = o.Clock, l.space
	g.installLimiter.limit = o.inMemory() / 2
	if !place.Voter {
		g.saved.limit = o.inMemory() / 2
	}
	if placed {
		served := o.Offline && g.self != 0
		l.placement.setUse(g, served, served)
	}
	if err := g.makeDir(); err != nil {
		return nil, fmt.Errorf("make folder of group %d: %w", id, err)
	}
	r, err := replica.Open(replica.Options{
		Group: id, FS: o.FS, Dir: g.dir, RaftDir: filepath.Join(o.Dir, layout.RaftDir), Fold: fold, Offline: o.Offline,
		SegmentBytes: o.SegmentBytes, Files: fileLimits(l), Spools: spool.LimitsOf(o.SegmentBytes),
		Failure: l.failure, Metrics: l.metrics, Clock: o.Clock, Wrote: l.space.Wrote,
	})
	if err != nil {
		return nil, err
	}
	t := &transfer.Options{
		Group: id, Replica: r, Leader: g.leader.now, Space: l.space, Status: l.transfers,
		Identity: identity, FS: o.FS, Dir: o.Dir, Logger: o.Logger, Network: o.Network,
		SegmentBytes: o.SegmentBytes, StoredBytes: o.StoredBytes, DataFiles: o.DataFiles, Compacted: o.Compacted,
		Installing: g.installLimiter.installing.Load, OnRelease: g.followers.sent, OnUnreadable: g.cannotSend,
		OnNoRoom: func(err error) {
			if !l.opened.Load() && !placed { // Open would otherwise wait forever
				l.failure.Fail(err)
			}
		},
	}
	g.replica, g.store, g.incoming, g.outgoing = r, r.Store, transfer.NewReceiver(t), &transfer.Sender{Options: t}
	if !o.Offline {
		g.window, g.proposer = admission.NewWindow(o.Admission, fmt.Sprint("group ", id)), g.newProposer()
	}
	if g.self == 0 && !o.Offline && r.Checkpoint().Index > 0 { // the node stopped while it removed its replica
		return g.reopenEmpty()
	}
	return g, nil
}

// makeDir prepares the directory of g. That of a group without a replica may have files of a former one.
func (g *group) makeDir() error {
	l, o := g.log, &g.log.options
	_, err := o.FS.Stat(g.dir)
	if oserror.IsNotExist(err) && g.id != firstGroup && g.self != 0 && !l.growth.opened && l.groups()[0].replica.MinIndex() > 0 {
		o.Logger.Warn("the directory of a Raft group is missing; it is rebuilt if the Raft log is complete", "path", g.dir)
	}
	if g.self == 0 && !o.Offline {
		if err := replica.RemoveFiles(o.FS, g.dir); err != nil {
			return err
		}
	}
	return datadir.MakeGroupDir(o.FS, o.Dir, g.id)
}

// replicaOf returns the replica in g of the node that has the replica r in the first group.
func (g *group) replicaOf(r ReplicaID) ReplicaID {
	if a, _ := g.log.placement.Assignment(g.id); a.ByID(r) == nil && a.OwnedBy(r) != nil {
		return a.OwnedBy(r).ID
	}
	return r
}

// require returns the error of Elsewhere unless this node serves g.
func (g *group) require() error { return g.log.placement.Require(GroupSet(0).With(g.id)) }

// close closes the files, after Raft.
func (g *group) close() error {
	g.incoming.Close()
	g.outgoing.Close()
	return g.replica.Close()
}

// groups is a node's Raft groups, ordered by GroupID.
type groups []*group

// get returns a group, or nil if this node does not have it.
func (gs groups) get(id GroupID) *group {
	if id < firstGroup || id > GroupID(len(gs)) {
		return nil
	}
	return gs[id-1]
}

// of returns the group of p. A partition of an unknown group is empty, as it is in the first group.
func (gs groups) of(p Partition) *group { return cmp.Or(gs.get(gs[0].log.GroupOf(p)), gs[0]) }

// ofTable returns the group that has all partitions of a table.
func (gs groups) ofTable(id TableID, partitions int) (*group, error) {
	g := gs.of(Partition{Table: id})
	for n := range partitions {
		if gs.of(Partition{Table: id, ID: PartitionID(n)}) != g {
			return nil, problem.New(problem.Unsupported, "the changes of this system table are spread over the %d Raft groups and have no common order", len(gs)).
				WithHint("read the table with SELECT")
		}
	}
	return g, g.require()
}

func (gs groups) partition(p Partition) (*segment.Partition, error) {
	g := gs.of(p)
	if err := g.require(); err != nil {
		return nil, err
	}
	return g.store.Partition(p)
}

// held returns the groups of which this node has a replica.
func (gs groups) held() groups {
	return slices.DeleteFunc(slices.Clone(gs), func(g *group) bool { return g.self == 0 })
}

// each goes over the groups, all of them whatever one fails with.
func (gs groups) each(f func(*group) error) error {
	var errs []error
	for _, g := range gs {
		errs = append(errs, f(g))
	}
	return errors.Join(errs...)
}

// known returns an error if p names a group that does not exist here.
func (gs groups) known(p Position) error {
	if last := p.LastGroup(); last > GroupID(len(gs)) {
		return problem.New(problem.PositionInvalid, "the position %s names group %d, which does not exist here", p, last)
	}
	return nil
}

// behind returns the groups of which this node has not applied everything that p covers. It omits those
// that barriers ignore.
func (gs groups) behind(p Position) []*group {
	var behind []*group
	for part := range p.All() {
		if g := gs.get(part.Group); g != nil && g.part().Index < part.Index && !g.log.placement.ignores(g.id) {
			behind = append(behind, g)
		}
	}
	return behind
}

// end wakes all readers that wait. They and all that wait later get why as their error.
func (gs groups) end(why error) {
	for _, g := range gs {
		g.store.Stop(why)
	}
}

// closeProposers closes them at the same time: each waits for what is in flight.
func (gs groups) closeProposers() {
	var closing sync.WaitGroup
	for _, g := range gs {
		if g.proposer != nil {
			closing.Go(g.proposer.close)
		}
	}
	closing.Wait()
}

// registerGauges registers the metrics that are read from all groups.
func (l *Log) registerGauges() {
	l.metrics.GaugeFunc("segments_kept_bytes", "Bytes of the segments that hold kept changes, of partitions used since the start.", func() (sum float64) {
		for _, g := range l.groups() {
			sum += g.store.KeptBytes()
		}
		return sum
	})
}

func (g *group) registerGauges() {
	f := g.log.metrics.Labeled("group", fmt.Sprint(g.id))
	now := func() *group { return cmp.Or(g.log.groups().get(g.id), g) }
	f.Flag("has_leader", "1 while this node is in contact with a leader of the Raft group.", func() bool { return now().hasLeader() })
	f.Flag("is_leader", "1 while this node leads the Raft group.", func() bool { return now().leads() })
	f.Flag("is_served", "1 while this node has a replica of the Raft group that serves requests.", func() bool { return g.log.placement.serves(g.id) })
}
