// Package acl authorizes the use of consumer groups and transactional IDs. A name that an ACL covers
// is closed to all users without such an ACL. Other names are open, as with Kafka's
// allow.everyone.if.no.acl.found, and ACLs on "*" close nothing. Package topic authorizes the use of
// topics, and package security changes ACLs.
package acl

import (
	"context"
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Authorizer enforces the stored ACLs. It is safe for concurrent use.
type Authorizer struct {
	catalog func() *catalog.Catalog
	topics  *topic.Directory
	groups  *coordinator.Coordinator
}

// New returns an Authorizer that reads the ACLs from the newest catalog.
func New(newest func() *catalog.Catalog, topics *topic.Directory, groups *coordinator.Coordinator) *Authorizer {
	return &Authorizer{newest, topics, groups}
}

// Authorize reports whether the caller in ctx may use the groups and the transactional ID of q. It
// returns the context in which to serve q.
func (a *Authorizer) Authorize(ctx context.Context, q kmsg.Request) (context.Context, bool) {
	if !a.mayUseGroups(ctx, q) {
		return ctx, false
	}
	return a.WithTransactionalID(ctx, transactionalIDOf(q), kmsg.ACLOperationWrite)
}

// mayUseGroups reports whether the caller in ctx may use the groups of q. A monitor may describe
// all groups.
func (a *Authorizer) mayUseGroups(ctx context.Context, q kmsg.Request) bool {
	caller, _ := identity.FromContext(ctx)
	switch q.(type) {
	case *kmsg.DescribeGroupsRequest, *kmsg.ConsumerGroupDescribeRequest:
		if authorize.Watches(caller) {
			return true
		}
	}
	if caller.Admin {
		return true
	}
	for _, id := range groupsOf(q) {
		if !a.MayUseGroup(ctx, id, onGroup(q)) {
			return false
		}
	}
	return true
}

// MayUseGroup reports whether no ACL closes a group to the caller of ctx, who may consume what the
// group consumes: the topics of which it has offsets, and those that members of other users want.
func (a *Authorizer) MayUseGroup(ctx context.Context, id string, operation kmsg.ACLOperation) bool {
	topics := a.topics.For(ctx, identity.Consume)
	if is, closed := a.named(&topics.Caller, kmsg.ACLResourceTypeGroup, id, operation); closed && !is {
		return false
	}
	return a.groups.ConsumesOnly(id, topics.Caller.Name, topics.MayIfExists)
}

// groupsOf returns the consumer groups that a request is about.
func groupsOf(q kmsg.Request) (ids []string) {
	v := reflect.ValueOf(q).Elem()
	if g := v.FieldByName("Group"); g.IsValid() && g.Kind() == reflect.String && g.Len() > 0 {
		ids = append(ids, g.String())
	}
	groups := v.FieldByName("Groups")
	if !groups.IsValid() || groups.Kind() != reflect.Slice {
		return ids
	}
	for i := range groups.Len() {
		g := groups.Index(i)
		if g.Kind() == reflect.Struct {
			g = g.FieldByName("Group")
		}
		ids = append(ids, g.String())
	}
	return ids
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

// WithTransactionalID returns a context in which MayUseTransactions observes the ACLs on id. It
// returns false if they exclude the caller.
func (a *Authorizer) WithTransactionalID(ctx context.Context, id string, operation kmsg.ACLOperation) (context.Context, bool) {
	caller, _ := identity.FromContext(ctx)
	if id == "" || caller.Admin {
		return ctx, true
	}
	is, closed := a.named(&caller, kmsg.ACLResourceTypeTransactionalId, id, operation)
	if is {
		ctx = context.WithValue(ctx, namedByACL{}, true)
	}
	return ctx, is || !closed
}

// MayUseTransactions reports whether the caller in ctx may use a transactional ID that belongs to
// user. Another user would fence its producer, and therefore needs an ACL; see WithTransactionalID.
func MayUseTransactions(ctx context.Context, user string) bool {
	caller, _ := identity.FromContext(ctx)
	return caller.Admin || caller.Name == user || ctx.Value(namedByACL{}) != nil
}

// named reports whether an ACL allows c an operation on a name, and whether the name is closed to
// other users.
func (a *Authorizer) named(c *identity.Caller, on kmsg.ACLResourceType, name string, operation kmsg.ACLOperation) (is, closed bool) {
	r := a.catalog().Rights()
	for _, entry := range r.ACLsFor(on.String(), name) {
		closed = closed || !entry.IsAny()
		is = is || r.IsMember(c, entry.Role) && allows(entry, operation)
	}
	return is, closed
}

// allows reports whether an ACL permits an operation. Every operation implies DESCRIBE.
func allows(entry *rights.ACL, wanted kmsg.ACLOperation) bool {
	granted, _ := kmsg.ParseACLOperation(entry.Operation) // UNKNOWN if it is invalid
	return granted == wanted || granted == kmsg.ACLOperationAll || wanted == kmsg.ACLOperationDescribe
}
