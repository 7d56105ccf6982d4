// Package node presents this node and its cluster in Kafka's terms: brokers, leaders and leader
// epochs. It also bounds the waits for the log and the writes that the other packages make.
package node

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Log is the part of *log.Log that this package uses.
type Log interface {
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
	Groups() int
	GroupOf(p log.Partition) log.GroupID
	LeaderOf(g log.GroupID) log.Leader
	Placement() *log.Placement
}

// Writer writes a batch to the log for the caller in ctx.
type Writer interface {
	Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
}

// Options configures a Node. All fields but AdvertisedAddress are required.
type Options struct {
	NodeID            int32
	ClusterID         string
	AdvertisedAddress string // host:port; default the address to which each client has connected
	Cluster           Cluster
	Log               Log
	Writer            Writer
	Logger            *slog.Logger

	// Spreads reports whether all nodes advertise the leader of each table's own Raft group.
	Spreads func() bool
}

// Node is the local node. It is safe for concurrent use.
type Node struct {
	o     Options
	terms [log.MaxGroups + 1]atomic.Uint64 // by group; see leaderOf
	write *Procedure[forwardedWrite, forwardedReceipt]
}

// New returns a Node.
func New(o Options) *Node {
	n := &Node{o: o}
	n.write = NewProcedure(n, "write", n.serveWrite)
	return n
}

// ID returns the node's broker ID.
func (n *Node) ID() int32 { return n.o.NodeID }

// LogLeader returns the leader of the log, or 0 if there is none. It may have no Kafka listener.
func (n *Node) LogLeader() int32 {
	leader, _ := n.o.Cluster.Leader()
	return leader
}

// Term returns the log's current term, and whether this node is the coordinator.
func (n *Node) Term() (term uint64, coordinates bool) {
	leader, term := n.o.Cluster.Leader()
	return term, leader == n.o.NodeID || n.Leads()
}

// Leads reports whether clients are sent to this node as the coordinator.
func (n *Node) Leads() bool {
	return n.Leader(n.Members()) == n.o.NodeID
}

// CatchUpTimeout bounds the wait for the newest entries of the log.
const CatchUpTimeout = 5 * time.Second

// WriteTimeout bounds a write whose request has no deadline.
const WriteTimeout = 10 * time.Second

type deadlineKey struct{}

// WithDeadline returns the context of a request whose writes may wait until a deadline.
func WithDeadline(ctx context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	return context.WithDeadline(context.WithValue(ctx, deadlineKey{}, true), deadline)
}

// WriteContext returns the context for a write of the request in ctx. Without WithDeadline, the write
// is not canceled when its connection closes, because that would needlessly leave its outcome unknown.
func WriteContext(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, limited := ctx.Deadline(); limited && ctx.Value(deadlineKey{}) != nil {
		return ctx, func() {}
	}
	return context.WithTimeout(context.WithoutCancel(ctx), WriteTimeout)
}

// Write writes to topics and system tables in the WriteContext.
func (n *Node) Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error) {
	ctx, cancel := WriteContext(ctx)
	defer cancel()
	return n.o.Writer.Write(ctx, b)
}
