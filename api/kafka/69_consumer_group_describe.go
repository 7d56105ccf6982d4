package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) consumerGroupDescribeKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ConsumerGroupDescribe", min: 0, max: 1,
		layout: "[str] bool",
	}, kmsg.NewPtrConsumerGroupDescribeRequest, s.serveConsumerGroupDescribe)
}

// serveConsumerGroupDescribe describes groups of the newer protocol. Of others clients ask
// DescribeGroups when they hear that there is none.
func (s *Server) serveConsumerGroupDescribe(ctx context.Context, _ *peer, q *kmsg.ConsumerGroupDescribeRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrConsumerGroupDescribeResponse()
	for _, id := range q.Groups {
		g := kmsg.NewConsumerGroupDescribeResponseGroup()
		g.Group = id
		if g.ErrorCode = s.coordinate(ctx); g.ErrorCode == errcode.None {
			s.describeConsumers(&g)
		}
		r.Groups = append(r.Groups, g)
	}
	return r, nil
}

func (s *Server) describeConsumers(r *kmsg.ConsumerGroupDescribeResponseGroup) {
	found := false
	if g, _ := s.groups.consumers(r.Group, false); g != nil {
		found = g.do(func(state *consumergroup.Group) {
			state.Expire(s.o.Clock.Now())
			r.State, r.AssignorName = state.State(), state.Assignor()
			r.Epoch, r.AssignmentEpoch = state.Epoch()
			for _, m := range state.Members() {
				r.Members = append(r.Members, s.describeMember(m))
			}
		})
	}
	if !found {
		r.ErrorCode, r.ErrorMessage = errcode.GroupIDNotFound, new("the group has no members of the newer protocol")
	}
}

// The types of members, by the protocol that they speak.
const (
	classicMember  = 0
	consumerMember = 1
)

func (s *Server) describeMember(m *consumergroup.Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	d := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	d.MemberID, d.MemberEpoch, d.ClientID, d.ClientHost, d.MemberType = m.ID, m.Epoch, m.ClientID, "/"+m.Host, consumerMember
	if m.Classic {
		d.MemberType = classicMember
	}
	if m.Instance != "" {
		d.InstanceID = &m.Instance
	}
	if m.Rack != "" {
		d.RackID = &m.Rack
	}
	if m.Regex != "" {
		d.SubscribedTopicRegex = &m.Regex
	}
	d.SubscribedTopics = append([]string{}, m.Names...)
	d.Assignment.TopicPartitions = s.describeAssignment(m.Assigned)
	d.TargetAssignment.TopicPartitions = s.describeAssignment(m.Target())
	return d
}

func (s *Server) describeAssignment(all consumergroup.Partitions) []kmsg.AssignmentTopicPartition {
	topics := s.currentTopics()
	var described []kmsg.AssignmentTopicPartition
	for id, numbers := range all.ByTopic() {
		if t := topics.withID(id); t != nil {
			described = append(described, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.name, Partitions: numbers})
		}
	}
	return described
}
