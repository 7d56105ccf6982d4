package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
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
		r.Groups = append(r.Groups, s.groups.Describe(ctx, id))
	}
	return r, nil
}
