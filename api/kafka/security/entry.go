package security

import (
	"context"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
)

// entry is one Kafka ACL. It always allows, from any host, because grants can express nothing else.
type entry struct {
	resource  kmsg.ACLResourceType
	name      string
	pattern   kmsg.ACLResourcePatternType
	principal string
	operation kmsg.ACLOperation
}

const (
	userPrincipal = "User:"
	wildcard      = "*" // any host, the role public, or all Kafka topics
)

// operations maps Kafka's operations to privileges. CREATE applies to a schema, that is, to a
// prefix of names.
var operations = []struct {
	operation kmsg.ACLOperation
	access    identity.Access // any of them is shown as the operation
	grant     string          // what GRANT gives
	revoke    string          // what REVOKE takes, so that nothing of the operation is left
}{
	{kmsg.ACLOperationRead, identity.Consume, "CONSUME", "CONSUME"},
	{kmsg.ACLOperationWrite, identity.Produce | identity.Insert, "PRODUCE", "PRODUCE, INSERT"},
	{kmsg.ACLOperationCreate, identity.Create, "CREATE", "CREATE"},
}

// aclsOf returns, by role, the ACLs of the caller and the grants on its objects. A monitor sees
// all.
func (s *Service) aclsOf(caller *identity.Caller) []entry {
	r, topics := s.o.Materializer.Catalog().Rights(), s.o.Topics.Current()
	roles := []string{rights.Everybody, rights.Authenticated, rights.Monitor, rights.Impersonator}
	for _, role := range r.Roles() {
		roles = append(roles, role.Name)
	}
	var all []entry
	for _, role := range roles {
		own := authorize.Watches(*caller) || r.IsMember(caller, role)
		for _, a := range r.ACLsOf(role) {
			if own {
				all = append(all, aclOfStored(a))
			}
		}
		for _, g := range r.Grants(role) {
			if own || r.OnObject(caller, g.On())&identity.Own != 0 {
				all = append(all, aclsOfGrant(g, topics)...)
			}
		}
	}
	return all
}

// aclsOfGrant returns a grant as ACLs. It omits views, columns and privileges that Kafka lacks.
func aclsOfGrant(g *rights.Grant, topics *topic.Set) []entry {
	a := entry{resource: kmsg.ACLResourceTypeTopic, name: g.Schema + ".", pattern: kmsg.ACLResourcePatternTypePrefixed, principal: principalOf(g.Role)}
	switch {
	case g.View != "", g.Column != 0:
		return nil
	case g.Table != 0:
		t, ok := topics.OfTable(g.Table)
		if !ok {
			return nil
		}
		a.name, a.pattern = t.Name, kmsg.ACLResourcePatternTypeLiteral
	case g.Schema == catalog.TopicNamespace:
		a.name, a.pattern = wildcard, kmsg.ACLResourcePatternTypeLiteral
	}
	if g.Access&identity.Own != 0 {
		a.operation = kmsg.ACLOperationAll
		return []entry{a}
	}
	var all []entry
	for _, o := range operations {
		if g.Access&o.access != 0 {
			a.operation = o.operation
			all = append(all, a)
		}
	}
	return all
}

func principalOf(role string) string {
	if role == rights.Everybody {
		return userPrincipal + wildcard
	}
	return userPrincipal + role
}

// roleOf returns the role that a principal names.
func roleOf(principal string) (string, error) {
	role, ok := strings.CutPrefix(principal, userPrincipal)
	if !ok {
		return "", problem.New(problem.Unsupported, "the principal %q is no user of this server", principal).WithHint("write User:NAME, also for a role")
	}
	if role == wildcard {
		return rights.Everybody, nil
	}
	return role, nil
}

// revoke revokes the privilege that corresponds to a.
func (s *Service) revoke(ctx context.Context, a entry) error {
	role, err := roleOf(a.principal)
	if err != nil {
		return err
	}
	on := s.objectOf(a)
	if isStored(a) {
		return s.changeStored(ctx, a, role, "REVOKE", (*ddl.Editor).RemoveACL)
	}
	for _, o := range operations {
		if o.operation == a.operation {
			return s.o.SQL(ctx, "REVOKE "+o.revoke+" ON "+on+" FROM "+sqlquote.Ident(role))
		}
	}
	return problem.New(problem.Unsupported, "%s owns this and has all privileges", role).WithHint("ALTER TABLE or ALTER SCHEMA ... OWNER TO gives it to another role")
}

