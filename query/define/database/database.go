// Package database runs the statements that change a profile.Profile: ALTER ROLE and ALTER DATABASE with
// SET or RESET, and GRANT and REVOKE on the database.
package database

import (
	"cmp"
	"context"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/session/profile"
)

// Kind returns the statements of catalog.SettingsObject.
func Kind() object.Kind { return object.Kind{Define: define} }

func define(s *object.Statement, n *pg.Node) object.Action {
	if x := n.GetAlterDatabaseSetStmt(); x != nil {
		return func(ctx context.Context) error { return set(ctx, s, rights.Everybody, x.Dbname, x.Setstmt) }
	}
	if x := n.GetAlterRoleSetStmt(); x != nil {
		role := rights.Everybody
		if x.Role != nil {
			role = s.RoleOf(x.Role)
		}
		return func(ctx context.Context) error { return set(ctx, s, role, x.Database, x.Setstmt) }
	}
	if x := n.GetGrantStmt(); x.GetObjtype() == pg.ObjectType_OBJECT_DATABASE {
		return func(ctx context.Context) error { return grant(ctx, s, x) }
	}
	return nil
}

func checkDatabase(name string) error {
	if name == "" || name == pgcatalog.Database {
		return nil
	}
	return problem.New(problem.UnknownNamespace, "database %q does not exist", name).WithState("3D000").
		WithHint("the only database is %s", pgcatalog.Database)
}

// edit changes the profiles of some roles.
func edit(ctx context.Context, s *object.Statement, change func(*profile.Profile), roles ...string) error {
	return s.Edit(ctx, func(d *ddl.Editor) error {
		for _, role := range roles {
			if err := d.Catalog.CheckRole(role); err != nil {
				return err
			}
			p := profile.Of(d.Catalog, role)
			change(&p)
			o := cmp.Or(d.Catalog.Objects().Find(catalog.SettingsObject, "", role), &catalog.Object{Kind: catalog.SettingsObject, Name: role})
			if err := s.Put(ctx, d, *o, p); err != nil {
				return err
			}
		}
		return nil
	})
}

func grant(ctx context.Context, s *object.Statement, x *pg.GrantStmt) error {
	privileges, err := privilegesOf(x)
	for _, n := range x.Objects {
		err = cmp.Or(err, checkDatabase(n.GetString_().GetSval()))
	}
	if err := cmp.Or(err, s.RequireAdmin("grant privileges on the database")); err != nil {
		return err
	}
	var roles []string
	for _, n := range x.Grantees {
		roles = append(roles, s.RoleOf(n.GetRoleSpec()))
	}
	s.Revokes = !x.IsGrant
	return edit(ctx, s, func(p *profile.Profile) {
		if x.IsGrant {
			p.Privileges |= privileges
		} else {
			p.Privileges &^= privileges
		}
	}, roles...)
}

func privilegesOf(x *pg.GrantStmt) (all profile.Privilege, _ error) {
	if x.GrantOption {
		return 0, problem.New(problem.Unsupported, "there is no GRANT OPTION: owners and administrators grant")
	}
	byName := map[string]profile.Privilege{"create": profile.Create, "temp": profile.Temporary, "temporary": profile.Temporary, "connect": profile.Connect}
	for _, n := range x.Privileges {
		name := n.GetAccessPriv().GetPrivName()
		if byName[name] == 0 {
			return 0, problem.New(problem.InvalidDefinition, "invalid privilege type %s for database", strings.ToUpper(name)).WithState("0LP01")
		}
		all |= byName[name]
	}
	return cmp.Or(all, profile.All), nil
}
