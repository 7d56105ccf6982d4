package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) joinGroupKey() (apiKey, error) {
	return newKey(keySpec{
		name: "JoinGroup", min: 0, max: 9,
		layout: "str i32 v1:i32 str v5:nstr str (str bytes) v8:nstr",
	}, kmsg.NewPtrJoinGroupRequest, s.serveJoinGroup)
}

func (s *Server) serveJoinGroup(ctx context.Context, p *peer, q *kmsg.JoinGroupRequest) (kmsg.Response, error) {
	if code := s.coordinate(ctx); code != errcode.None {
		return joinFailed(code, q.MemberID), nil
	}
	if code := s.expireConsumers(ctx, q.Group); code != errcode.None {
		return joinFailed(code, q.MemberID), nil
	}
	if g, _ := s.groups.consumers(q.Group, false); g != nil {
		return s.joinNewer(ctx, p, q), nil
	}
	r := s.groups.join(ctx, p, q)
	if r.ErrorCode == errcode.None { // a static member may have taken the place of its former self
		if code := s.saveGroup(ctx, q.Group); code != errcode.None {
			return joinFailed(code, q.MemberID), nil
		}
	}
	return r, nil
}
