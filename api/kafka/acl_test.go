package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// aclStack has ann, who owns the schema iot, bob, who has rights in it, and root, who has the password
// root.
func aclStack(t *testing.T) *stack {
	t.Helper()
	k := closedStack(t)
	sensors := k.sensors(1)
	k.createTable("hidden", "other", 1, 1, column("id", datum.BigInt))
	k.createTable(catalog.TopicNamespace, "made", 1, 1, column("id", datum.BigInt))
	for _, g := range []struct {
		role   string
		on     rights.Object
		access identity.Access
	}{
		{"ann", rights.Object{Schema: "iot"}, identity.Own},
		{"bob", sensors.Object(), identity.Consume | identity.Insert | identity.Select},
		{rights.Everybody, rights.Object{Schema: "iot"}, identity.Create | identity.Produce},
		{"bob", rights.Object{Schema: "hidden"}, identity.Consume},
		{"bob", rights.Object{Schema: "kafka"}, identity.Produce},
	} {
		k.write(must(ddl.Edit(k.state.Catalog()).Grant(g.role, g.on, g.access, rights.Root, 0).Result())(t))
	}
	return k
}

func anyACL() *kmsg.DescribeACLsRequest {
	q := kmsg.NewPtrDescribeACLsRequest()
	q.ResourceType, q.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	q.Operation, q.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	return q
}

func TestGrantsAreACLs(t *testing.T) {
	t.Parallel()
	k := aclStack(t)
	name, prefix, bob := "iot.sensors", "iot.", "User:bob"
	all := []string{
		"iot. User:* WRITE", "iot. User:* CREATE", "iot. User:ann ALL", "iot.sensors User:bob READ", "iot.sensors User:bob WRITE", "hidden. User:bob READ", "* User:bob WRITE",
	}
	for _, c := range []struct {
		as     string
		change func(*kmsg.DescribeACLsRequest)
		want   []string
	}{
		{"ann", func(*kmsg.DescribeACLsRequest) {}, all[:5]},
		{"bob", func(*kmsg.DescribeACLsRequest) {}, append(slices.Clone(all[:2]), all[3:]...)},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.Principal = &bob }, all[3:5]},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.Operation = kmsg.ACLOperationWrite }, []string{all[0], all[4]}},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.ResourceName = &name }, all[3:5]},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.ResourceName = &prefix }, all[:3]},
		{"ann", func(q *kmsg.DescribeACLsRequest) {
			q.ResourceName, q.ResourcePatternType = &name, kmsg.ACLResourcePatternTypeMatch
		}, all[:5]},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.ResourcePatternType = kmsg.ACLResourcePatternTypePrefixed }, all[:3]},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.ResourceType = kmsg.ACLResourceTypeGroup }, nil},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.PermissionType = kmsg.ACLPermissionTypeDeny }, nil},
		{"ann", func(q *kmsg.DescribeACLsRequest) { q.Host = new("10.0.0.1") }, nil},
	} {
		q := anyACL()
		c.change(q)
		r := must(q.RequestWith(t.Context(), k.as(c.as, c.as)))(t)
		var got []string
		for _, on := range r.Resources {
			for _, a := range on.ACLs {
				got = append(got, fmt.Sprint(on.ResourceName, " ", a.Principal, " ", a.Operation))
			}
		}
		slices.Sort(got)
		want := slices.Sorted(slices.Values(c.want))
		if r.ErrorCode != errcode.None || !slices.Equal(got, want) {
			t.Errorf("%s asks for %+v: %d %q, want %q", c.as, q, r.ErrorCode, got, want)
		}
	}
	if r := must(kmsg.NewPtrDescribeACLsRequest().RequestWith(t.Context(), k.as("ann", "ann")))(t); r.ErrorCode != errcode.InvalidRequest {
		t.Errorf("a filter of unknown values: %+v", r)
	}
}

