package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) describeGroupsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeGroups", min: 0, max: 5,
		layout: "[str] v3:bool",
	}, kmsg.NewPtrDescribeGroupsRequest, s.serveDescribeGroups)
}

func (s *Server) serveDescribeGroups(ctx context.Context, _ *peer, q *kmsg.DescribeGroupsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeGroupsResponse()
	for _, id := range q.Groups {
		g := kmsg.NewDescribeGroupsResponseGroup()
		g.Group = id
		if g.ErrorCode = s.coordinate(ctx); g.ErrorCode == errcode.None && !s.describeMembers(&g) {
			g.State, g.ErrorCode = s.describeAbsent(ctx, id)
		}
		r.Groups = append(r.Groups, g)
	}
	return r, nil
}

// describeMembers describes a group that has members, and returns false if there is none.
func (s *Server) describeMembers(r *kmsg.DescribeGroupsResponseGroup) bool {
	if s.groups.with(r.Group, false, func(live *group) { live.describe(r) }) {
		return true
	}
	found := false
	if g, _ := s.groups.consumers(r.Group, false); g != nil {
		topics := s.currentTopics()
		g.do(func(state *consumergroup.Group) {
			state.Expire(s.o.Clock.Now())
			if found = !state.Empty(); found {
				topics.describe(state, r)
			}
		})
	}
	return found
}

// describe describes a group of the newer protocol to those who know the classic one alone.
func (t *topics) describe(state *consumergroup.Group, r *kmsg.DescribeGroupsResponseGroup) {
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
		d.ProtocolMetadata, d.MemberAssignment = wants.AppendTo(nil), t.assignment(m)
		r.Members = append(r.Members, d)
	}
}

// describeAbsent is the state of a group without members: it may have committed offsets.
func (s *Server) describeAbsent(ctx context.Context, id string) (string, errcode.Code) {
	stored, code := s.currentOffsets(ctx, id, false)
	switch {
	case code != errcode.None:
		return "", code
	case len(stored) > 0:
		return string(groupEmpty), errcode.None
	}
	return string(groupDead), errcode.None
}

func (g *group) describe(r *kmsg.DescribeGroupsResponseGroup) {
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
