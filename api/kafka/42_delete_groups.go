package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (s *Server) deleteGroupsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DeleteGroups", min: 0, max: 2,
		layout: "[str]",
	}, kmsg.NewPtrDeleteGroupsRequest, s.serveDeleteGroups)
}

func (s *Server) serveDeleteGroups(ctx context.Context, _ *peer, q *kmsg.DeleteGroupsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDeleteGroupsResponse()
	for _, id := range q.Groups {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode = id, s.groups.Delete(ctx, id)
		r.Groups = append(r.Groups, g)
	}
	return r, nil
}
