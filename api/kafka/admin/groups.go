package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
)

// FindCoordinator names the node that leads: it coordinates every group and transaction.
func (s *Service) FindCoordinator(_ context.Context, local string, q *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	r := kmsg.NewPtrFindCoordinatorResponse()
	keys := q.CoordinatorKeys
	if q.Version < 4 {
		keys = []string{q.CoordinatorKey}
	}
	for _, key := range keys {
		r.Coordinators = append(r.Coordinators, s.coordinatorOf(local, q.CoordinatorType, key))
	}
	if q.Version < 4 {
		c := &r.Coordinators[0]
		r.ErrorCode, r.ErrorMessage, r.NodeID, r.Host, r.Port = c.ErrorCode, c.ErrorMessage, c.NodeID, c.Host, c.Port
	}
	return r
}

func (s *Service) coordinatorOf(local string, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	c := kmsg.NewFindCoordinatorResponseCoordinator()
	c.Key, c.NodeID, c.Port = key, -1, -1
	switch {
	case kind != protocol.GroupCoordinator && kind != protocol.TransactionCoordinator:
		c.ErrorCode = errcode.InvalidRequest
		c.ErrorMessage = new("there are only coordinators of groups and of transactions")
	case kind == protocol.GroupCoordinator && !coordinator.ValidGroupID(key):
		c.ErrorCode = errcode.InvalidGroupID
	default:
		s.setCoordinator(local, &c)
	}
	return c
}

func (s *Service) setCoordinator(local string, c *kmsg.FindCoordinatorResponseCoordinator) {
	brokers := s.o.Node.Brokers(local)
	leader := s.o.Node.Leader(brokers)
	for _, b := range brokers {
		if b.Node == leader {
			c.NodeID, c.Host, c.Port = b.Node, b.Host, b.Port
			return
		}
	}
	c.ErrorCode = errcode.CoordinatorNotAvailable
	c.ErrorMessage = new("no node leads at the moment")
}

// ListGroups lists the groups that the caller may describe.
func (s *Service) ListGroups(ctx context.Context, q *kmsg.ListGroupsRequest) *kmsg.ListGroupsResponse {
	r := kmsg.NewPtrListGroupsResponse()
	// Clients ask every node, and only the coordinator lists the groups.
	if r.ErrorCode = s.listsGroups(ctx); r.ErrorCode == errcode.NotCoordinator {
		r.ErrorCode = errcode.None
		return r
	}
	if r.ErrorCode != errcode.None {
		return r
	}
	groups, err := s.o.Groups.List()
	if err != nil {
		s.o.Logger.Error("kafka: list groups failed", "error", err)
		r.ErrorCode = errcode.CoordinatorNotAvailable
		return r
	}
	caller, _ := identity.FromContext(ctx)
	all := authorize.Watches(caller)
	for _, g := range groups {
		if !all && !s.o.ACLs.MayUseGroup(ctx, g.Group, kmsg.ACLOperationDescribe) {
			continue
		}
		if isAmong(g.GroupState, q.StatesFilter) && isAmong(g.GroupType, q.TypesFilter) {
			r.Groups = append(r.Groups, g)
		}
	}
	slices.SortFunc(r.Groups, func(a, b kmsg.ListGroupsResponseGroup) int { return strings.Compare(a.Group, b.Group) })
	return r
}

// listsGroups returns errcode.None if this node has every group, and errcode.NotCoordinator if
// another node has. While no node has them, an empty list would claim that there are none.
func (s *Service) listsGroups(ctx context.Context) errcode.Code {
	code := s.o.Groups.Coordinate(ctx)
	if s.o.Node.LogLeader() == 0 || code == errcode.None && s.o.Node.CatchUp(ctx) != errcode.None {
		return errcode.CoordinatorNotAvailable
	}
	return code
}

// isAmong reports whether a filter, which may be empty, lets a state or type pass.
func isAmong(what string, filter []string) bool {
	return len(filter) == 0 || slices.ContainsFunc(filter, func(wanted string) bool { return strings.EqualFold(wanted, what) })
}

// describeNotFound is the first version of DescribeGroups in which an unknown group is an error.
const describeNotFound = 6

// DescribeGroups describes groups in the terms of the classic protocol.
func (s *Service) DescribeGroups(ctx context.Context, q *kmsg.DescribeGroupsRequest) *kmsg.DescribeGroupsResponse {
	r := kmsg.NewPtrDescribeGroupsResponse()
	for _, id := range q.Groups {
		g := s.o.Groups.Describe(ctx, id)
		if g.State == coordinator.Absent && q.Version >= describeNotFound {
			g.ErrorCode, g.ErrorMessage = errcode.GroupIDNotFound, new("the group has no members and no offsets")
		}
		r.Groups = append(r.Groups, g)
	}
	return r
}

// ConsumerGroupDescribe describes groups that use the consumer protocol. Other groups are
// reported as not found, and clients then send DescribeGroups.
func (s *Service) ConsumerGroupDescribe(ctx context.Context, q *kmsg.ConsumerGroupDescribeRequest) *kmsg.ConsumerGroupDescribeResponse {
	r := kmsg.NewPtrConsumerGroupDescribeResponse()
	for _, id := range q.Groups {
		r.Groups = append(r.Groups, s.o.Groups.DescribeConsumerGroup(ctx, id))
	}
	return r
}

// DeleteGroups removes the offsets of groups that have no members.
func (s *Service) DeleteGroups(ctx context.Context, q *kmsg.DeleteGroupsRequest) *kmsg.DeleteGroupsResponse {
	r := kmsg.NewPtrDeleteGroupsResponse()
	for _, id := range q.Groups {
		g := kmsg.NewDeleteGroupsResponseGroup()
		g.Group, g.ErrorCode = id, s.o.Groups.Delete(ctx, id)
		r.Groups = append(r.Groups, g)
	}
	return r
}
