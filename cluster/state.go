package cluster

import (
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
)

// State is what a node tells the others of itself.
type State struct {
	Node    log.NodeID    `json:"node"`
	Replica log.ReplicaID `json:"replica,omitempty"` // 0: it has none yet
	Cluster string        `json:"cluster,omitempty"`
	Target  string        `json:"target,omitempty"`
	Address string        `json:"address,omitempty"` // of its listener for peers
	Rack    string        `json:"rack,omitempty"`

	// by target, the addresses at which it has just reached other nodes
	Reached map[string]string `json:"reached,omitempty"`
	Called  bool              `json:"called,omitempty"` // it is empty, and a member of a cluster has called it

	// those that it would found a cluster with, or is founding one with, ascending
	First  []log.NodeID `json:"first,omitempty"`
	Groups int          `json:"groups,omitempty"` // and its Raft groups

	Ready    bool   `json:"ready"`              // its log is open
	Position string `json:"position,omitempty"` // what it has applied
	Version  string `json:"version,omitempty"`
	DiskFull bool   `json:"disk_full,omitempty"` // it refuses writes
	Short    bool   `json:"short,omitempty"`     // it lacks the space that large commits have reserved
	Leaving  bool   `json:"leaving,omitempty"`   // it is partly removed and serves no clients
	Learner  bool   `json:"learner,omitempty"`   // it does not vote yet
	Waiting  string `json:"waiting,omitempty"`   // why /ready fails, such as the progress of a transfer

	Diverged string `json:"diverged,omitempty"` // how its replica differs, or where the replaced one is

	BackingUp bool `json:"backing_up,omitempty"` // no file may be deleted from a storage

	Placed []log.Report `json:"placed,omitempty"` // its replicas of placed groups

	MaxFeatureVersion uint32 `json:"max_feature_version,omitempty"`
}

// stateOf returns the State of a node that has the identity id and is starting.
func stateOf(id log.Identity) State {
	st := State{Node: id.Node, Replica: id.Replica, Cluster: id.Cluster, Target: id.Target, Groups: id.Groups, Diverged: id.Diverged}
	if id.Cluster == "" {
		for r := range id.Members {
			st.First = append(st.First, r.Node())
		}
		slices.Sort(st.First)
	}
	return st
}

// founds reports whether the node is founding a cluster of the nodes first, and has never served.
func (st State) founds(first []log.NodeID) bool {
	return st.Replica != 0 && st.Cluster == "" && len(first) > 0 && slices.Equal(st.First, first)
}

// is reports whether st comes from n, and not from a replica that n's has replaced.
func (st State) is(n Node) bool { return st.Target == n.Target && st.Replica >= max(n.Replica, 1) }

// Newcomer is a node that asks a member to add it to the cluster.
type Newcomer struct {
	Node    log.NodeID `json:"node"`
	Address string     `json:"address"` // where the others reach it

	ReadReplica bool `json:"read_replica,omitempty"`
}

// Place is a member's answer to a node that asks under which replica it belongs to the cluster.
type Place struct {
	Known     bool              `json:"known"`               // the node was added to the cluster
	Replica   log.ReplicaID     `json:"replica,omitempty"`   // its newest
	Voter     bool              `json:"voter,omitempty"`     // whether that one votes
	Used      bool              `json:"used,omitempty"`      // whether it has ever run
	Cluster   string            `json:"cluster,omitempty"`   // id
	Groups    int               `json:"groups,omitempty"`    // initial Raft groups, 0: 1
	Addresses map[string]string `json:"addresses,omitempty"` // of all nodes, by target

	FeatureVersion feature.Version `json:"feature_version,omitempty"` // of the cluster

	Placed log.GroupSet `json:"placed,omitempty"` // a new node has no replica of these groups

	AddedGroups int  `json:"added_groups,omitempty"`
	ReadReplica bool `json:"read_replica,omitempty"`
	Partly      bool `json:"partly,omitempty"`  // some Raft groups do not have the replica
	Leaving     bool `json:"leaving,omitempty"` // some Raft groups have removed it
}
