package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) leaveGroupKey() (apiKey, error) {
	return newKey(keySpec{
		name: "LeaveGroup", min: 0, max: 5,
		layout: "str v0-2:str v3:(str nstr v5:nstr)",
	}, kmsg.NewPtrLeaveGroupRequest, s.serveLeaveGroup)
}

func (s *Server) serveLeaveGroup(ctx context.Context, _ *peer, q *kmsg.LeaveGroupRequest) (kmsg.Response, error) {
	return s.groups.Leave(ctx, q), nil
}
