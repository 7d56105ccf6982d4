package coordinator

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
)

// Absent is the state with which Describe reports an unknown group.
const Absent = string(groupDead)

// Describe serves a DescribeGroups request for one group of either protocol.
func (c *Coordinator) Describe(ctx context.Context, id string) kmsg.DescribeGroupsResponseGroup {
	g := kmsg.NewDescribeGroupsResponseGroup()
	g.Group = id
	if g.ErrorCode = c.Coordinate(ctx); g.ErrorCode == errcode.None && !c.describeMembers(&g) {
		g.State, g.ErrorCode = c.describeAbsent(ctx, id)
	}
	return g
}

// describeMembers describes a group that has members. It returns false if there is no such group.
func (c *Coordinator) describeMembers(r *kmsg.DescribeGroupsResponseGroup) bool {
	if c.groups.with(r.Group, false, func(live *classicGroup) { live.describe(r) }) {
		return true
	}
	found := false
	if g, _ := c.groups.consumerGroup(r.Group, false); g != nil {
		topics := c.o.Topics.Current()
		g.do(func(state *consumergroup.Group) {
			state.Expire(c.o.Clock.Now())
			if found = !state.Empty(); found {
				describeAsClassic(topics, state, r)
			}
		})
	}
	return found
}

// describeAsClassic describes a consumer protocol group to clients that know only the classic
// protocol.
func describeAsClassic(topics *topic.Set, state *consumergroup.Group, r *kmsg.DescribeGroupsResponseGroup) {
	r.State, r.ProtocolType, r.Protocol = string(groupStable), consumerProtocol, state.Assignor()
	if state.State() != r.State {
		r.State = string(groupCompleting)
	}
	for _, m := range state.Members() {
		d := kmsg.NewDescribeGroupsResponseGroupMember()
		d.MemberID, d.ClientID, d.ClientHost = m.ID, m.ClientID, "/"+m.Host
		if m.Instance != "" {
			d.InstanceID = &m.Instance
		}
		wants := kmsg.NewConsumerMemberMetadata()
		wants.Topics = m.Names
		d.ProtocolMetadata, d.MemberAssignment = wants.AppendTo(nil), encodeAssignment(topics, m)
		r.Members = append(r.Members, d)
	}
}

// describeAbsent returns the state of a group without members: Empty if it has committed offsets,
// otherwise Dead.
func (c *Coordinator) describeAbsent(ctx context.Context, id string) (string, errcode.Code) {
	stored, code := c.currentOffsets(ctx, id, false)
	switch {
	case code != errcode.None:
		return "", code
	case len(stored) > 0:
		return string(groupEmpty), errcode.None
	}
	return Absent, errcode.None
}

func (g *classicGroup) describe(r *kmsg.DescribeGroupsResponseGroup) {
	r.State = string(g.state)
	r.ProtocolType, r.Protocol = g.protocolType, g.protocol
	for _, m := range g.inOrder() {
		d := kmsg.NewDescribeGroupsResponseGroupMember()
		d.MemberID, d.InstanceID = m.id, m.instanceID()
		d.ClientID, d.ClientHost = m.clientID, "/"+m.host
		d.ProtocolMetadata = m.metadata(g.protocol)
		d.MemberAssignment = append([]byte{}, m.assignment...)
		r.Members = append(r.Members, d)
	}
}

// DescribeConsumerGroup serves a ConsumerGroupDescribe request for one group. A group that does not
// use the consumer protocol is reported as not found.
func (c *Coordinator) DescribeConsumerGroup(ctx context.Context, id string) kmsg.ConsumerGroupDescribeResponseGroup {
	g := kmsg.NewConsumerGroupDescribeResponseGroup()
	g.Group = id
	if g.ErrorCode = c.Coordinate(ctx); g.ErrorCode == errcode.None {
		c.describeConsumerGroup(&g)
	}
	return g
}

func (c *Coordinator) describeConsumerGroup(r *kmsg.ConsumerGroupDescribeResponseGroup) {
	found := false
	if g, _ := c.groups.consumerGroup(r.Group, false); g != nil {
		found = g.do(func(state *consumergroup.Group) {
			state.Expire(c.o.Clock.Now())
			r.State, r.AssignorName = state.State(), state.Assignor()
			r.Epoch, r.AssignmentEpoch = state.Epoch()
			for _, m := range state.Members() {
				r.Members = append(r.Members, c.describeMember(m))
			}
		})
	}
	if !found {
		r.ErrorCode, r.ErrorMessage = errcode.GroupIDNotFound, new("the group has no members of the newer protocol")
	}
}

// The member types, which identify the protocol that a member uses.
const (
	classicMember  = 0
	consumerMember = 1
)

func (c *Coordinator) describeMember(m *consumergroup.Member) kmsg.ConsumerGroupDescribeResponseGroupMember {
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
	d.Assignment.TopicPartitions = c.describeAssignment(m.Assigned)
	d.TargetAssignment.TopicPartitions = c.describeAssignment(m.Target())
	return d
}

func (c *Coordinator) describeAssignment(all consumergroup.Partitions) []kmsg.AssignmentTopicPartition {
	topics := c.o.Topics.Current()
	var described []kmsg.AssignmentTopicPartition
	for id, numbers := range all.ByTopic() {
		if t := topics.ByID(id); t != nil {
			described = append(described, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: numbers})
		}
	}
	return described
}
