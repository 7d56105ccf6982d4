package types

import "kalamlog.dev/kalam/internal/problem"

// The named integers of a cluster.
type (
	// NodeID is the number that the configuration gives a node, from 1. It stays when the node's
	// disk is replaced.
	NodeID uint64
	// ReplicaID identifies one incarnation of a node in its groups. A node that has lost its data
	// rejoins with a new ReplicaID, because its earlier acknowledgments and votes are lost and Raft
	// must not treat it as the same replica.
	ReplicaID uint64
)

// MaxNodeID is the highest NodeID: a ReplicaID is the node's plus a multiple of MaxNodeID + 1.
const MaxNodeID = incarnationStride - 1

const incarnationStride = 1 << 10

// Node returns the node of which r is an incarnation.
func (r ReplicaID) Node() NodeID { return NodeID(r % incarnationStride) }

// Next returns the next incarnation of the same node.
func (r ReplicaID) Next() ReplicaID { return r + incarnationStride }

// Leader is the leader of a group, as far as this node knows.
type Leader struct {
	Replica ReplicaID // 0: nobody, as while one is being elected
	Term    uint64
}

// Node returns the leading node, 0 if there is none.
func (l Leader) Node() NodeID { return l.Replica.Node() }

// FirstGroup is the group that every cluster has.
const FirstGroup GroupID = 1

// ErrClosing returns the error for a request that arrives while the log closes.
func ErrClosing() error {
	return problem.New(problem.ShuttingDown, "the server is shutting down").NothingWritten().WithHint("retry elsewhere or later")
}
