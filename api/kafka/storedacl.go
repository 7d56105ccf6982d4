package kafka

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/audit"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
)

// ACLs on consumer groups and transactional ids have no equal among grants. They are kept as they
// came. A group or id that one of them names is closed to all whom none names; the others are open,
// as with allow.everyone.if.no.acl.found in Kafka. Those on "*" close nothing.

// storable is what the kept ACLs can be about.
var storable = []struct {
	on         kmsg.ACLResourceType
	operations []kmsg.ACLOperation
	open       string // who may use what no ACL names
}{
	{
		kmsg.ACLResourceTypeGroup,
		[]kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationDescribe, kmsg.ACLOperationDelete, kmsg.ACLOperationAll},
		"a group that no ACL names is open to whoever may read its topics",
	},
	{
		kmsg.ACLResourceTypeTransactionalId,
		[]kmsg.ACLOperation{kmsg.ACLOperationWrite, kmsg.ACLOperationDescribe, kmsg.ACLOperationAll},
		"a transactional id that no ACL names is that of the user who begins with it",
	},
}

// isStored reports whether an entry is one of those that are kept.
func isStored(a acl) bool {
	for _, s := range storable {
		if s.on == a.resource {
			return slices.Contains(s.operations, a.operation)
		}
	}
	return false
}

// aclOfStored returns a kept ACL as clients see it.
func aclOfStored(a *rights.ACL) acl {
	// what does not parse is unknown, and was not written here
	resource, _ := kmsg.ParseACLResourceType(a.Type)
	pattern, _ := kmsg.ParseACLResourcePatternType(a.Pattern)
	operation, _ := kmsg.ParseACLOperation(a.Operation)
	return acl{resource, a.Name, pattern, principalOf(a.Role), operation}
}

// changeStored keeps an entry, or removes it. Only administrators may: it says what others may not.
func (s *Server) changeStored(ctx context.Context, a acl, role, verb string, change func(*ddl.Editor, *rights.ACL) *ddl.Editor) error {
	caller, _ := identity.FromContext(ctx)
	if !caller.Admin {
		p := problem.New(problem.Forbidden, "only an administrator may say who uses a %s", a.resource)
		for _, s := range storable {
			if s.on == a.resource {
				return p.WithHint("%s", s.open)
			}
		}
		return p
	}
	if !coordinator.ValidGroupID(a.name) {
		return problem.New(problem.BadRequest, "names have 1 to %d bytes in UTF-8", coordinator.MaxGroupID)
	}
	now, cat := clock.Micros(s.o.Clock), s.o.Materializer.Catalog()
	mutations, err := change(ddl.Edit(cat), &rights.ACL{
		ACLResource: rights.ACLResource{Type: a.resource.String(), Name: a.name, Pattern: a.pattern.String()},
		Role:        role, Operation: a.operation.String(), By: caller.Name, Created: now,
	}).Result()
	if err != nil {
		return err
	}
	e := audit.By(&caller, verb, role)
	e.At, e.Node = now, uint64(s.o.NodeID)
	e.Detail = fmt.Sprintf("%s on %s %s (%s)", a.operation, a.resource, a.name, a.pattern)
	m, err := e.Mutation(cat)
	if err != nil {
		return err
	}
	if _, err := s.publishBatch(ctx, &mutation.Batch{Caller: caller.Name, Mutations: append(mutations, m)}); err != nil {
		return err
	}
	s.o.Log.AwaitLeases(ctx) // a new ACL withdraws rights too, from those whom it does not name
	return nil
}

// named says what the kept ACLs mean for a caller who wants to do something: whether one of them
// lets it, and whether the name is closed to all others.
func (s *Server) named(c *identity.Caller, on kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) (is, closed bool) {
	r := s.o.Materializer.Catalog().Rights()
	for _, a := range r.ACLsFor(on.String(), name) {
		closed = closed || !a.IsAny()
		is = is || r.IsMember(c, a.Role) && allows(aclOfStored(a).operation, operation)
	}
	return is, closed
}

// allows reports whether who may do one thing may do the other. Whoever may do anything may look.
func allows(granted, wanted kmsg.ACLOperation) bool {
	return granted == wanted || granted == kmsg.ACLOperationAll || wanted == kmsg.ACLOperationDescribe
}

// onGroup returns what a request does with its groups.
func onGroup(q kmsg.Request) kmsg.ACLOperation {
	switch q.(type) {
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest, *kmsg.OffsetFetchRequest:
		return kmsg.ACLOperationDescribe
	case *kmsg.DeleteGroupsRequest, *kmsg.OffsetDeleteRequest:
		return kmsg.ACLOperationDelete
	}
	return kmsg.ACLOperationRead
}

// transactionalIDOf returns the transactional id that a request goes on with, empty for none.
// Produce is not among them: each batch of a transaction is checked by itself.
func transactionalIDOf(q kmsg.Request) string {
	switch q := q.(type) {
	case *kmsg.InitProducerIDRequest:
		if q.TransactionalID != nil {
			return *q.TransactionalID
		}
	case *kmsg.AddPartitionsToTxnRequest:
		return q.TransactionalID
	case *kmsg.AddOffsetsToTxnRequest:
		return q.TransactionalID
	case *kmsg.EndTxnRequest:
		return q.TransactionalID
	case *kmsg.TxnOffsetCommitRequest:
		return q.TransactionalID
	}
	return ""
}

// namedByACL is the key of contexts in which an ACL lets the caller use the transactional id at
// hand.
type namedByACL struct{}

// withID returns the context for a transactional id, in which mayUseTransactions knows of the ACLs
// on it, and false if these close it to the caller.
func (s *Server) withID(ctx context.Context, id string, operation kmsg.ACLOperation) (context.Context, bool) {
	caller, _ := identity.FromContext(ctx)
	if id == "" || caller.Admin {
		return ctx, true
	}
	is, closed := s.named(&caller, kmsg.ACLResourceTypeTransactionalId, id, operation)
	if is {
		ctx = context.WithValue(ctx, namedByACL{}, true)
	}
	return ctx, is || !closed
}
