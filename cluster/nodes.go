package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Node is a row of system.nodes.
type Node struct {
	ID      log.NodeID
	Replica log.ReplicaID
	State   string // invited: it was added and has not run yet; running: it has
	Target  string
	Raft    string // addresses, host:port; HTTP and Kafka "" while invited
	HTTP    string
	Kafka   string
	Version string
	Started int64 // microseconds, when it last started

	ReadReplica bool // it does not vote until it is promoted
}

// The states of a Node.
const (
	invited = "invited"
	running = "running"
)

// readReplicaSuffix follows the state of a read replica in the column state.
const readReplicaSuffix = " read replica"

func (n Node) values() []datum.Value {
	if n.ReadReplica {
		n.State += readReplicaSuffix
	}
	text := datum.TextOf
	return []datum.Value{
		datum.IntOf(datum.BigInt, int64(n.ID)), datum.IntOf(datum.BigInt, int64(n.Replica)), text(n.State), text(n.Target), text(n.Raft),
		text(n.HTTP), text(n.Kafka), text(n.Version), datum.IntOf(datum.TimestampTZ, n.Started),
	}
}

func nodeOf(r row.Row) Node {
	state, readReplica := strings.CutSuffix(r.Column(2).Str(), readReplicaSuffix)
	return Node{
		ID: log.NodeID(r.Column(0).Int()), Replica: log.ReplicaID(r.Column(1).Int()), State: state, ReadReplica: readReplica, Target: r.Column(3).Str(),
		Raft: r.Column(4).Str(), HTTP: r.Column(5).Str(), Kafka: r.Column(6).Str(), Version: r.Column(7).Str(), Started: r.Column(8).Int(),
	}
}

// nodesPartition is where the rows of system.nodes are.
func nodesPartition() log.Partition { return log.Partition{Table: catalog.SystemNodes} }

// Nodes returns the rows of system.nodes as applied on this node, in the order of their numbers.
func (c *Cluster) Nodes() ([]Node, error) { return Nodes(c.o.State) }

// LoadAddresses enters the addresses that a node knew when it stopped into book, unless it has
// others already. Without them a node whose configuration does not list its peers could not answer
// them, and would wait for ever to hear where the log ends.
func LoadAddresses(t Tables, book *peer.Book) error {
	nodes, err := Nodes(t)
	if err != nil {
		return err
	}
	known := book.All()
	for _, n := range nodes {
		if _, ok := known[n.Target]; !ok && n.Raft != "" {
			book.Set(n.Target, n.Raft)
		}
	}
	return nil
}

// Nodes returns the rows of system.nodes in t, in the order of the nodes' numbers.
func Nodes(t Tables) (nodes []Node, err error) {
	v, err := t.View()
	if err != nil {
		return nil, fmt.Errorf("open view: %w", err)
	}
	defer func() { err = errors.Join(err, v.Close()) }()
	for row, err := range v.Scan(v.Catalog().TableByID(catalog.SystemNodes), 0, storage.Range{}) {
		if err != nil {
			return nil, fmt.Errorf("read system.nodes: %w", err)
		}
		nodes = append(nodes, nodeOf(row.Row))
	}
	return nodes, nil
}

// node returns the row of one node.
func (c *Cluster) node(id log.NodeID) (Node, bool, error) {
	nodes, err := c.Nodes()
	for _, n := range nodes {
		if n.ID == id {
			return n, true, nil
		}
	}
	return Node{}, false, err
}

// useReserve admits a write on a nearly full disk, and while other nodes are full. The rows that
// record a change of the members are small, and the change may be what lets writes continue.
var useReserve = log.ProposeOptions{FreesSpace: true}

// write proposes mutations of system tables until their outcome is known: each of ours may be
// applied twice.
func (c *Cluster) write(ctx context.Context, m ...mutation.Mutation) error {
	return c.writeWith(ctx, log.ProposeOptions{}, m...)
}

func (c *Cluster) writeWith(ctx context.Context, o log.ProposeOptions, m ...mutation.Mutation) error {
	for {
		_, err := c.o.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: m, Propose: o})
		if err == nil || ctx.Err() != nil || !problem.Is(err, problem.Timeout) && !problem.Is(err, problem.Overloaded) {
			return err
		}
		if !clock.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func (c *Cluster) table(id log.TableID) *catalog.Table { return c.o.State.Catalog().TableByID(id) }

// put makes n a row of system.nodes.
func (c *Cluster) put(ctx context.Context, n Node, o log.ProposeOptions) error {
	m, err := c.table(catalog.SystemNodes).RowMutation(mutation.Upsert, n.values())
	if err == nil {
		err = c.writeWith(ctx, o, m)
	}
	if err != nil {
		return fmt.Errorf("write system.nodes: %w", err)
	}
	return nil
}

// drop removes a node's row, and forgets that it was drained.
func (c *Cluster) drop(ctx context.Context, id log.NodeID) error {
	m, err := c.table(catalog.SystemNodes).KeyMutation(mutation.Remove, []datum.Value{datum.IntOf(datum.BigInt, int64(id))})
	if err != nil {
		return fmt.Errorf("write system.nodes: %w", err)
	}
	m.Miss = mutation.Skip
	undrain, err := c.undrainMutation(id)
	if err == nil {
		err = c.writeWith(ctx, useReserve, m, undrain)
	}
	if err != nil {
		return fmt.Errorf("write system.nodes: %w", err)
	}
	return nil
}

// register notes that this node runs, and where. A node that listens on all addresses of its machine
// and knows no other keeps the address that it was added with.
func (c *Cluster) register(ctx context.Context) error {
	before, _, err := c.node(c.o.Identity.Node)
	if err != nil {
		return err
	}
	address := c.o.Raft
	if address != "" && !dialable(address) && before.Raft != "" {
		address = before.Raft
	}
	return c.put(ctx, Node{
		ID: c.o.Identity.Node, Replica: c.o.Identity.Replica, State: running, Target: c.o.Identity.Target,
		Raft: address, HTTP: c.o.HTTP, Kafka: c.o.Kafka, Version: c.o.Version, Started: clock.Micros(c.o.Clock),
		ReadReplica: before.ReadReplica,
	}, log.ProposeOptions{})
}

// registerPause is between two attempts of registerLater.
const registerPause = 2 * time.Second

// registerLater registers until it succeeds or ctx ends.
func (c *Cluster) registerLater(ctx context.Context) {
	for clock.Sleep(ctx, registerPause) {
		if c.register(ctx) == nil {
			return
		}
	}
}

// follow keeps the book as system.nodes says until ctx ends.
func (c *Cluster) follow(ctx context.Context) {
	known := map[string]bool{}
	for {
		end := c.o.Log.End(nodesPartition())
		nodes, err := c.Nodes()
		if err != nil {
			c.o.Logger.Error("addresses of the cluster's nodes cannot be read", "error", err)
		} else {
			c.note(nodes, known)
		}
		if err := c.o.Log.WaitEnd(ctx, nodesPartition(), end); err != nil {
			return
		}
	}
}

// note enters nodes into the book; known are the targets entered before.
func (c *Cluster) note(nodes []Node, known map[string]bool) {
	gone := maps.Clone(known)
	for _, n := range nodes {
		delete(gone, n.Target)
		if n.Raft != "" {
			known[n.Target] = true
			c.o.Book.Set(n.Target, n.Raft)
		}
	}
	for target := range gone {
		delete(known, target)
		c.o.Book.Set(target, "")
	}
}
