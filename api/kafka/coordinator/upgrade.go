package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Consumers migrate from the classic protocol to the consumer protocol one at a time. When the
// first member with the consumer protocol joins, the whole group switches to it, and this file
// translates the requests of the remaining classic members. A classic member receives its
// assignment when it joins, and is told to rejoin when its assignment changes.

// errClassicGroup reports that a group has members that use the classic protocol.
var errClassicGroup = errcode.New(errcode.GroupIDNotFound, "the group has members of the classic protocol")

// commonStrategies returns the classic assignment strategies that server-side assignment can
// replace without loss. Other strategies, such as that of Kafka Streams, attach their own meaning
// to the assignment.
func commonStrategies() []string {
	return []string{"range", "roundrobin", "sticky", "cooperative-sticky"}
}

// upgrade converts a classic group to the consumer protocol. Its members keep their partitions
// until they rejoin.
func (c *Coordinator) upgrade(id string) error {
	var err error
	c.groups.with(id, false, func(g *classicGroup) {
		var members []*consumergroup.Member
		if members, err = g.consumerMembers(c.o.Topics.Current()); err != nil {
			return
		}
		state := consumergroup.Restore(consumerLimits(), members, c.o.Clock.Now())
		state.Adopt()
		g.end(errcode.RebalanceInProgress)
		c.groups.addConsumerGroup(&consumerGroup{id: id, state: state})
	})
	return err
}

// consumerMembers converts the members to those of a consumer protocol group.
func (g *classicGroup) consumerMembers(topics *topic.Set) ([]*consumergroup.Member, error) {
	if len(g.members) > 0 && (g.protocolType != consumerProtocol || !slices.Contains(commonStrategies(), g.selectProtocol())) {
		return nil, errcode.New(errcode.GroupIDNotFound, "the members of the group assign partitions by a strategy of their own: end them first")
	}
	var all []*consumergroup.Member
	for _, m := range g.members {
		n := &consumergroup.Member{
			ID: m.id, Instance: m.instance, ClientID: m.clientID, Host: m.host, User: m.user, Epoch: g.generation,
			RebalanceTimeout: m.rebalanceTimeout, Classic: true, Session: m.sessionTimeout,
		}
		var wants kmsg.ConsumerMemberMetadata
		if wants.ReadFrom(m.metadata(g.selectProtocol())) != nil {
			return nil, errcode.New(errcode.GroupIDNotFound, "the members of the group do not say what they subscribe to: end them first")
		}
		n.Names = slices.Compact(slices.Sorted(slices.Values(wants.Topics)))
		for _, name := range n.Names {
			if t := topics.ByName(name); t != nil {
				n.Subscribed = append(n.Subscribed, consumergroup.Topic{ID: t.ID, Name: t.Name, Partitions: int32(t.Partitions())})
			}
		}
		n.Assigned = consumergroup.Partitions{}
		var has kmsg.ConsumerMemberAssignment
		if len(m.assignment) > 0 && has.ReadFrom(m.assignment) == nil {
			for _, t := range has.Topics {
				addPartitions(topics, n.Assigned, t.Topic, t.Partitions, g.generation)
			}
		}
		all = append(all, n)
	}
	return all, nil
}

// addPartitions adds partitions of a topic to a set.
func addPartitions(topics *topic.Set, all consumergroup.Partitions, name string, numbers []int32, since int32) {
	if found := topics.ByName(name); found != nil {
		for _, n := range numbers {
			all[consumergroup.Partition{Topic: found.ID, Number: n}] = since
		}
	}
}

