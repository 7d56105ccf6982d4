package kafka

import (
	"context"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Auth says who clients are: *auth.Service. The address is the client's, without its port.
type Auth interface {
	// Nobody returns the caller who has not signed in.
	Nobody(address string) (identity.Caller, error)
	Password(ctx context.Context, name, password, address string) (identity.Caller, error)
	Bearer(ctx context.Context, token, address string) (identity.Caller, error)
	// SCRAM begins a sign-in that takes two messages of the client. step answers one, and returns the
	// caller with the answer to the last.
	SCRAM(m credential.Mechanism, address string) (step Step)
	// Stored returns what is kept of a user's password.
	Stored(name string) (credential.Stored, error)
	// Renew returns the caller with what it may do now.
	Renew(c identity.Caller) (identity.Caller, error)
}

// Step is what Auth.SCRAM returns.
type Step = func(ctx context.Context, message string) (answer string, caller *identity.Caller, err error)

// callerOf returns on whose behalf the client's next request runs. It is asked for each request, so
// a grant or a token that was revoked is of no use any more. Who may not be signed in any more has
// no rights, and its connection ends with the next answer: another one has to sign in.
func (s *Server) callerOf(p *peer) identity.Caller {
	if s.o.Auth == nil {
		return identity.Root
	}
	var c identity.Caller
	var err error
	if p.signedIn {
		c, err = s.o.Auth.Renew(p.caller)
	} else {
		c, err = s.o.Auth.Nobody(p.remote)
	}
	if err != nil {
		return identity.Caller{Login: identity.Login{Address: p.remote}}
	}
	return c
}

// tokenEnded reports whether the token by which the client has signed in is not valid any more.
func (s *Server) tokenEnded(p *peer) bool {
	at := p.caller.Login.Expires
	return p.signedIn && at != 0 && at <= clock.Micros(s.o.Clock)
}

// count counts the connection of p as the caller's, and no longer as that of the caller before.
func (s *Server) count(p *peer, caller identity.Caller) error {
	if p.release != nil {
		p.release()
	}
	p.release = func() {}
	if s.o.Connect == nil {
		return nil
	}
	release, err := s.o.Connect(&caller)
	if err == nil {
		p.release = release
	}
	return err
}

// ownTopics are the topics with what a caller may do with them. Handlers find topics through it
// alone.
type ownTopics struct {
	*topics
	catalog *catalog.Catalog
	caller  identity.Caller
	access  identity.Access // what the caller needs on a topic
}

// topicsFor returns the topics for the caller of ctx, who needs one of the rights in a on each. To
// produce takes PRODUCE or INSERT; see mayProduce.
func (s *Server) topicsFor(ctx context.Context, a identity.Access) *ownTopics {
	caller, _ := identity.FromContext(ctx)
	if a&identity.Produce != 0 {
		a |= identity.Insert
	}
	return &ownTopics{s.currentTopics(), s.o.Materializer.Catalog(), caller, a}
}

// find returns a topic by its name. What the caller may not know of is forbidden, whether it exists
// or not.
func (o *ownTopics) find(name string) (*topic, errcode.Code) {
	t := o.topic(name)
	switch {
	case (t == nil || o.conceals(t)) && o.sees(name):
		return nil, errcode.UnknownTopicOrPartition
	case t == nil || !o.may(t):
		return nil, errcode.TopicAuthorization
	}
	return t, errcode.None
}

// may reports whether the caller may use a topic. A topic has all rows, columns and past
// versions, so a caller who may not see some of them may not consume it.
func (o *ownTopics) may(t *topic) bool {
	if o.caller.Admin {
		return true
	}
	if o.caller.Name == "" { // no longer signed in, so grants to public do not apply
		return false
	}
	a := o.access
	if a&identity.Consume != 0 && (!authorize.For(o.catalog, o.caller).ShowsAllRows(t.table) || authorize.For(o.catalog, o.caller).StreamedColumns(t.table) != nil ||
		authorize.For(o.catalog, o.caller).RequireHistory(t.table) != nil) {
		a &^= identity.Consume
	}
	if a&identity.Produce != 0 && authorize.For(o.catalog, o.caller).ColumnRights(t.table) != nil && o.mayProduce(t, 0) {
		return true
	}
	return authorize.For(o.catalog, o.caller).Require(a, t.table) == nil
}

// mayIfExists is may for the topic with a name. It is true if there is no such topic.
func (o *ownTopics) mayIfExists(name string) bool {
	t := o.topic(name)
	return t == nil || o.may(t)
}

// mayProduce reports whether the caller may write records to a topic. It takes what the same writes
// take in SQL: INSERT, and the rights in also, such as UPDATE where a record may replace a row and
// DELETE for a tombstone. PRODUCE is all of this, for Kafka alone. Rows of a table are written as
// its row policies allow it. Records of a topic are not checked against policies or column
// privileges, so a caller who is subject to some may not write it.
func (o *ownTopics) mayProduce(t *topic, also identity.Access) bool {
	if o.caller.Admin {
		return true
	}
	may, err := authorize.For(o.catalog, o.caller).RequireProduce(identity.Insert|also, t.table)
	return err == nil && (!t.made() || authorize.For(o.catalog, o.caller).ShowsAllRows(t.table) && may.HasAll(identity.Insert))
}

// mayUseTransactions reports whether the caller of ctx may go on with the transactions of a
// transactional id. They are the user's who has begun them, since another one would fence its
// producer, and theirs whom an ACL names: see withID.
func mayUseTransactions(ctx context.Context, user string) bool {
	caller, _ := identity.FromContext(ctx)
	return caller.Admin || caller.Name == user || ctx.Value(namedByACL{}) != nil
}

// sees reports whether the caller may know that there is no topic of a name: because of a right on
// all tables of its schema, or the right to create it. Names of schemas may contain dots.
func (o *ownTopics) sees(name string) bool {
	if authorize.For(o.catalog, o.caller).RequireOnSchema(identity.Create, catalog.TopicNamespace) == nil && !inSchema(o.catalog, name) {
		return true
	}
	if !strings.Contains(name, ".") {
		return o.seesTablesOf(catalog.DefaultNamespace)
	}
	for i, c := range name {
		if c == '.' && name[:i] != catalog.SystemNamespace && o.seesTablesOf(name[:i]) {
			return true
		}
	}
	return o.caller.Admin
}

func (o *ownTopics) seesTablesOf(schema string) bool {
	return authorize.For(o.catalog, o.caller).RequireOnSchema(identity.OnTables, schema) == nil
}

// conceals reports whether t must look like a missing table of the default schema: it is a client's
// topic whose name could be that of such a table, and the caller has no right on it or its schema.
func (o *ownTopics) conceals(t *topic) bool {
	return t.made() && !authorize.For(o.catalog, o.caller).SeesSchema(catalog.TopicNamespace) &&
		!strings.Contains(t.name, ".") && o.catalog.Rights().On(&o.caller, t.table.Namespace, t.table.ID) == 0 && !o.may(t)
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

// mayUseGroups reports whether the caller of ctx may use the groups that a request is about. Who
// watches over the server may look at all.
func (s *Server) mayUseGroups(ctx context.Context, q kmsg.Request) bool {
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
		if !s.mayUseGroup(ctx, id, onGroup(q)) {
			return false
		}
	}
	return true
}

// mayUseGroup reports whether no ACL closes a group to the caller of ctx, who may consume what the
// group consumes: the topics of which it has offsets, and those that members of other users want.
func (s *Server) mayUseGroup(ctx context.Context, id string, operation kmsg.ACLOperation) bool {
	topics := s.topicsFor(ctx, identity.Consume)
	if is, closed := s.named(&topics.caller, kmsg.ACLResourceTypeGroup, id, operation); closed && !is {
		return false
	}
	return s.groups.ConsumesOnly(id, topics.caller.Name, topics.mayIfExists)
}
