package proposal

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// RequireAdmin refuses everybody but administrators. what says what only they do.
func (s *Definition) RequireAdmin(what string) error {
	if s.Caller.Admin {
		return nil
	}
	return problem.New(problem.Forbidden, "only administrators %s", what).WithHint("%s is none", s.Caller.Describe())
}

// Role returns the role that a name in the statement stands for: CURRENT_USER is the caller, and
// an address is the user who has signed up with it.
func (s *Definition) Role(name string) string {
	switch name {
	case parse.CurrentUser:
		return s.Caller.Name
	case parse.SessionUser:
		return s.Caller.SessionUser()
	}
	r := s.Catalog(s.Materializer).Rights()
	if user := r.RoleOfAddress(name); user != nil && !r.Exists(name) {
		return user.Name
	}
	return name
}

// Roles is Role for a list of names.
func (s *Definition) Roles(names []string) (roles []string) {
	for _, name := range names {
		roles = append(roles, s.Role(name))
	}
	return roles
}

// Owner returns the role that owns what the caller makes. A user of an identity provider is no role
// here; what it makes belongs to the first role that its token names.
func (s *Definition) Owner() (string, error) {
	if !s.Caller.Login.Foreign {
		return s.Caller.Name, nil
	}
	if role := s.Caller.Login.FirstRole(); role != "" {
		return role, nil
	}
	return "", problem.New(problem.Forbidden, "%s cannot own anything", s.Caller.Describe()).WithHint("let the token name a role, which then is the owner")
}

// OwnedByCaller adds to mutations that create something those that make the caller its owner
// and grant the default privileges.
func (s *Definition) OwnedByCaller(c *catalog.Catalog, o rights.Object, create []mutation.Mutation) ([]mutation.Mutation, error) {
	owner, err := s.Owner()
	if err != nil {
		return nil, err
	}
	return ddl.Edit(c).Add(create, nil).SetOwner(o, owner, s.Caller.Name, s.Now).Add(s.DefaultGrants(c, o, owner)).Result()
}

// CreateEnum adds a new enum of the caller to d. It has no owner if it is temporary, if the caller is no
// role, or before feature.Routines.
func (s *Definition) CreateEnum(d *ddl.Editor, e *datum.Enum) *ddl.Editor {
	d.PutEnum(e, s.Now)
	if owner, err := s.Owner(); err == nil && d.Catalog.Rights().Exists(owner) && s.RecordsOwnerOf(e) {
		d.SetEnumOwner(e, owner, s.Now)
	}
	return d
}

// RecordsOwnerOf reports whether an enum can have an owner.
func (s *Definition) RecordsOwnerOf(e *datum.Enum) bool {
	return !identity.IsTemporary(e.Namespace) && s.Writer.Has(feature.Routines)
}

// MayReadAs decides whether the caller may make a view that reads with the rights of a role: who owns
// the schema alone, or has a token for a part of what a user may do, would see more than it may.
func (s *Definition) MayReadAs(c *catalog.Catalog, owner string) error {
	as := authorize.ViewOwner(c, &catalog.StoredView{Owner: owner})
	if s.Caller.Admin || !as.Admin && c.Rights().IsMember(&s.Caller, owner) {
		return nil
	}
	return problem.New(problem.Forbidden, "%s makes no view that reads with the rights of %q", s.Caller.Describe(), owner).
		WithHint("ALTER VIEW ... OWNER TO CURRENT_USER comes first; with a token of an administrator that is limited, no view can be made")
}

// Object finds the table or view that a name stands for.
func (s *Definition) Object(c *catalog.Catalog, name parse.TableName) (rights.Object, error) {
	namespace := s.NamespaceOf(name)
	if v := c.StoredView(namespace, name.Name); v != nil {
		return v.Object(), nil
	}
	t, err := c.Table(namespace, name.Name)
	if err != nil {
		return rights.Object{}, err
	}
	return t.Object(), nil
}

// OwnTable returns a table if the caller owns it.
func (s *Definition) OwnTable(c *catalog.Catalog, name parse.TableName) (*catalog.Table, error) {
	t, err := c.Table(s.NamespaceOf(name), name.Name)
	if err != nil {
		return nil, err
	}
	return t, authorize.For(c, s.Caller).RequireOwner(t.Object())
}

// MayCreateIn returns an error if the caller may not create tables and views in a schema.
func (s *Definition) MayCreateIn(c *catalog.Catalog, schema string) error {
	return authorize.For(c, s.Caller).RequireOnSchema(identity.Create, schema)
}

// MayOwn decides whether the caller may give something to a role.
func (s *Definition) MayOwn(c *catalog.Catalog, role string) error {
	if err := c.CheckRole(role); err != nil {
		return err
	}
	if rights.IsPredefined(role) && role != rights.Root || c.Rights().IsStandard(role) {
		return problem.New(problem.Forbidden, "role %q owns nothing", role)
	}
	if s.Caller.Admin || c.Rights().IsMember(&s.Caller, role) {
		return nil
	}
	return problem.New(problem.Forbidden, "must be a member of role %q", role).WithHint("%s gives what it owns only to its own roles", s.Caller.Describe())
}

// OwnSequence returns a sequence if the caller owns it.
func (s *Definition) OwnSequence(c *catalog.Catalog, name parse.TableName) (*catalog.Sequence, error) {
	q, err := authorize.For(c, s.Caller).SequenceFor(identity.Own, s.NamespaceOf(name), name.Name)
	return q, call.At(err, name.Position)
}

// TakesDefaults reports whether default privileges apply in a schema. Topics are excluded because a
// grant on a dead-letter topic shows records that were meant for another role's table.
func TakesDefaults(schema string) bool {
	return schema != catalog.SystemNamespace && schema != catalog.TopicNamespace && !identity.IsTemporary(schema)
}

// DefaultGrants returns the mutations that grant the default privileges of owner on a new object.
// A new sequence must already be in c.
func (s *Definition) DefaultGrants(c *catalog.Catalog, o rights.Object, owner string) ([]mutation.Mutation, error) {
	if o == (rights.Object{Schema: o.Schema}) || !TakesDefaults(o.Schema) {
		return nil, nil
	}
	kind := rights.FutureTables
	if c.Sequence(o.Schema, o.View) != nil {
		kind = rights.FutureSequences
	}
	applies := func(g *rights.Grant) bool {
		return g.Table == kind && g.Creator() == owner && g.Role != owner && (g.Schema == "" || g.Schema == o.Schema)
	}
	granted := map[string]identity.Access{}
	for _, g := range c.Rights().Defaults(applies) {
		granted[g.Role] |= g.Access
	}
	d := ddl.Edit(c)
	for _, role := range slices.Sorted(maps.Keys(granted)) {
		d.Grant(role, o, granted[role], owner, s.Now)
	}
	return d.Result()
}
