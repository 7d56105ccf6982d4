package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) describeQuorumKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeQuorum", min: 0, max: 2,
		layout: "(str (i32))",
	}, kmsg.NewPtrDescribeQuorumRequest, s.serveDescribeQuorum)
}

// metadataTopic is what Kafka's nodes replicate their metadata in. Here it stands for the log: for
// that of the first Raft group, which has the catalog.
const metadataTopic = "__cluster_metadata"

// serveDescribeQuorum tells who replicates the log, and how far each has come. Offsets are places in
// Raft's log.
func (s *Server) serveDescribeQuorum(ctx context.Context, p *peer, q *kmsg.DescribeQuorumRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeQuorumResponse()
	replicas, err := s.o.Cluster.Replicas(ctx)
	if err != nil {
		s.o.Logger.Error("kafka: the replicas cannot be listed", "error", err)
		r.ErrorCode = errcode.UnknownServer
		return r, nil
	}
	for _, asked := range q.Topics {
		t := kmsg.NewDescribeQuorumResponseTopic()
		t.Topic = asked.Topic
		for _, one := range asked.Partitions {
			state := s.quorumState(replicas)
			if asked.Topic != metadataTopic || one.Partition != 0 {
				state = kmsg.NewDescribeQuorumResponseTopicPartition()
				state.ErrorCode = errcode.UnknownTopicOrPartition
			}
			state.Partition = one.Partition
			t.Partitions = append(t.Partitions, state)
		}
		r.Topics = append(r.Topics, t)
	}
	for _, b := range s.brokers(p) {
		node, listener := kmsg.NewDescribeQuorumResponseNode(), kmsg.NewDescribeQuorumResponseNodeListener()
		listener.Name, listener.Host, listener.Port = "KAFKA", b.Host, uint16(b.Port)
		node.NodeID, node.Listeners = b.Node, append(node.Listeners, listener)
		r.Nodes = append(r.Nodes, node)
	}
	return r, nil
}

func (s *Server) quorumState(replicas []Replica) kmsg.DescribeQuorumResponseTopicPartition {
	state := kmsg.NewDescribeQuorumResponseTopicPartition()
	leader, term := s.o.Cluster.Leader()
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