func TestACLsBecomeGrants(t *testing.T) {
	t.Parallel()
	k := aclStack(t)
	ann := k.as("ann", "ann")
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	for _, c := range []struct {
		resource  kmsg.ACLResourceType
		pattern   kmsg.ACLResourcePatternType
		name      string
		principal string
		operation kmsg.ACLOperation
		ran       string // the statement
		refused   string // or what the refusal says
	}{
		{name: "iot.sensors", operation: kmsg.ACLOperationRead, ran: `GRANT CONSUME ON "iot"."sensors" TO "bob"`},
		{name: "iot.sensors.changes", operation: kmsg.ACLOperationRead, ran: `GRANT CONSUME ON "iot"."sensors" TO "bob"`},
		{name: "iot.sensors", operation: kmsg.ACLOperationWrite, ran: `GRANT PRODUCE ON "iot"."sensors" TO "bob"`},
		{name: "iot.sensors", operation: kmsg.ACLOperationDescribe},
		{name: "iot.sensors", operation: kmsg.ACLOperationCreate},
		{name: "iot.", pattern: prefixed, operation: kmsg.ACLOperationCreate, ran: `GRANT CREATE ON SCHEMA "iot" TO "bob"`},
		{name: "iot.", pattern: prefixed, operation: kmsg.ACLOperationRead, principal: "User:*", ran: `GRANT CONSUME ON SCHEMA "iot" TO "public"`},
		{name: "iot.sensors", operation: kmsg.ACLOperationDelete, refused: "only the owner"},
		{name: "iot.sensors", operation: kmsg.ACLOperationAll, refused: "only the owner"},
		{name: "iot.none", operation: kmsg.ACLOperationRead, refused: "there is no topic"},
		{name: "hidden.other", operation: kmsg.ACLOperationRead, refused: "must be owner"},
		{name: "*", operation: kmsg.ACLOperationRead, ran: `GRANT CONSUME ON SCHEMA "kafka" TO "bob"`},
		{resource: kmsg.ACLResourceTypeCluster, name: "kafka-cluster", operation: kmsg.ACLOperationCreate, ran: `GRANT CREATE ON SCHEMA "kafka" TO "bob"`},
		{name: "io", pattern: prefixed, operation: kmsg.ACLOperationRead, refused: "not on the prefix"},
		{name: "none.", pattern: prefixed, operation: kmsg.ACLOperationRead, refused: "does not exist"},
		{name: "iot.sensors", operation: kmsg.ACLOperationRead, principal: "User:eve", refused: "does not exist"},
		{name: "iot.sensors", operation: kmsg.ACLOperationRead, principal: "Group:staff", refused: "no user of this server"},
		{name: "iot.sensors", operation: kmsg.ACLOperationAny, refused: "unknown value"},
		{resource: kmsg.ACLResourceTypeGroup, name: "readers", operation: kmsg.ACLOperationRead, refused: "only an administrator"},
		{resource: kmsg.ACLResourceTypeGroup, name: "readers", operation: kmsg.ACLOperationWrite, refused: "no grant of WRITE on GROUP"},
		{resource: kmsg.ACLResourceTypeTransactionalId, name: "t1", operation: kmsg.ACLOperationWrite, refused: "only an administrator"},
		{resource: kmsg.ACLResourceTypeCluster, name: "kafka-cluster", operation: kmsg.ACLOperationIdempotentWrite},
		{resource: kmsg.ACLResourceTypeCluster, name: "kafka-cluster", operation: kmsg.ACLOperationAlter, refused: "no grant of ALTER on CLUSTER"},
	} {
		q, one := kmsg.NewPtrCreateACLsRequest(), kmsg.NewCreateACLsRequestCreation()
		one.ResourceType, one.ResourcePatternType = max(c.resource, kmsg.ACLResourceTypeTopic), max(c.pattern, literal)
		one.ResourceName, one.Principal, one.Host = c.name, c.principal, "*"
		one.Operation, one.PermissionType = c.operation, kmsg.ACLPermissionTypeAllow
		if one.Principal == "" {
			one.Principal = "User:bob"
		}
		q.Creations = append(q.Creations, one)
		r := must(q.RequestWith(t.Context(), ann))(t).Results[0]
		said := ""
		if r.ErrorMessage != nil {
			said = *r.ErrorMessage
		}
		if ran := strings.Join(k.ran.take(), "; "); ran != c.ran || (r.ErrorCode != errcode.None) != (c.refused != "") || !strings.Contains(said, c.refused) {
			t.Errorf("%+v runs %q: %d %s", one, ran, r.ErrorCode, said)
		}
	}
}

