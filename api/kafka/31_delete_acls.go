package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) deleteACLsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DeleteAcls", min: 0, max: 3,
		layout: "(i8 nstr v1:i8 nstr nstr i8 i8)",
	}, kmsg.NewPtrDeleteACLsRequest, s.serveDeleteACLs)
}

// serveDeleteACLs revokes what the entries stand for that a filter finds.
func (s *Server) serveDeleteACLs(ctx context.Context, _ *peer, q *kmsg.DeleteACLsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDeleteACLsResponse()
	for i := range q.Filters {
		r.Results = append(r.Results, s.deleteACLs(ctx, &q.Filters[i]))
	}
	return r, nil
}

func (s *Server) deleteACLs(ctx context.Context, q *kmsg.DeleteACLsRequestFilter) kmsg.DeleteACLsResponseResult {
	r := kmsg.NewDeleteACLsResponseResult()
	f := aclFilter{q.ResourceType, q.ResourceName, q.ResourcePatternType, q.Principal, q.Host, q.Operation, q.PermissionType}
	switch {
	case s.hasNoUsers(ctx):
		r.ErrorCode, r.ErrorMessage = errcode.SecurityDisabled, new(noUsers)
		return r
	case !f.valid():
		r.ErrorCode, r.ErrorMessage = errcode.InvalidRequest, new("the filter has an unknown value")
		return r
	}
	for listed, a := range s.matchingACLs(ctx, &f) {
		one := kmsg.DeleteACLsResponseResultMatchingACL{
			ResourceType: a.resource, ResourceName: a.name, ResourcePatternType: a.pattern, Principal: a.principal, Host: anything,
			Operation: a.operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		one.ErrorCode, one.ErrorMessage = s.refusalOfStatement(s.revoke(ctx, listed))
		r.MatchingACLs = append(r.MatchingACLs, one)
	}
	return r
}
