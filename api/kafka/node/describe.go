package node

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// FillMetadata sets the brokers, the cluster ID and the controller in r, and returns the brokers.
func (n *Node) FillMetadata(local string, r *kmsg.MetadataResponse) []Broker {
	brokers := n.Brokers(local)
	r.ClusterID, r.ControllerID = new(n.o.ClusterID), n.Leader(brokers)
	for _, b := range brokers {
		r.Brokers = append(r.Brokers, kmsg.MetadataResponseBroker{NodeID: b.Node, Host: b.Host, Port: b.Port, Rack: b.rack()})
	}
	return brokers
}

// endpointBrokers asks for the brokers, as opposed to the controllers.
const endpointBrokers = 1

// DescribeCluster lists the brokers.
func (n *Node) DescribeCluster(_ context.Context, local string, q *kmsg.DescribeClusterRequest) *kmsg.DescribeClusterResponse {
	r := kmsg.NewPtrDescribeClusterResponse()
	if q.Version >= 1 && q.EndpointType != endpointBrokers {
		r.ErrorCode = errcode.InvalidRequest
		r.ErrorMessage = new("only broker endpoints can be described")
		return r
	}
	r.EndpointType = endpointBrokers
	r.ClusterID = n.o.ClusterID
	brokers := n.Brokers(local)
	r.ControllerID = n.Leader(brokers)
	for _, b := range brokers {
		r.Brokers = append(r.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.Node, Host: b.Host, Port: b.Port, Rack: b.rack()})
	}
	return r
}

// metadataTopic is what Kafka's nodes replicate their metadata in. Here it stands for the log: for
// that of the first Raft group, which has the catalog.
const metadataTopic = "__cluster_metadata"

// DescribeQuorum lists the replicas of the log and their progress. Offsets are Raft indexes.
func (n *Node) DescribeQuorum(ctx context.Context, local string, q *kmsg.DescribeQuorumRequest) *kmsg.DescribeQuorumResponse {
	r := kmsg.NewPtrDescribeQuorumResponse()
	replicas, err := n.o.Cluster.Replicas(ctx)
	if err != nil {
		n.o.Logger.Error("kafka: the replicas cannot be listed", "error", err)
		r.ErrorCode = errcode.UnknownServer
		return r
	}
	for _, asked := range q.Topics {
		t := kmsg.NewDescribeQuorumResponseTopic()
		t.Topic = asked.Topic
		for _, one := range asked.Partitions {
			state := n.quorumState(replicas)
			if asked.Topic != metadataTopic || one.Partition != 0 {
				state = kmsg.NewDescribeQuorumResponseTopicPartition()
				state.ErrorCode = errcode.UnknownTopicOrPartition
			}
			state.Partition = one.Partition
			t.Partitions = append(t.Partitions, state)
		}
		r.Topics = append(r.Topics, t)
	}
	for _, b := range n.Brokers(local) {
		node, listener := kmsg.NewDescribeQuorumResponseNode(), kmsg.NewDescribeQuorumResponseNodeListener()
		listener.Name, listener.Host, listener.Port = "KAFKA", b.Host, uint16(b.Port)
		node.NodeID, node.Listeners = b.Node, append(node.Listeners, listener)
		r.Nodes = append(r.Nodes, node)
	}
	return r
}

func (n *Node) quorumState(replicas []Replica) kmsg.DescribeQuorumResponseTopicPartition {
	state := kmsg.NewDescribeQuorumResponseTopicPartition()
	leader, term := n.o.Cluster.Leader()
	state.LeaderID, state.LeaderEpoch = leader, int32(term)
	if leader == 0 {
		state.LeaderID, state.ErrorCode = -1, errcode.LeaderNotAvailable
	}
	for _, r := range replicas {
		one := kmsg.NewDescribeQuorumResponseTopicPartitionReplicaState()
		one.ReplicaID, one.LogEndOffset = r.Node, r.Applied
		if r.Node == leader {
			state.HighWatermark = r.Applied
		}
		if r.Votes {
			state.CurrentVoters = append(state.CurrentVoters, one)
		} else {
			state.Observers = append(state.Observers, one)
		}
	}
	return state
}
