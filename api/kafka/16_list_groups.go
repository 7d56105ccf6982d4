package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
)

func (s *Server) listGroupsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ListGroups", min: 0, max: 5,
		layout: "v4:[str] v5:[str]",
	}, kmsg.NewPtrListGroupsRequest, s.serveListGroups)
}

func (s *Server) serveListGroups(ctx context.Context, _ *peer, q *kmsg.ListGroupsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrListGroupsResponse()
	// Clients ask every node, and only the coordinator lists the groups.
	if r.ErrorCode = s.listsGroups(ctx); r.ErrorCode == errcode.NotCoordinator {
		r.ErrorCode = errcode.None
		return r, nil
	}
	if r.ErrorCode != errcode.None {
		return r, nil
	}
	groups, err := s.groups.List()
	if err != nil {
		s.o.Logger.Error("kafka: list groups failed", "error", err)
		r.ErrorCode = errcode.CoordinatorNotAvailable
		return r, nil
	}
	caller, _ := identity.FromContext(ctx)
	all := authorize.Watches(caller)
	for _, g := range groups {
		if !all && !s.mayUseGroup(ctx, g.Group, kmsg.ACLOperationDescribe) {
			continue
		}
		if isAmong(g.GroupState, q.StatesFilter) && isAmong(g.GroupType, q.TypesFilter) {
			r.Groups = append(r.Groups, g)
		}
	}
	slices.SortFunc(r.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return r, nil
}

// listsGroups returns errcode.None if this node has every group, and errcode.NotCoordinator if
// another node has. While no node has them, an empty list would claim that there are none.
func (s *Server) listsGroups(ctx context.Context) errcode.Code {
	code := s.groups.Coordinate(ctx)
	if node, _ := s.o.Cluster.Leader(); node == 0 || code == errcode.None && s.catchUp(ctx) != errcode.None {
		return errcode.CoordinatorNotAvailable
	}
	return code
}

// isAmong reports whether a filter, which may be empty, lets a state or type pass.
func isAmong(what string, filter []string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(wanted string) bool { return strings.EqualFold(wanted, what) })
}
