package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
)

// Consumers are moved from one group protocol to the other one by one. With the first that speaks the
// newer protocol the whole group does, and the others go on in it: what they send in the classic
// protocol is translated here. Such a member is told its assignment when it joins, and to join again
// when it shall have another.

// errClassicGroup says that a group has members of the classic protocol.
var errClassicGroup = errcode.New(errcode.GroupIDNotFound, "the group has members of the classic protocol")

// commonStrategies are the assignment strategies of the classic protocol of which nothing is lost if
// the server assigns. Others mean something by their choice, such as that of Kafka Streams.
func commonStrategies() []string {
	return []string{"range", "roundrobin", "sticky", "cooperative-sticky"}
}

// upgrade makes a group one of the newer protocol. Its members keep their partitions until they have
// joined again.
func (s *Server) upgrade(id string) error {
	var err error
	s.groups.with(id, false, func(g *group) {
		var members []*consumergroup.Member
		if members, err = g.newerMembers(s.currentTopics()); err != nil {
			return
		}
		state := consumergroup.Restore(consumerLimits(), members, s.o.Clock.Now())
		state.Adopt()
		g.end(errcode.RebalanceInProgress)
		s.groups.adopt(&consumerGroup{id: id, state: state})
	})
	return err
}

func (c *coordinator) adopt(g *consumerGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.consumerGroups[g.id] = g
}

// newerMembers returns the members as the newer protocol has them.
func (g *group) newerMembers(topics *topics) ([]*consumergroup.Member, error) {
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
			if t := topics.topic(name); t != nil {
				n.Subscribed = append(n.Subscribed, consumergroup.Topic{ID: t.id, Name: t.name, Partitions: int32(t.partitions())})
			}
		}
		n.Assigned = consumergroup.Partitions{}
		var has kmsg.ConsumerMemberAssignment
		if len(m.assignment) > 0 && has.ReadFrom(m.assignment) == nil {
			for _, t := range has.Topics {
				topics.mark(n.Assigned, t.Topic, t.Partitions, g.generation)
			}
		}
		all = append(all, n)
	}
	return all, nil
}

// mark puts partitions of a topic into a set.
func (t *topics) mark(all consumergroup.Partitions, name string, numbers []int32, since int32) {
	if found := t.topic(name); found != nil {
		for _, n := range numbers {
			all[consumergroup.Partition{Topic: found.id, Number: n}] = since
		}
	}
}

// joinNewer takes a member of the classic protocol into a group of the newer one.
func (s *Server) joinNewer(ctx context.Context, p *peer, q *kmsg.JoinGroupRequest) *kmsg.JoinGroupResponse {
	if code := checkJoin(q); code != errcode.None {
		return joinFailed(code, q.MemberID)
	}
	strategy := slices.IndexFunc(q.Protocols, func(o kmsg.JoinGroupRequestProtocol) bool { return slices.Contains(commonStrategies(), o.Name) })
	var wants kmsg.ConsumerMemberMetadata
	if q.ProtocolType != consumerProtocol || strategy < 0 || wants.ReadFrom(q.Protocols[strategy].Metadata) != nil {
		return joinFailed(errcode.InconsistentGroupProtocol, q.MemberID)
	}
	if q.MemberID == "" {
		q.MemberID = newMemberID(p.clientID)
		if q.InstanceID == nil && q.Version >= memberIDRequired {
			return joinFailed(errcode.MemberIDRequired, q.MemberID)
		}
	}
	session := time.Duration(q.SessionTimeoutMillis) * time.Millisecond
	topics := s.topicsFor(ctx, identity.Consume)
	h := &consumergroup.Heartbeat{
		Member: q.MemberID, ClientID: p.clientID, Host: p.remote, User: topics.caller.Name, Classic: true, Session: session,
		RebalanceTimeout: session, Topics: append([]string{}, wants.Topics...), Owned: consumergroup.Partitions{},
		Version: topics.version, Resolve: topics.subscription,
	}
	if q.RebalanceTimeoutMillis > 0 {
		h.RebalanceTimeout = time.Duration(q.RebalanceTimeoutMillis) * time.Millisecond
	}
	if q.InstanceID != nil {
		h.Instance = *q.InstanceID
	}
	for _, t := range wants.OwnedPartitions {
		topics.mark(h.Owned, t.Topic, t.Partitions, 0)
	}
	a, err := s.beatAs(ctx, q.Group, h)
	if err != nil {
		code, _ := heartbeatRefusal(err)
		return joinFailed(code, q.MemberID)
	}
	r := kmsg.NewPtrJoinGroupResponse()
	r.Generation, r.MemberID = a.Epoch, q.MemberID
	r.ProtocolType, r.Protocol = new(consumerProtocol), &q.Protocols[strategy].Name
	return r
}

// classicIn returns the member that a request of the classic protocol is from, in a group of the
// newer one.
func classicIn(state *consumergroup.Group, id string, instance *string, generation int32) (*consumergroup.Member, errcode.Code) {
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

func (s *Server) aliveInNewer(g *consumerGroup, q *kmsg.HeartbeatRequest) errcode.Code {
	code := errcode.UnknownMemberID
	g.do(func(state *consumergroup.Group) {
		var m *consumergroup.Member
		if m, code = classicIn(state, q.MemberID, q.InstanceID, q.Generation); code == errcode.None && state.Alive(m, s.o.Clock.Now()) {
			code = errcode.RebalanceInProgress
		}
	})
	return code
}

// syncNewer tells a member what it was assigned when it joined.
func (s *Server) syncNewer(g *consumerGroup, q *kmsg.SyncGroupRequest) *kmsg.SyncGroupResponse {
	r := syncFailed(errcode.UnknownMemberID)
	topics := s.currentTopics()
	g.do(func(state *consumergroup.Group) {
		m, code := classicIn(state, q.MemberID, q.InstanceID, q.Generation)
		if r.ErrorCode = code; code != errcode.None {
			return
		}
		r.ProtocolType, r.Protocol, r.MemberAssignment = q.ProtocolType, q.Protocol, topics.assignment(m)
	})
	return r
}

// assignment returns a member's partitions as the classic protocol has them.
func (t *topics) assignment(m *consumergroup.Member) []byte {
	var has kmsg.ConsumerMemberAssignment
	for id, numbers := range m.Assigned.ByTopic() {
		if found := t.withID(id); found != nil {
			has.Topics = append(has.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.calledBy(m, found), Partitions: numbers})
		}
	}
	return has.AppendTo(nil)
}

// calledBy returns the name by which a member subscribes to a topic.
func (t *topics) calledBy(m *consumergroup.Member, wanted *topic) string {
	for _, name := range m.Names {
		if t.topic(name) == wanted {
			return name
		}
	}
	return wanted.name
}

// leaveNewer removes a member of either protocol.
func (s *Server) leaveNewer(ctx context.Context, g *consumerGroup, id string, instance *string) errcode.Code {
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
		code = s.saveMembers(ctx, g)
	}
	return code
}
