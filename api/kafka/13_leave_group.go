package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) leaveGroupKey() (apiKey, error) {
	return newKey(keySpec{
		name: "LeaveGroup", min: 0, max: 5,
		layout: "str v0-2:str v3:(str nstr v5:nstr)",
	}, kmsg.NewPtrLeaveGroupRequest, s.serveLeaveGroup)
}

// severalLeave is the version from which on several members can leave at once.
const severalLeave = 3

func (s *Server) serveLeaveGroup(ctx context.Context, _ *peer, q *kmsg.LeaveGroupRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrLeaveGroupResponse()
	if r.ErrorCode = s.coordinate(ctx); r.ErrorCode != errcode.None {
		return r, nil
	}
	if q.Version < severalLeave {
		r.ErrorCode = s.leaveGroup(ctx, q.Group, q.MemberID, nil)
		return r, nil
	}
	for i := range q.Members {
		m := kmsg.NewLeaveGroupResponseMember()
		m.MemberID, m.InstanceID = q.Members[i].MemberID, q.Members[i].InstanceID
		m.ErrorCode = s.leaveGroup(ctx, q.Group, m.MemberID, m.InstanceID)
		r.Members = append(r.Members, m)
	}
	return r, nil
}

// leaveGroup removes a member, whichever protocol its group speaks.
func (s *Server) leaveGroup(ctx context.Context, group, member string, instance *string) errcode.Code {
	if g, _ := s.groups.consumers(group, false); g != nil {
		return s.leaveNewer(ctx, g, member, instance)
	}
	return s.groups.leave(group, member, instance)
}
