package function

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// defaultGrantees returns the roles that may execute a new routine.
func defaultGrantees(c *catalog.Catalog, o *catalog.Object) []string {
	applies := func(g *rights.Grant) bool {
		return g.Table == rights.FutureRoutines && g.Creator() == o.Owner && (g.Schema == "" || g.Schema == o.Namespace)
	}
	all := []string{rights.Everybody}
	for _, g := range c.Rights().Defaults(applies) { // those for all schemas come first
		all = withRole(all, g.Role, !g.Withholds())
	}
	return withRole(all, o.Owner, false)
}

// withRole returns a sorted list of roles that does or does not include one.
func withRole(roles []string, role string, included bool) []string {
	roles = slices.DeleteFunc(slices.Clone(roles), func(other string) bool { return other == role })
	if included {
		roles = append(roles, role)
	}
	slices.Sort(roles)
	return roles
}

// grant runs GRANT or REVOKE.
func (s definer) grant(ctx context.Context, st *pg.GrantStmt) error {
	if st.GrantOption {
		return problem.New(problem.Unsupported, "there is no GRANT OPTION: owners and administrators grant")
	}
	for _, n := range st.Privileges {
		if p := n.GetAccessPriv(); p.PrivName != "execute" || p.Cols != nil {
			return invalid("invalid privilege type %s for function", strings.ToUpper(p.PrivName)).WithState("0LP01")
		}
	}
	s.Revokes = !st.IsGrant
	return s.Edit(ctx, func(d *ddl.Editor) error {
		for _, name := range st.Objects {
			all, err := s.granted(st, name)
			for i := 0; i < len(all) && err == nil; i++ {
				err = s.grantOn(d, *d.Catalog.Objects().ByID(all[i].ID), st)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// granted returns the routines for one name in a statement, which may be that of a schema.
func (s definer) granted(st *pg.GrantStmt, name *pg.Node) ([]*catalog.Object, error) {
	if st.Targtype != pg.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA {
		o, err := find(s.Statement, st.Objtype, name)
		if st.IsGrant && problem.Is(err, problem.UnknownFunction) && isBuiltin(name.GetObjectWithArgs()) {
			return nil, nil // everybody may call it
		}
		return []*catalog.Object{o}, err
	}
	c, namespace := s.View().Catalog, s.View().Namespace(name.GetString_().GetSval())
	if !s.Checker().SeesPartOf(namespace) {
		return nil, s.Checker().RequireOnSchema(identity.Own, namespace)
	}
	return slices.DeleteFunc(c.Objects().OfKind(catalog.RoutineObject), func(o *catalog.Object) bool {
		r, err := routinedef.Decode(o)
		return o.Namespace != namespace || err == nil && !pgcatalog.IsOfType(r, st.Objtype)
	}), c.CheckNamespace(namespace)
}

func isBuiltin(f *pg.ObjectWithArgs) bool {
	schema, name := f.Objname[0].GetString_().GetSval(), f.Objname[len(f.Objname)-1].GetString_().GetSval()
	return pgfunc.ExtensionOf(name) != "" || (len(f.Objname) == 1 || schema == "pg_catalog") && slices.ContainsFunc(pgfunc.Builtins(), func(b pgfunc.Builtin) bool {
		return b.Name == name && (f.ArgsUnspecified || len(b.Params) == len(f.Objargs))
	})
}

func (s definer) grantOn(d *ddl.Editor, o catalog.Object, st *pg.GrantStmt) error {
	err := s.Checker().RequireObjectOwner(&o)
	for _, n := range st.Grantees {
		role := s.RoleOf(n.GetRoleSpec())
		o.Grantees, err = withRole(o.Grantees, role, st.IsGrant && role != o.Owner), cmp.Or(err, d.Catalog.CheckRole(role))
	}
	return cmp.Or(err, d.PutObject(o, nil, s.Now).Apply())
}
