package types

import "slices"

// Assignment lists the replicas of a placed group, which lives on some of the nodes. A group without one
// has a replica on every node. The first group stores the assignments, and the nodes and the group's
// leader follow them.
type Assignment struct {
	Cluster string `json:"cluster"` // the assignment is void in a cluster that was restored from this one
	Version uint64 `json:"version"` // increases with each change
	Issued  uint64 `json:"issued"`  // the number of IDs that Add has given out

	// Founders has the targets of the initial members, if the group was placed when it was created.
	Founders map[ReplicaID]string `json:"founders,omitempty"`
	Replicas []Assigned           `json:"replicas"`
}

// Assigned is a replica of a placed group.
type Assigned struct {
	// ID is Owner for a replica from before the group was placed. Raft never readmits a removed ID, so
	// every later replica has one of its own.
	ID     ReplicaID `json:"id"`
	Owner  ReplicaID `json:"owner"` // the replica of its node in the first group
	Target string    `json:"target"`
	State  State     `json:"state"`

	ReadOnly bool   `json:"read_only,omitempty"` // it does not vote
	Implied  bool   `json:"implied,omitempty"`   // it exists only because another group on its node reads this one
	Replaces NodeID `json:"replaces,omitempty"`  // the node that leaves when this replica is active
}

// State is the stage of an Assigned replica. The values are stored.
type State string

// The states, in their order.
const (
	Planned State = "planned" // it waits for other copies to end
	Copying State = "copying" // it receives the log and the data files
	Active  State = "active"
	Leaving State = "leaving" // it serves no requests, and is about to be removed
)

// firstIssued is above the IDs that nodes have in the first group.
const firstIssued ReplicaID = incarnationStride << 20

// Node returns the node of the replica.
func (r Assigned) Node() NodeID { return r.Owner.Node() }

// Votes reports whether the replica is an active voter.
func (r Assigned) Votes() bool { return r.State == Active && !r.ReadOnly }

// Clone returns a copy whose Replicas can be modified.
func (a Assignment) Clone() Assignment {
	a.Replicas = slices.Clone(a.Replicas)
	return a
}

// Add appends r with a new ID, which it returns.
func (a *Assignment) Add(r Assigned) ReplicaID {
	a.Issued++
	r.ID = firstIssued + ReplicaID(a.Issued)*incarnationStride + ReplicaID(r.Node())
	a.Replicas = append(a.Replicas, r)
	return r.ID
}

// On returns the replica of a node that is not leaving, or nil.
func (a *Assignment) On(node NodeID) *Assigned {
	return a.find(func(r Assigned) bool { return r.Node() == node && r.State != Leaving })
}

// ByID returns the replica with an ID, or nil.
func (a *Assignment) ByID(id ReplicaID) *Assigned {
	return a.find(func(r Assigned) bool { return r.ID == id })
}

// OwnedBy returns the replica that a node must run, or nil. One that is leaving precedes its successor.
func (a *Assignment) OwnedBy(owner ReplicaID) *Assigned {
	return a.find(func(r Assigned) bool { return r.Owner == owner && r.State != Planned })
}

func (a *Assignment) find(matches func(Assigned) bool) *Assigned {
	if i := slices.IndexFunc(a.Replicas, matches); i >= 0 {
		return &a.Replicas[i]
	}
	return nil
}

// Excludes reports whether neither a nor a later version can have the replica with an ID.
func (a *Assignment) Excludes(id ReplicaID) bool {
	return a.ByID(id) == nil && id < firstIssued+ReplicaID(a.Issued+1)*incarnationStride
}

// AssigningFold is a Fold of the first group that stores assignments.
type AssigningFold interface {
	// OnAssignment is called before Open. The Fold calls assign during Open, Apply or Restore, and before it
	// adds the group. It may repeat a version, or pass an earlier one.
	OnAssignment(assign func(GroupID, Assignment))
}

// MovableFold is a Fold whose group can be placed.
type MovableFold interface {
	// SetPlaced tells a Fold that its group is placed, and whether readers may use its state. It can
	// precede Open.
	SetPlaced(served bool)
	// Clear durably empties the state. Open is called again before the next Begin.
	Clear() error
}
