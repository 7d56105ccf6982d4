package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
)

func (s *Server) listGroupsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "ListGroups", min: 0, max: 5,
		layout: "v4:[str] v5:[str]",
	}, kmsg.NewPtrListGroupsRequest, s.serveListGroups)
}

func (s *Server) serveListGroups(ctx context.Context, _ *peer, q *kmsg.ListGroupsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrListGroupsResponse()
	// it lists them, and clients ask every node
	if r.ErrorCode = s.listsGroups(ctx); r.ErrorCode == errcode.NotCoordinator {
		r.ErrorCode = errcode.None
		return r, nil
	}
	if r.ErrorCode != errcode.None {
		return r, nil
	}
	groups := make(map[string]kmsg.ListGroupsResponseGroup)
	ids, err := s.groupIDs()
	if err != nil {
		s.o.Logger.Error("kafka: list groups failed", "error", err)
		r.ErrorCode = errcode.CoordinatorNotAvailable
		return r, nil
	}
	for _, id := range ids {
		g := kmsg.NewListGroupsResponseGroup()
		g.Group, g.ProtocolType, g.GroupState, g.GroupType = id, consumerProtocol, string(groupEmpty), classicType
		groups[id] = g
	}
	for _, live := range s.groups.list() {
		g := kmsg.NewListGroupsResponseGroup()
		live.do(func(live *group) {
			g.Group, g.ProtocolType, g.GroupState, g.GroupType = live.id, live.protocolType, string(live.state), classicType
		})
		if g.Group != "" {
			groups[g.Group] = g
		}
	}
	for _, live := range s.groups.listConsumers() {
		live.do(func(state *consumergroup.Group) {
			if state.Expire(s.o.Clock.Now()); !state.Empty() {
				groups[live.id] = kmsg.ListGroupsResponseGroup{
					Group: live.id, ProtocolType: consumerProtocol, GroupState: state.State(), GroupType: consumerType,
				}
			}
		})
	}
	caller, _ := identity.FromContext(ctx)
	all := materializer.Watches(caller)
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

// listsGroups returns errNone if this node has every group, and errNotCoordinator if another one
// has. While nobody has them an empty list would say that there are none.
func (s *Server) listsGroups(ctx context.Context) errcode.Code {
	code := s.coordinate(ctx)
	if node, _ := s.o.Cluster.Leader(); node == 0 || code == errcode.None && s.catchUp(ctx) != errcode.None {
		return errcode.CoordinatorNotAvailable
	}
	return code
}

// consumerProtocol is the protocol type of a group of which only offsets are left.
const consumerProtocol = "consumer"

// The types of groups, by the protocol of their members.
const (
	classicType  = "classic"
	consumerType = "consumer"
)

// isAmong reports whether a filter, which may be empty, lets a state or type pass.
func isAmong(what string, filter []string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(wanted string) bool { return strings.EqualFold(wanted, what) })
}