// objectOf names for GRANT and REVOKE what an entry is about.
func (s *Service) objectOf(a entry) string {
	if schema, ok := schemaOf(a); ok {
		return "SCHEMA " + sqlquote.Ident(schema)
	}
	if t := s.o.Topics.Current().ByName(a.name); t != nil {
		return sqlquote.Ident(t.Table.Namespace) + "." + sqlquote.Ident(t.Table.Name)
	}
	return sqlquote.Ident(a.name) // which the statement does not find
}

// grant grants the privilege that corresponds to a, or fails if there is none.
func (s *Service) grant(ctx context.Context, a entry) error {
	role, err := roleOf(a.principal)
	if c := s.o.Materializer.Catalog(); c.Rights().IsStandard(role) {
		err = problem.New(problem.UnknownRole, "the predefined role %q cannot have ACLs", role)
	} else if err == nil {
		err = c.CheckRole(role)
	}
	if err != nil {
		return err
	}
	if a.resource == kmsg.ACLResourceTypeCluster && a.operation == kmsg.ACLOperationCreate { // the same, as older tools say it
		a.resource, a.name, a.pattern = kmsg.ACLResourceTypeTopic, wildcard, kmsg.ACLResourcePatternTypeLiteral
	}
	switch {
	case isStored(a):
		return s.changeStored(ctx, a, role, "GRANT", (*ddl.Editor).AddACL)
	case a.resource == kmsg.ACLResourceTypeCluster && a.operation == kmsg.ACLOperationIdempotentWrite:
		return nil // which comes with WRITE
	case a.resource != kmsg.ACLResourceTypeTopic:
		return problem.New(problem.Unsupported, "there is no grant of %s on %s", a.operation, a.resource).
			WithHint("GRANT monitor TO ... lets a role look at the whole server, and ALTER USER ... SUPERUSER lets it do everything")
	}
	on, err := s.grantable(ctx, a)
	if err != nil {
		return err
	}
	if a.operation == kmsg.ACLOperationDescribe || a.operation == kmsg.ACLOperationDescribeConfigs {
		return s.mayDescribe(role, on)
	}
	if a.operation == kmsg.ACLOperationCreate && on.Table != 0 {
		return nil // the topic exists, so there is nothing left to create
	}
	for _, o := range operations {
		if o.operation == a.operation {
			return s.o.SQL(ctx, "GRANT "+o.grant+" ON "+s.objectOf(a)+" TO "+sqlquote.Ident(role))
		}
	}
	return problem.New(problem.Unsupported, "only the owner of a topic may alter and delete it").
		WithHint("READ and WRITE can be granted; ALTER TABLE ... OWNER TO %s makes an owner", role)
}

// schemaOf returns the schema that an entry is about, if it is about one.
func schemaOf(a entry) (string, bool) {
	if a.pattern == kmsg.ACLResourcePatternTypePrefixed {
		return strings.CutSuffix(a.name, ".")
	}
	return catalog.TopicNamespace, a.name == wildcard
}

// grantable finds what an entry is about: a table, or a schema if its name is a prefix.
func (s *Service) grantable(ctx context.Context, a entry) (rights.Object, error) {
	if schema, ok := schemaOf(a); ok {
		err := s.o.Materializer.Catalog().CheckNamespace(schema)
		if err != nil && schema == catalog.TopicNamespace { // rights are often given before there are topics
			err = s.o.SQL(ctx, "CREATE SCHEMA IF NOT EXISTS "+sqlquote.Ident(schema))
		}
		return rights.Object{Schema: schema}, err
	}
	if a.pattern == kmsg.ACLResourcePatternTypePrefixed {
		return rights.Object{}, problem.New(problem.Unsupported, "rights are granted on schemas, not on the prefix %q", a.name).
			WithHint("the prefix of a schema ends in a dot, as in app.")
	}
	t, code := s.o.Topics.For(ctx, identity.Own).Find(a.name)
	switch code {
	case errcode.None:
		return t.Table.Object(), nil
	case errcode.UnknownTopicOrPartition:
		return rights.Object{}, problem.New(problem.UnknownTable, "there is no topic %q", a.name).WithHint("make it first, or grant on its schema by a prefixed pattern")
	}
	return rights.Object{}, problem.New(problem.Forbidden, "must be owner of the topic %q", a.name)
}

// mayDescribe returns nil if a role may look at what it has been granted.
func (s *Service) mayDescribe(role string, on rights.Object) error {
	has := s.o.Materializer.Catalog().Rights().OnObject(&identity.Caller{Name: role}, on)
	if has&(identity.Consume|identity.Produce|identity.Insert|identity.Create) != 0 {
		return nil
	}
	return problem.New(problem.Unsupported, "to describe a topic comes with READ and WRITE").WithHint("grant one of them")
}
