package define

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// requireAdmin refuses everybody but administrators. what says what only they do.
func (s *statement) requireAdmin(what string) error {
	if s.Caller.Admin {
		return nil
	}
	return problem.New(problem.Forbidden, "only administrators %s", what).WithHint("%s is none", s.Caller.Describe())
}

// role returns the role that a name in the statement stands for: CURRENT_USER is the caller, and
// an address is the user who has signed up with it.
func (s *statement) role(name string) string {
	if name == parse.CurrentUser {
		return s.Caller.Name
	}
	r := s.Materializer.Catalog().Rights()
	if user := r.RoleOfAddress(name); user != nil && !r.Exists(name) {
		return user.Name
	}
	return name
}

// roles is role for a list of names.
func (s *statement) roles(names []string) (roles []string) {
	for _, name := range names {
		roles = append(roles, s.role(name))
	}
	return roles
}

// owner returns the role that owns what the caller makes. A user of an identity provider is no role
// here; what it makes belongs to the first role that its token names.
func (s *statement) owner() (string, error) {
	if !s.Caller.Login.Foreign {
		return s.Caller.Name, nil
	}
	if role := s.Caller.Login.FirstRole(); role != "" {
		return role, nil
	}
	return "", problem.New(problem.Forbidden, "%s cannot own anything", s.Caller.Describe()).WithHint("let the token name a role, which then is the owner")
}

// ownedByCaller adds to mutations that create something those that make the caller its owner
// and grant the default privileges.
func (s *statement) ownedByCaller(c *catalog.Catalog, o rights.Object, create []mutation.Mutation) ([]mutation.Mutation, error) {
	owner, err := s.owner()
	if err != nil {
		return nil, err
	}
	return ddl.Edit(c).Add(create, nil).SetOwner(o, owner, s.Caller.Name, s.Now).Add(s.defaultGrants(c, o, owner)).Result()
}

// mayReadAs decides whether the caller may make a view that reads with the rights of a role: who owns
// the schema alone, or has a token for a part of what a user may do, would see more than it may.
func (s *statement) mayReadAs(c *catalog.Catalog, owner string) error {
	as := authorize.ViewOwner(c, &catalog.StoredView{Owner: owner})
	if s.Caller.Admin || !as.Admin && c.Rights().IsMember(&s.Caller, owner) {
		return nil
	}
	return problem.New(problem.Forbidden, "%s makes no view that reads with the rights of %q", s.Caller.Describe(), owner).
		WithHint("ALTER VIEW ... OWNER TO CURRENT_USER comes first; with a token of an administrator that is limited, no view can be made")
}

// object finds the table or view that a name stands for.
func (s *statement) object(c *catalog.Catalog, name parse.TableName) (rights.Object, error) {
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

// ownTable returns a table if the caller owns it.
func (s *statement) ownTable(c *catalog.Catalog, name parse.TableName) (*catalog.Table, error) {
	t, err := c.Table(s.NamespaceOf(name), name.Name)
	if err != nil {
		return nil, err
	}
	return t, authorize.For(c, s.Caller).RequireOwner(t.Object())
}

// mayCreateIn returns an error if the caller may not create tables and views in a schema.
func (s *statement) mayCreateIn(c *catalog.Catalog, schema string) error {
	return authorize.For(c, s.Caller).RequireOnSchema(identity.Create, schema)
}