// The tools of Kafka give several rights at once, in any order.
func TestDescribeComesWithTheOthers(t *testing.T) {
	t.Parallel()
	k := aclStack(t)
	k.write(must(ddl.Edit(k.state.Catalog()).Revoke(rights.Everybody, rights.Object{Schema: "iot"}, identity.OnSchemas, rights.Root).Result())(t))
	q := kmsg.NewPtrCreateACLsRequest()
	for _, o := range []kmsg.ACLOperation{kmsg.ACLOperationDescribe, kmsg.ACLOperationRead} {
		one := kmsg.NewCreateACLsRequestCreation()
		one.ResourceType, one.ResourcePatternType, one.ResourceName = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, "iot.sensors"
		one.Principal, one.Host, one.Operation, one.PermissionType = "User:eve", "*", o, kmsg.ACLPermissionTypeAllow
		q.Creations = append(q.Creations, one)
	}
	k.write(must(ddl.Edit(k.state.Catalog()).Roles().CreateRole(&rights.Role{Name: "eve"}).Result())(t))
	ann := k.as("ann", "ann")
	// the statement of this test grants nothing, so eve may still not describe the topic
	if r := must(q.RequestWith(t.Context(), ann))(t); r.Results[0].ErrorCode != errcode.InvalidRequest || r.Results[1].ErrorCode != errcode.None {
		t.Errorf("without a grant: %+v", r.Results)
	}
	k.write(must(ddl.Edit(k.state.Catalog()).Grant("eve", rights.Object{Schema: "iot"}, identity.Consume, rights.Root, 0).Result())(t))
	if r := must(q.RequestWith(t.Context(), ann))(t); r.Results[0].ErrorCode != errcode.None {
		t.Errorf("with one: %+v", r.Results)
	}
}

func TestDeletedACLsAreRevoked(t *testing.T) {
	t.Parallel()
	k := aclStack(t)
	q, f := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewDeleteACLsRequestFilter()
	f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeAny
	f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	q.Filters = append(q.Filters, f)
	r := must(q.RequestWith(t.Context(), k.as("ann", "ann")))(t).Results[0]
	want := []string{
		`REVOKE PRODUCE, INSERT ON SCHEMA "iot" FROM "public"`, `REVOKE CREATE ON SCHEMA "iot" FROM "public"`,
		`REVOKE CONSUME ON "iot"."sensors" FROM "bob"`, `REVOKE PRODUCE, INSERT ON "iot"."sensors" FROM "bob"`,
	}
	if got := k.ran.take(); !slices.Equal(got, want) || len(r.MatchingACLs) != 5 {
		t.Errorf("%q, and the answer %+v", got, r)
	}
	for _, a := range r.MatchingACLs {
		if (a.ErrorCode != errcode.None) != (a.Operation == kmsg.ACLOperationAll) { // ann owns the schema
			t.Errorf("%+v", a)
		}
	}
}

