package node

import (
	"cmp"
	"context"
	"net"
	"strconv"
)

// Cluster lists the nodes that serve Kafka clients from the same log: *cluster.Cluster.
type Cluster interface {
	// Brokers lists those with a Kafka listener, by id.
	Brokers() ([]Broker, error)
	// Leader returns the node that leads, 0 while there is none, and its term, which never falls.
	Leader() (node int32, term uint64)
	// Replicas lists the nodes that have the log of the first Raft group.
	Replicas(ctx context.Context) ([]Replica, error)
}

// Replica is a node as part of the log's quorum.
type Replica struct {
	Node    int32
	Votes   bool  // it counts towards a majority
	Applied int64 // index in Raft's log, -1 if the node does not answer
}

// Broker is a node as clients reach it.
type Broker struct {
	Node int32
	Host string
	Port int32
	Down bool   // it did not answer when it was last asked
	Rack string // consumers with this client.rack fetch from it; "": none

	ReadReplica bool // it never coordinates
}

// Leader returns the broker that is the controller and the coordinator, or -1 if there is none.
func (n *Node) Leader(brokers []Broker) int32 { return brokerFor(brokers, n.LogLeader()) }

// brokerFor returns the broker that stands for the leader of a Raft group, or -1 if node is 0. If the
// leader has no Kafka listener, all nodes choose the same substitute.
func brokerFor(brokers []Broker, node int32) int32 {
	if node == 0 {
		return -1
	}
	deputy := int32(-1)
	for _, b := range brokers {
		if b.Node == node {
			return node
		}
		if !b.Down && !b.ReadReplica && (deputy < 0 || b.Node < deputy) {
			deputy = b.Node
		}
	}
	return deputy
}

// Brokers lists the brokers. This node comes first and is never down. local is the address to which
// the client has connected.
func (n *Node) Brokers(local string) []Broker {
	self := Broker{Node: n.o.NodeID}
	self.Host, self.Port = n.address(local)
	return n.withOthers(self)
}

func (n *Node) withOthers(self Broker) []Broker {
	all := []Broker{self}
	others, err := n.o.Cluster.Brokers()
	if err != nil {
		n.o.Logger.Error("kafka: the other nodes cannot be listed", "error", err)
	}
	for _, b := range others {
		if b.Node != self.Node {
			all = append(all, b)
		} else {
			all[0].Rack, all[0].ReadReplica = b.Rack, b.ReadReplica
		}
	}
	return all
}

// Members is Brokers without the address of this node.
func (n *Node) Members() []Broker { return n.withOthers(Broker{Node: n.o.NodeID}) }

// rack returns the broker's rack as responses have it.
func (b Broker) rack() *string {
	if b.Rack == "" {
		return nil
	}
	return &b.Rack
}

// address returns the host and port that this node advertises.
func (n *Node) address(local string) (string, int32) {
	advertised := cmp.Or(n.o.AdvertisedAddress, local)
	host, port, err := SplitAddress(advertised)
	if err != nil { // a listener without host and port, such as a pipe
		return advertised, 0
	}
	return host, port
}

// SplitAddress parses host:port.
func SplitAddress(address string) (string, int32, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return host, int32(n), err
}