// joinConsumerGroup adds a classic member to a consumer protocol group.
func (c *Coordinator) joinConsumerGroup(ctx context.Context, client *Client, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	if code := checkJoin(q); code != errcode.None {
		return joinFailed(code, q.MemberID)
	}
	strategy := slices.IndexFunc(q.Protocols, func(o kmsg.JoinGroupRequestProtocol) bool { return slices.Contains(commonStrategies(), o.Name) })
	var wants kmsg.ConsumerMemberMetadata
	if q.ProtocolType != consumerProtocol || strategy < 0 || wants.ReadFrom(q.Protocols[strategy].Metadata) != nil {
		return joinFailed(errcode.InconsistentGroupProtocol, q.MemberID)
	}
	if q.MemberID == "" {
		q.MemberID = newMemberID(client.ID)
		if q.InstanceID == nil && q.Version >= memberIDRequired {
			return joinFailed(errcode.MemberIDRequired, q.MemberID)
		}
	}
	session := time.Duration(q.SessionTimeoutMillis) * time.Millisecond
	topics := c.o.Topics.For(ctx, identity.Consume)
	caller, _ := identity.FromContext(ctx)
	h := &consumergroup.Heartbeat{
		Member: q.MemberID, ClientID: client.ID, Host: client.Host, User: caller.Name, Classic: true, Session: session,
		RebalanceTimeout: session, Topics: append([]string{}, wants.Topics...), Owned: consumergroup.Partitions{},
		Version: topics.Version, Resolve: resolver{topics}.resolve,
	}
	if q.RebalanceTimeoutMillis > 0 {
		h.RebalanceTimeout = time.Duration(q.RebalanceTimeoutMillis) * time.Millisecond
	}
	if q.InstanceID != nil {
		h.Instance = *q.InstanceID
	}
	for _, t := range wants.OwnedPartitions {
		addPartitions(topics.Set, h.Owned, t.Topic, t.Partitions, 0)
	}
	a, err := c.heartbeatInTerm(ctx, q.Group, h)
	if err != nil {
		code, _ := heartbeatError(err)
		return joinFailed(code, q.MemberID)
	}
	r := kmsg.NewPtrJoinGroupResponse()
	r.Generation, r.MemberID = a.Epoch, q.MemberID
	r.ProtocolType, r.Protocol = new(consumerProtocol), &q.Protocols[strategy].Name
	return r
}

// findClassicMember returns the sender of a classic request in a consumer protocol group.
func findClassicMember(state *consumergroup.Group, id string, instance *string, generation int32) (*consumergroup.Member, errcode.Code) {
	if instance != nil {
		if other := state.Instance(*instance); other != nil && other.ID != id {
			return nil, errcode.FencedInstanceID
		}
	}
	m := state.Member(id)
	switch {
	case m == nil:
		return nil, errcode.UnknownMemberID
	case m.Epoch != generation:
		return nil, errcode.IllegalGeneration
	}
	return m, errcode.None
}

func (c *Coordinator) heartbeatConsumerGroup(g *consumerGroup, q *kmsg.HeartbeatRequest) errcode.Code {
	code := errcode.UnknownMemberID
	g.do(func(state *consumergroup.Group) {
		var m *consumergroup.Member
		if m, code = findClassicMember(state, q.MemberID, q.InstanceID, q.Generation); code == errcode.None && state.Alive(m, c.o.Clock.Now()) {
			code = errcode.RebalanceInProgress
		}
	})
	return code
}

// syncConsumerGroup returns the assignment that a classic member was given when it joined.
func (c *Coordinator) syncConsumerGroup(g *consumerGroup, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	r := syncFailed(errcode.UnknownMemberID)
	topics := c.o.Topics.Current()
	g.do(func(state *consumergroup.Group) {
		m, code := findClassicMember(state, q.MemberID, q.InstanceID, q.Generation)
		if r.ErrorCode = code; code != errcode.None {
			return
		}
		r.ProtocolType, r.Protocol, r.MemberAssignment = q.ProtocolType, q.Protocol, encodeAssignment(topics, m)
	})
	return r
}

// encodeAssignment encodes a member's partitions for the classic protocol.
func encodeAssignment(topics *topic.Set, m *consumergroup.Member) []byte {
	var has kmsg.ConsumerMemberAssignment
	for id, numbers := range m.Assigned.ByTopic() {
		if found := topics.ByID(id); found != nil {
			has.Topics = append(has.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: subscribedName(topics, m, found), Partitions: numbers})
		}
	}
	return has.AppendTo(nil)
}

// subscribedName returns the name by which a member subscribes to a topic.
func subscribedName(topics *topic.Set, m *consumergroup.Member, wanted *topic.Topic) string {
	for _, name := range m.Names {
		if t := topics.ByName(name); t != nil && t.ID == wanted.ID {
			return name
		}
	}
	return wanted.Name
}

// leaveConsumerGroup removes a member of either protocol from a consumer protocol group.
func (c *Coordinator) leaveConsumerGroup(ctx context.Context, g *consumerGroup, id string, instance *string) errcode.Code {
	code := errcode.UnknownMemberID
	g.do(func(state *consumergroup.Group) {
		m := state.Member(id)
		if instance != nil {
			m = state.Instance(*instance)
		}
		switch {
		case m == nil:
		case id != "" && m.ID != id:
			code = errcode.FencedInstanceID
		default:
			state.Remove(m)
			code = errcode.None
		}
	})
	if code == errcode.None {
		code = c.saveMembers(ctx, g)
	}
	return code
}
