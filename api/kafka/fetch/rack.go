package fetch

import (
	"cmp"
	"context"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
)

// redirect answers a fetch whose client.rack is that of other nodes with their ids as the preferred
// read replicas (KIP-392), spread by topic and partition. It returns nil if this node is to serve
// the fetch. As in Kafka only the leader redirects, and the response has no records. It opens no
// fetch session and ends an existing one, whose requests do not list all partitions.
func (s *Service) redirect(q *kmsg.FetchRequest) *kmsg.FetchResponse {
	if q.Rack == "" {
		return nil
	}
	brokers := s.o.Node.Members()
	if brokers[0].Rack == q.Rack || !s.o.Node.LeadsPartitions(brokers) {
		return nil
	}
	near := slices.DeleteFunc(brokers, func(b node.Broker) bool { return b.Down || b.Rack != q.Rack })
	if len(near) == 0 {
		return nil
	}
	slices.SortFunc(near, func(a, b node.Broker) int { return cmp.Compare(a.Node, b.Node) })
	return emptyFetch(q, func(topic string, p *kmsg.FetchResponseTopicPartition) {
		p.PreferredReadReplica = near[(crc32.ChecksumIEEE([]byte(topic))+uint32(p.Partition))%uint32(len(near))].Node
	})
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
