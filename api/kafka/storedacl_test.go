package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// acls are the ACLs on groups and transactional ids that a client sees.
func acls(t *testing.T, c *kgo.Client) (all []string) {
	t.Helper()
	r := must(anyACL().RequestWith(t.Context(), c))(t)
	for _, on := range r.Resources {
		if on.ResourceType == kmsg.ACLResourceTypeTopic {
			continue
		}
		for _, a := range on.ACLs {
			all = append(all, fmt.Sprint(on.ResourceType, " ", on.ResourceName, " ", on.ResourcePatternType, " ", a.Principal, " ", a.Operation))
		}
	}
	slices.Sort(all)
	return all
}

// What CreateAcls takes DescribeAcls shows, DeleteAcls deletes, and groups and transactional ids
// obey.
func TestACLsOnGroupsAndTransactions(t *testing.T) {
	t.Parallel()
	k := aclStack(t)
	k.write(must(ddl.Edit(k.state.Catalog()).Logins().SetPassword(rights.Root, credential.Store("root")).Result())(t))
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("bob", rights.Object{Schema: "iot"}, identity.Produce, rights.Root, 0).Result())(t))
	root, ann, bob := k.as("root", "root"), k.as("ann", "ann"), k.as("bob", "bob")

	offsets := func(c *kgo.Client, group string) errcode.Code {
		q := kmsg.NewPtrOffsetFetchRequest()
		q.Group = group
		q.Groups = append(q.Groups, kmsg.OffsetFetchRequestGroup{Group: group})
		return must(q.RequestWith(t.Context(), c))(t).Groups[0].ErrorCode
	}
	remove := func(c *kgo.Client, group string) errcode.Code {
		q := kmsg.NewPtrDeleteGroupsRequest()
		q.Groups = []string{group}
		return must(q.RequestWith(t.Context(), c))(t).Groups[0].ErrorCode
	}
	begin := func(c *kgo.Client, id string) errcode.Code {
		q := kmsg.NewPtrInitProducerIDRequest()
		q.TransactionalID, q.TransactionTimeoutMillis = &id, 1000
		return must(q.RequestWith(t.Context(), c))(t).ErrorCode
	}
	expect := func(when string, got map[string]errcode.Code, want ...string) {
		t.Helper()
		for what, code := range got {
			if (code == errcode.GroupAuthorization || code == errcode.TransactionalIDAuthorization) != slices.Contains(want, what) {
				t.Errorf("%s: %s gets %d", when, what, code)
			}
		}
	}
	state := func() map[string]errcode.Code {
		return map[string]errcode.Code{
			"ann reads readers": offsets(ann, "readers"), "bob reads readers": offsets(bob, "readers"),
			"ann reads team-1": offsets(ann, "team-1"), "bob reads team-1": offsets(bob, "team-1"),
			"ann reads others": offsets(ann, "others"), "bob deletes readers": remove(bob, "readers"), "ann deletes others": remove(ann, "others"),
			"root reads readers": offsets(root, "readers"),
			"ann begins t":       begin(ann, "t"), "bob begins t": begin(bob, "t"), "bob begins u": begin(bob, "u"), "ann begins u": begin(ann, "u"),
		}
	}
	expect("without ACLs", state(), "bob begins t", "ann begins u")

	create := kmsg.NewPtrCreateACLsRequest()
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	for _, a := range []struct {
		resource  kmsg.ACLResourceType
		name      string
		pattern   kmsg.ACLResourcePatternType
		principal string
		operation kmsg.ACLOperation
	}{
		{kmsg.ACLResourceTypeGroup, "readers", literal, "User:bob", kmsg.ACLOperationRead},
		{kmsg.ACLResourceTypeGroup, "team-", prefixed, "User:ann", kmsg.ACLOperationAll},
		{kmsg.ACLResourceTypeGroup, "*", literal, "User:bob", kmsg.ACLOperationDescribe},
		{kmsg.ACLResourceTypeTransactionalId, "t", literal, "User:bob", kmsg.ACLOperationWrite},
	} {
		create.Creations = append(create.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: a.resource, ResourceName: a.name, ResourcePatternType: a.pattern, Principal: a.principal, Host: "*",
			Operation: a.operation, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	for range 2 { // again is no error
		for _, r := range must(create.RequestWith(t.Context(), root))(t).Results {
			if r.ErrorCode != errcode.None {
				t.Fatalf("%d %s", r.ErrorCode, *r.ErrorMessage)
			}
		}
	}
	all := []string{
		"GROUP * LITERAL User:bob DESCRIBE", "GROUP readers LITERAL User:bob READ", "GROUP team- PREFIXED User:ann ALL",
		"TRANSACTIONAL_ID t LITERAL User:bob WRITE",
	}
	if got := acls(t, root); !slices.Equal(got, all) {
		t.Errorf("root sees %q", got)
	}
	if got := acls(t, ann); !slices.Equal(got, all[2:3]) {
		t.Errorf("ann sees %q", got)
	}
	expect("with ACLs", state(), "ann reads readers", "bob deletes readers", "ann begins t", "ann begins u")

	del, f := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	f.Operation, f.PermissionType, f.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, new("User:bob")
	del.Filters = append(del.Filters, f)
	if r := must(del.RequestWith(t.Context(), bob))(t); r.Results[0].ErrorCode != errcode.ClusterAuthorization {
		t.Errorf("bob deletes ACLs: %+v", r.Results)
	}
	del.Filters[0].ResourceType = kmsg.ACLResourceTypeGroup
	must(del.RequestWith(t.Context(), root))(t)
	del.Filters[0].ResourceType = kmsg.ACLResourceTypeTransactionalId
	must(del.RequestWith(t.Context(), root))(t)
	if got := acls(t, root); !slices.Equal(got, all[2:3]) {
		t.Errorf("root still sees %q", got)
	}
	// t is bob's now, who has begun with it last
	expect("with one ACL", state(), "bob reads team-1", "ann begins t", "ann begins u")
}
