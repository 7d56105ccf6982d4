package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

func (s *Server) electLeadersKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ElectLeaders", min: 1, max: 2,
		layout: "i8 (str [i32]) i32",
	}, kmsg.NewPtrElectLeadersRequest, s.serveElectLeaders)
}

// serveElectLeaders has nothing to elect: the node that leads is the first replica of each
// partition, and so its preferred leader. As Kafka does, it says so for the partitions that are
// named, and is silent about them if the request is for all.
func (s *Server) serveElectLeaders(ctx context.Context, p *peer, q *kmsg.ElectLeadersRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrElectLeadersResponse()
	topics, leader := s.topicsFor(ctx, identity.Own), s.leader(s.brokers(p))
	for i := range q.Topics {
		t := kmsg.NewElectLeadersResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.find(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			one := kmsg.NewElectLeadersResponseTopicPartition()
			one.Partition = number
			switch {
			case code != errcode.None:
				one.ErrorCode = code
			case !found.has(number):
				one.ErrorCode = errcode.UnknownTopicOrPartition
			case leader < 0:
				one.ErrorCode = errcode.PreferredLeaderNotAvailable
			default:
				one.ErrorCode = errcode.ElectionNotNeeded
			}
			t.Partitions = append(t.Partitions, one)
		}
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}
