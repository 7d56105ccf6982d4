package raftstore

import "github.com/lni/dragonboat/v4/raftpb"

// Options configures a Store.
type Options struct {
	Dir     string  // contains the Raft logs of all groups
	Replica Replica // the owner of the logs

	// Peers reports whether other nodes may need entries from these logs.
	Peers bool

	// Groups describes the Raft groups, starting with group 1. If it is nil, the logs are not
	// compared with any state and contain no stubs.
	Groups []Group

	// Space reports the free disk space. If it is nil, the space is unlimited.
	Space Space
}

// Replica identifies this node's replica, which is the same in all groups that are not placed.
type Replica struct {
	ID     uint64 // dragonboat's replica ID
	Node   uint64 // the node number, which appears in error messages
	Target string // the Raft address
	Voter  bool

	// InitialMembers maps the IDs of the cluster's first replicas to their targets. It is empty for
	// a replica that joined later.
	InitialMembers map[uint64]string
	// Added has the InitialMembers of the groups that were added to the cluster, by group.
	Added map[uint64]map[uint64]string

	// Placed replaces the fields above for the groups that live on some of the nodes.
	Placed map[uint64]PlacedReplica
}

// PlacedReplica is a node's replica of one group.
type PlacedReplica struct {
	ID             uint64 // 0: the node has none
	Voter          bool
	InitialMembers map[uint64]string
}

// In returns r as it is in one group. An initial member of an added group is a voter.
func (r Replica) In(group uint64) Replica {
	if members, ok := r.Added[group]; ok {
		r.InitialMembers, r.Voter = members, r.Voter || len(members) > 0
	}
	if p, ok := r.Placed[group]; ok {
		r.ID, r.Voter, r.InitialMembers = p.ID, p.Voter, p.InitialMembers
	}
	return r
}

// Group connects the Raft log of one group to the state that is derived from it. All fields but
// Removable are required. The functions may be called from dragonboat's goroutines.
type Group struct {
	// Dir is the directory of the group's state, which appears in error messages.
	Dir string

	// MinIndex is an index that is known to be committed. A log that ends before it is rejected.
	MinIndex uint64

	// Applied returns the index of the last entry in the state. It is called before the group runs.
	Applied func() uint64

	// Opened receives the last index of the log after the log has passed the startup check.
	Opened func(last uint64)

	// Saved receives each update after it is saved. It is called only if Options.Peers is set. At
	// startup, it receives the stored state, with the end of the log as the snapshot.
	Saved func(*raftpb.Update)

	// Compacted is called after the entries up to index have been removed from the log.
	Compacted func(index uint64)

	// Removable lowers the index up to which entries are about to be removed.
	Removable func(index uint64) uint64

	// Expand returns nil if command is not a stub. Otherwise it returns a new slice that has
	// headroom unused bytes followed by the complete command.
	Expand func(command []byte, headroom int) ([]byte, error)
}

// Space reports how much disk space the Raft logs may use. It must be safe for concurrent use.
type Space interface {
	// Refresh reads the free space from the file system.
	Refresh()
	// HasRoom reports whether the given number of bytes may still be written.
	HasRoom(bytes int64) bool
}
