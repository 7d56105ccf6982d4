package kafka

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
)

func (s *Server) createACLsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "CreateAcls", min: 0, max: 3,
		layout: "(i8 str v1:i8 str str i8 i8)",
	}, kmsg.NewPtrCreateACLsRequest, s.serveCreateACLs)
}

// serveCreateACLs grants what the entries stand for.
func (s *Server) serveCreateACLs(ctx context.Context, _ *peer, q *kmsg.CreateACLsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrCreateACLsResponse()
	r.Results = make([]kmsg.CreateACLsResponseResult, len(q.Creations))
	order := make([]int, len(q.Creations))
	for i := range order {
		order[i] = i
	}
	// To describe a topic comes with other rights, which the same request may give.
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(describes(&q.Creations[a]), describes(&q.Creations[b])) })
	for _, i := range order {
		if s.hasNoUsers(ctx) {
			r.Results[i].ErrorCode, r.Results[i].ErrorMessage = errcode.SecurityDisabled, new(noUsers)
			continue
		}
		r.Results[i].ErrorCode, r.Results[i].ErrorMessage = s.refusalOfStatement(s.createACL(ctx, &q.Creations[i]))
	}
	return r, nil
}

func describes(c *kmsg.CreateACLsRequestCreation) int {
	if c.Operation == kmsg.ACLOperationDescribe || c.Operation == kmsg.ACLOperationDescribeConfigs {
		return 1
	}
	return 0
}

func (s *Server) createACL(ctx context.Context, c *kmsg.CreateACLsRequestCreation) error {
	f := aclFilter{resource: c.ResourceType, pattern: c.ResourcePatternType, operation: c.Operation, permission: c.PermissionType}
	switch {
	case !f.valid() || f.resource == kmsg.ACLResourceTypeAny || f.pattern < kmsg.ACLResourcePatternTypeLiteral ||
		f.operation == kmsg.ACLOperationAny || f.permission == kmsg.ACLPermissionTypeAny:
		return problem.New(problem.BadRequest, "the entry has an unknown value")
	case c.PermissionType == kmsg.ACLPermissionTypeDeny:
		return problem.New(problem.Unsupported, "nothing can be denied").WithHint("users may do what was granted to them alone: take that back instead")
	case c.Host != anything:
		return problem.New(problem.Unsupported, "rights do not depend on the host").WithHint("leave it out")
	}
	return s.grant(ctx, acl{c.ResourceType, c.ResourceName, c.ResourcePatternType, c.Principal, c.Operation})
}
