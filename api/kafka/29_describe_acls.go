package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) describeACLsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeAcls", min: 0, max: 3,
		layout: "i8 nstr v1:i8 nstr nstr i8 i8",
	}, kmsg.NewPtrDescribeACLsRequest, s.serveDescribeACLs)
}

// serveDescribeACLs shows grants, and the ACLs that are kept. Who does not watch over the server sees its own.
func (s *Server) serveDescribeACLs(ctx context.Context, _ *peer, q *kmsg.DescribeACLsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeACLsResponse()
	f := aclFilter{q.ResourceType, q.ResourceName, q.ResourcePatternType, q.Principal, q.Host, q.Operation, q.PermissionType}
	switch {
	case s.hasNoUsers(ctx):
		r.ErrorCode, r.ErrorMessage = errcode.SecurityDisabled, new(noUsers)
		return r, nil
	case !f.valid():
		r.ErrorCode, r.ErrorMessage = errcode.InvalidRequest, new("the filter has an unknown value")
		return r, nil
	}
	type resource struct {
		kind    kmsg.ACLResourceType
		name    string
		pattern kmsg.ACLResourcePatternType
	}
	at := map[resource]int{} // in the response
	for _, a := range s.matchingACLs(ctx, &f) {
		on := resource{a.resource, a.name, a.pattern}
		i, ok := at[on]
		if !ok {
			i = len(r.Resources)
			at[on] = i
			r.Resources = append(r.Resources, kmsg.DescribeACLsResponseResource{
				ResourceType: a.resource, ResourceName: a.name, ResourcePatternType: a.pattern,
			})
		}
		r.Resources[i].ACLs = append(r.Resources[i].ACLs, kmsg.DescribeACLsResponseResourceACL{
			Principal: a.principal, Host: anything, Operation: a.operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	return r, nil
}
