package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) offsetFetchKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetFetch", min: 1, max: 9,
		layout: "v0-7:str v0-7:(str [i32]) v8:(str v9:nstr v9:i32 (str [i32])) v7:bool",
	}, kmsg.NewPtrOffsetFetchRequest, s.serveOffsetFetch)
}

// severalGroups is the version from which on a request asks for several groups.
const severalGroups = 8

func (s *Server) serveOffsetFetch(ctx context.Context, _ *peer, q *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrOffsetFetchResponse()
	if q.Version >= severalGroups {
		for i := range q.Groups {
			r.Groups = append(r.Groups, s.groups.FetchOffsets(ctx, &q.Groups[i], q.RequireStable))
		}
		return r, nil
	}
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = q.Group
	for i := range q.Topics {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.Partitions = q.Topics[i].Topic, q.Topics[i].Partitions
		g.Topics = append(g.Topics, t)
	}
	if q.Topics != nil && g.Topics == nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	answer := s.groups.FetchOffsets(ctx, &g, q.RequireStable)
	r.ErrorCode = answer.ErrorCode
	r.Topics = oneGroupTopics(answer.Topics)
	return r, nil
}

// oneGroupTopics gives topics the form of versions below 8.
func oneGroupTopics(topics []kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseTopic {
	converted := make([]kmsg.OffsetFetchResponseTopic, 0, len(topics))
	for i := range topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = topics[i].Topic
		for j := range topics[i].Partitions {
			from := &topics[i].Partitions[j]
			p := kmsg.NewOffsetFetchResponseTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch = from.Partition, from.Offset, from.LeaderEpoch
			p.Metadata, p.ErrorCode = from.Metadata, from.ErrorCode
			t.Partitions = append(t.Partitions, p)
		}
		converted = append(converted, t)
	}
	return converted
}
