package security

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
)

// DescribeACLs lists the grants and stored ACLs that the caller may see.
func (s *Service) DescribeACLs(ctx context.Context, q *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	r := kmsg.NewPtrDescribeACLsResponse()
	f := filter{q.ResourceType, q.ResourceName, q.ResourcePatternType, q.Principal, q.Host, q.Operation, q.PermissionType}
	switch {
	case s.hasNoUsers(ctx):
		r.ErrorCode, r.ErrorMessage = errcode.SecurityDisabled, new(noUsers)
		return r
	case !f.valid():
		r.ErrorCode, r.ErrorMessage = errcode.InvalidRequest, new("the filter has an unknown value")
		return r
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
			Principal: a.principal, Host: wildcard, Operation: a.operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	return r
}

// CreateACLs grants the privileges that correspond to the entries.
func (s *Service) CreateACLs(ctx context.Context, q *kmsg.CreateACLsRequest) *kmsg.CreateACLsResponse {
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
	return r
}

func describes(c *kmsg.CreateACLsRequestCreation) int {
	if c.Operation == kmsg.ACLOperationDescribe || c.Operation == kmsg.ACLOperationDescribeConfigs {
		return 1
	}
	return 0
}

func (s *Service) createACL(ctx context.Context, c *kmsg.CreateACLsRequestCreation) error {
	f := filter{resource: c.ResourceType, pattern: c.ResourcePatternType, operation: c.Operation, permission: c.PermissionType}
	switch {
	case !f.valid() || f.resource == kmsg.ACLResourceTypeAny || f.pattern < kmsg.ACLResourcePatternTypeLiteral ||
		f.operation == kmsg.ACLOperationAny || f.permission == kmsg.ACLPermissionTypeAny:
		return problem.New(problem.BadRequest, "the entry has an unknown value")
	case c.PermissionType == kmsg.ACLPermissionTypeDeny:
		return problem.New(problem.Unsupported, "nothing can be denied").WithHint("users may do what was granted to them alone: take that back instead")
	case c.Host != wildcard:
		return problem.New(problem.Unsupported, "rights do not depend on the host").WithHint("leave it out")
	}
	return s.grant(ctx, entry{c.ResourceType, c.ResourceName, c.ResourcePatternType, c.Principal, c.Operation})
}

// DeleteACLs revokes the privileges of the entries that match a filter.
func (s *Service) DeleteACLs(ctx context.Context, q *kmsg.DeleteACLsRequest) *kmsg.DeleteACLsResponse {
	r := kmsg.NewPtrDeleteACLsResponse()
	for i := range q.Filters {
		r.Results = append(r.Results, s.deleteACLs(ctx, &q.Filters[i]))
	}
	return r
}

func (s *Service) deleteACLs(ctx context.Context, q *kmsg.DeleteACLsRequestFilter) kmsg.DeleteACLsResponseResult {
	r := kmsg.NewDeleteACLsResponseResult()
	f := filter{q.ResourceType, q.ResourceName, q.ResourcePatternType, q.Principal, q.Host, q.Operation, q.PermissionType}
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
			ResourceType: a.resource, ResourceName: a.name, ResourcePatternType: a.pattern, Principal: a.principal, Host: wildcard,
			Operation: a.operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		}
		one.ErrorCode, one.ErrorMessage = s.refusalOfStatement(s.revoke(ctx, listed))
		r.MatchingACLs = append(r.MatchingACLs, one)
	}
	return r
}