func TestACLFiltersResolveNames(t *testing.T) {
	t.Parallel()
	k := aclStack(t)
	notes := k.createTable(catalog.DefaultNamespace, "notes", 1, 1, column("id", datum.BigInt))
	k.write(must(ddl.Edit(k.state.Catalog()).Roles().CreateRole(&rights.Role{Name: "eve"}).Result())(t))
	grant := func(role string, on rights.Object, access identity.Access) {
		k.write(must(ddl.Edit(k.state.Catalog()).Grant(role, on, access, rights.Root, 0).Result())(t))
	}
	grant("ann", rights.Object{Schema: "default"}, identity.Own)
	grant("ann", rights.Object{Schema: "kafka"}, identity.Own)
	grant("eve", notes.Object(), identity.Consume)
	grant("eve", rights.Object{Schema: "default"}, identity.Consume)
	grant("eve", rights.Object{Schema: "kafka"}, identity.Consume|identity.Create)
	const (
		literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
		match, either     = kmsg.ACLResourcePatternTypeMatch, kmsg.ACLResourcePatternTypeAny
		table, schema     = `CONSUME ON "default"."notes"`, `CONSUME ON SCHEMA "default"`
		read, create      = `CONSUME ON SCHEMA "kafka"`, `CREATE ON SCHEMA "kafka"`
	)
	ann := k.as("ann", "ann")
	for _, c := range []struct {
		name    string
		pattern kmsg.ACLResourcePatternType
		revoked []string
	}{
		{"notes", literal, []string{table}},
		{"notes.changes", either, []string{table}},
		{"default.notes.avro", literal, []string{table}},
		{"notes", prefixed, nil},
		{"notes", match, []string{table, schema}},
		{"kafka.made", match, []string{read, create}},
		{"kafka.made", literal, nil},
		{"kafka.", prefixed, []string{read, create}},
		{"kafka.", either, []string{read, create}},
		{"kafka.", literal, nil},
		{"*", literal, []string{read, create}},
		{clusterName, literal, []string{create}},
	} {
		q := anyACL()
		q.ResourceType, q.Principal = kmsg.ACLResourceTypeTopic, new("User:eve")
		q.ResourceName, q.ResourcePatternType = &c.name, c.pattern
		if c.name == clusterName {
			q.ResourceType = kmsg.ACLResourceTypeCluster
		}
		described := 0
		for _, on := range must(q.RequestWith(t.Context(), ann))(t).Resources {
			if c.pattern == match || on.ResourceName == c.name {
				described += len(on.ACLs)
			}
		}
		remove := kmsg.NewPtrDeleteACLsRequest()
		remove.Filters = []kmsg.DeleteACLsRequestFilter{{
			ResourceType: q.ResourceType, ResourceName: &c.name, ResourcePatternType: c.pattern,
			Principal: q.Principal, Operation: q.Operation, PermissionType: q.PermissionType,
		}}
		must(remove.RequestWith(t.Context(), ann))(t)
		var want []string
		for _, what := range c.revoked {
			want = append(want, "REVOKE "+what+` FROM "eve"`)
		}
		slices.Sort(want)
		got := slices.Sorted(slices.Values(k.ran.take()))
		if !slices.Equal(got, want) || described != len(want) {
			t.Errorf("%s %s: %d described, ran %q, want %q", c.pattern, c.name, described, got, want)
		}
	}
}

// A server without users answers as a broker without authorizer.
func TestACLsWithoutUsers(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.consumer()
	if r := must(anyACL().RequestWith(t.Context(), c))(t); r.ErrorCode != errcode.SecurityDisabled {
		t.Errorf("%+v", r)
	}
	create, remove := kmsg.NewPtrCreateACLsRequest(), kmsg.NewPtrDeleteACLsRequest()
	create.Creations = []kmsg.CreateACLsRequestCreation{kmsg.NewCreateACLsRequestCreation()}
	remove.Filters = []kmsg.DeleteACLsRequestFilter{kmsg.NewDeleteACLsRequestFilter()}
	if r := must(create.RequestWith(t.Context(), c))(t); r.Results[0].ErrorCode != errcode.SecurityDisabled {
		t.Errorf("%+v", r)
	}
	if r := must(remove.RequestWith(t.Context(), c))(t); r.Results[0].ErrorCode != errcode.SecurityDisabled {
		t.Errorf("%+v", r)
	}
}
