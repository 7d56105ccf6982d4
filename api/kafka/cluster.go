package kafka

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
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

// leader returns the node that clients are sent to for every partition and that coordinates the
// groups, -1 if there is none now. Every node has everything, so where the one that leads the log
// has no Kafka listener another stands in, on which all agree.
func (s *Server) leader(brokers []Broker) int32 {
	node, _ := s.o.Cluster.Leader()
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

// brokers lists the nodes, this one first, whatever the address book says of it: it answers.
func (s *Server) brokers(p *peer) []Broker {
	self := Broker{Node: s.o.NodeID}
	self.Host, self.Port = s.address(p)
	return s.withOthers(self)
}

func (s *Server) withOthers(self Broker) []Broker {
	all := []Broker{self}
	others, err := s.o.Cluster.Brokers()
	if err != nil {
		s.o.Logger.Error("kafka: the other nodes cannot be listed", "error", err)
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

func metadataBrokers(brokers []Broker) []kmsg.MetadataResponseBroker {
	all := make([]kmsg.MetadataResponseBroker, len(brokers))
	for i, b := range brokers {
		all[i] = kmsg.NewMetadataResponseBroker()
		all[i].NodeID, all[i].Host, all[i].Port, all[i].Rack = b.Node, b.Host, b.Port, b.rack()
	}
	return all
}

func describedBrokers(brokers []Broker) []kmsg.DescribeClusterResponseBroker {
	all := make([]kmsg.DescribeClusterResponseBroker, len(brokers))
	for i, b := range brokers {
		all[i] = kmsg.NewDescribeClusterResponseBroker()
		all[i].NodeID, all[i].Host, all[i].Port, all[i].Rack = b.Node, b.Host, b.Port, b.rack()
	}
	return all
}

// replicasOf lists the nodes that have each partition, in the same order whoever is asked. The
// leader comes first, since tools take that one for the preferred leader.
func replicasOf(brokers []Broker, leader int32) []int32 {
	nodes := make([]int32, len(brokers))
	for i, b := range brokers {
		nodes[i] = b.Node
	}
	slices.SortFunc(nodes, func(a, b int32) int {
		switch {
		case a == b:
			return 0
		case a == leader:
			return -1
		case b == leader:
			return 1
		}
		return cmp.Compare(a, b)
	})
	return nodes
}

// catchUpTimeout bounds the wait for the newest entries of the log.
const catchUpTimeout = 5 * time.Second

// catchUp returns when everything acknowledged is readable here. A node that cannot know answers
// with the code, on which clients look for another.
func (s *Server) catchUp(ctx context.Context) errcode.Code {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if _, err := s.o.Log.Barrier(ctx); err != nil {
		return errcode.NotLeaderOrFollower
	}
	return errcode.None
}

// leads reports whether this node is the one that clients take for the coordinator.
func (s *Server) leads() bool { return s.leader(s.withOthers(Broker{Node: s.o.NodeID})) == s.o.NodeID }
