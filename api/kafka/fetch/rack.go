package fetch

import (
	"context"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/security/identity"
)

// redirect answers a fetch whose client.rack is that of other nodes with their ids as the preferred
// read replicas (KIP-392), spread by topic and partition. It returns nil if this node is to serve
// the fetch. As in Kafka only the leader redirects, and the response has no records. It opens no
// fetch session and ends an existing one, whose requests do not list all partitions. A partition of a
// placed group goes only to a node that serves it, and otherwise waits for the next request.
func (s *Service) redirect(ctx context.Context, q *kmsg.FetchRequest) *kmsg.FetchResponse {
	if q.Rack == "" {
		return nil
	}
	brokers := s.o.Node.Members()
	if brokers[0].Rack == q.Rack || !s.o.Node.LeadsPartitions(brokers) {
		return nil
	}
	near := s.nearReplicas(ctx, q, brokers)
	if near == nil {
		return nil
	}
	return emptyFetch(q, func(topic string, p *kmsg.FetchResponseTopicPartition) {
		if nodes := near[topic]; len(nodes) > 0 {
			p.PreferredReadReplica = nodes[(crc32.ChecksumIEEE([]byte(topic))+uint32(p.Partition))%uint32(len(nodes))]
		}
	})
}

// nearReplicas returns the sorted nodes in the client's rack that serve each topic of q. It returns nil if
// the request is not to be redirected.
func (s *Service) nearReplicas(ctx context.Context, q *kmsg.FetchRequest, brokers []node.Broker) map[string][]int32 {
	var inRack []int32
	for _, b := range brokers {
		if !b.Down && b.Rack == q.Rack {
			inRack = append(inRack, b.Node)
		}
	}
	if len(inRack) == 0 {
		return nil
	}
	slices.Sort(inRack)
	topics, near := s.o.Topics.For(ctx, identity.Consume), map[string][]int32{}
	for i := range q.Topics {
		nodes := inRack
		if t, code := topics.Find(q.Topics[i].Topic); code == errcode.None {
			if !s.o.Node.Serves(t.Table.ID) { // the client must get the error
				return nil
			}
			inSync := s.o.Node.Leadership(brokers, t.Table.ID).InSync
			nodes = slices.DeleteFunc(slices.Clone(inRack), func(n int32) bool { return !slices.Contains(inSync, n) })
		}
		if len(nodes) > 0 {
			near[q.Topics[i].Topic] = nodes
		}
	}
	if len(near) == 0 && s.o.Node.Placed() != 0 { // the partitions of a session may have no node in the rack
		return nil
	}
	return near
}

// sendBack answers a fetch with a client.rack that has found no records, if this node is a follower
// that cannot reach the leader. The error makes the consumer return to the leader. It returns nil if
// the empty result stands.
func (s *Service) sendBack(ctx context.Context, q *kmsg.FetchRequest, f *fetcher) *kmsg.FetchResponse {
	if q.Rack == "" || s.o.Node.LeadsLogOf(f.tables()...) {
		return nil
	}
	code := s.o.Node.CatchUp(ctx, f.tables()...)
	if code == errcode.None {
		return nil
	}
	return emptyFetch(q, func(_ string, p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = code })
}

// emptyFetch returns a response without records, whose partitions fill completes. A client with a
// session is told to ask again without one.
func emptyFetch(q *kmsg.FetchRequest, fill func(topic string, p *kmsg.FetchResponseTopicPartition)) *kmsg.FetchResponse {
	r := kmsg.NewPtrFetchResponse()
	if q.SessionEpoch > 0 {
		r.ErrorCode = errcode.FetchSessionIDNotFound
		return r
	}
	for _, asked := range q.Topics {
		t := kmsg.NewFetchResponseTopic()
		t.Topic, t.TopicID = asked.Topic, asked.TopicID
		for _, one := range asked.Partitions {
			p := kmsg.NewFetchResponseTopicPartition()
			p.Partition, p.HighWatermark, p.RecordBatches = one.Partition, -1, []byte{}
			fill(asked.Topic, &p)
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}
