package define

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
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

// SetOwner runs ALTER ... OWNER TO. As in PostgreSQL, an owner gives away only to a role that he is
// a member of; administrators give to any. Types have no owners, so nothing changes for them.
func (e *Engine) SetOwner(ctx context.Context, of call.Statement, once write.Once, st parse.SetOwner) (result.Summary, error) {
	s := &statement{e, of, once}
	owner := s.role(st.Owner)
	if st.Type != nil {
		return s.ignoreTypeOwner(ctx, st, owner)
	}
	return s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		on, err := s.ownedObject(c, st)
		if st.IfExists && isUnknownTable(err) {
			return nil, nil
		}
		if err != nil {
			return nil, call.At(err, st.Table.Position)
		}
		if err := s.mayOwn(c, owner); err != nil {
			return nil, err
		}
		if q := c.Sequence(on.Schema, on.View); q != nil && q.Table != 0 {
			if c.OwnerOf(on) != owner {
				err = problem.New(problem.Unsupported, "sequence %s has the owner of its table", q.QualifiedName())
			}
			return nil, err
		}
		d := ddl.Edit(c).SetOwner(on, owner, s.Caller.Name, s.Now)
		if t := c.TableByID(on.Table); on.Table != 0 && t != nil {
			if t.Derived != nil && !s.Caller.Admin { // the owner determines what it reads, and sees its errors
				return nil, problem.New(problem.Forbidden, "only administrators can change the owner of a %s", t.Noun())
			}
			return d.Add(s.markAltered(c, t)).Add(s.moveDeadLetters(c, t, owner)).Result()
		}
		if v := c.StoredView(on.Schema, on.View); v != nil {
			if err := s.mayReadAs(c, owner); err != nil {
				return nil, err
			}
			next := *v
			next.Owner = owner
			d.CreateView(&next, true, v.Created)
		}
		return d.Result()
	})
}

// ignoreTypeOwner accepts ALTER TYPE ... OWNER TO, which scripts from pg_dump contain.
func (s *statement) ignoreTypeOwner(ctx context.Context, st parse.SetOwner, owner string) (result.Summary, error) {
	sum, err := s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		_, err := s.enumToChange(c, st.Type)
		return nil, cmp.Or(err, s.mayOwn(c, owner))
	})
	sum.Warnings = append(sum.Warnings, "OWNER TO has no effect: types have no owner, and changing one needs the CREATE privilege on its schema")
	return sum, err
}

// ownedObject finds what the statement is about, if it belongs to the caller.
func (s *statement) ownedObject(c *catalog.Catalog, st parse.SetOwner) (rights.Object, error) {
	on := rights.Object{Schema: st.Schema}
	err := c.CheckNamespace(st.Schema)
	if q := c.Sequence(s.NamespaceOf(st.Table), st.Table.Name); q != nil {
		on, err = q.Object(), nil
	} else if st.Schema == "" {
		on, err = s.object(c, st.Table)
	}
	if err != nil {
		return on, err
	}
	if on.Schema == catalog.SystemNamespace {
		return on, problem.New(problem.Forbidden, "the schema %q belongs to the server", on.Schema)
	}
	return on, authorize.For(c, s.Caller).RequireOwner(on)
}

// mayOwn decides whether the caller may give something to a role.
func (s *statement) mayOwn(c *catalog.Catalog, role string) error {
	if err := c.CheckRole(role); err != nil {
		return err
	}
	if rights.IsPredefined(role) && role != rights.Root {
		return problem.New(problem.Forbidden, "role %q owns nothing", role)
	}
	if s.Caller.Admin || c.Rights().IsMember(&s.Caller, role) {
		return nil
	}
	return problem.New(problem.Forbidden, "must be a member of role %q", role).WithHint("%s gives what it owns only to its own roles", s.Caller.Describe())
}
