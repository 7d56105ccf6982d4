package security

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

// ACLs on consumer groups and transactional IDs have no equivalent grants, so they are stored unchanged.
// Package acl enforces them.

// storable lists the resources and operations of stored ACLs.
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
func isStored(a entry) bool {
	for _, s := range storable {
		if s.on == a.resource {
			return slices.Contains(s.operations, a.operation)
		}
	}
	return false
}

// aclOfStored returns a kept ACL as clients see it.
func aclOfStored(a *rights.ACL) entry {
	// what does not parse is unknown, and was not written here
	resource, _ := kmsg.ParseACLResourceType(a.Type)
	pattern, _ := kmsg.ParseACLResourcePatternType(a.Pattern)
	operation, _ := kmsg.ParseACLOperation(a.Operation)
	return entry{resource, a.Name, pattern, principalOf(a.Role), operation}
}

// changeStored adds or removes a stored ACL. Only administrators may do so, because an ACL excludes
// other users.
func (s *Service) changeStored(ctx context.Context, a entry, role, verb string, change func(*ddl.Editor, *rights.ACL) *ddl.Editor) error {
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
	e.At, e.Node = now, uint64(s.o.Node.ID())
	e.Detail = fmt.Sprintf("%s on %s %s (%s)", a.operation, a.resource, a.name, a.pattern)
	m, err := e.Mutation(cat)
	if err != nil {
		return err
	}
	if _, err := s.o.Node.Write(ctx, &mutation.Batch{Caller: caller.Name, Mutations: append(mutations, m)}); err != nil {
		return err
	}
	s.o.Log.AwaitLeases(ctx) // a new ACL withdraws rights too, from those whom it does not name
	return nil
}
