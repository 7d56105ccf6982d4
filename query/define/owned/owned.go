// Package owned runs REASSIGN OWNED and DROP OWNED. It changes objects with ordinary statements, so
// the caller needs the same privileges as for those.
package owned

import (
	"cmp"
	"context"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/cron"
	"kalamlog.dev/kalam/query/define/object"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write"
)

// Kind returns the two statements.
func Kind() object.Kind { return object.Kind{Define: define} }

// nouns has the kinds of objects, each before those on which it usually depends.
var nouns = []string{"QUEUE", "MATERIALIZED VIEW", "VIEW", "TABLE", "SEQUENCE", "ROUTINE", "TYPE", "DOMAIN", "ENUM", "SCHEMA"}

// statement is a running statement.
type statement struct {
	*object.Statement
	roles []string
	names map[string][]string // of the objects of the roles, by their nouns
}

func define(of *object.Statement, n *pg.Node) object.Action {
	drop, reassign := n.GetDropOwnedStmt(), n.GetReassignOwnedStmt()
	if drop == nil && reassign == nil {
		return nil
	}
	return func(ctx context.Context) error {
		if of.Transaction() == nil {
			return write.ErrNeedsTransaction
		}
		of.Revokes = true
		return of.Edit(ctx, func(d *ddl.Editor) error {
			s := &statement{Statement: of, names: map[string][]string{}}
			for _, role := range slices.Concat(drop.GetRoles(), reassign.GetRoles()) {
				if err := s.add(d.Catalog, s.RoleOf(role.GetRoleSpec())); err != nil {
					return err
				}
			}
			if drop != nil {
				return s.drop(d, strings.TrimPrefix(drop.Behavior.String(), "DROP_"))
			}
			return s.reassign(d.Catalog, s.RoleOf(reassign.Newrole))
		})
	}
}

func qualified(namespace, name string) string {
	return sqlquote.Ident(namespace) + "." + sqlquote.Ident(name)
}

// add adds a role with its permanent objects.
func (s *statement) add(c *catalog.Catalog, role string) error {
	if err := s.MayOwn(c, role); err != nil || slices.Contains(s.roles, role) {
		return err
	}
	if role == rights.Root {
		return problem.New(problem.DependentObjects, "the server requires the objects of role %q", role)
	}
	s.roles = append(s.roles, role)
	add := func(noun, name string) { s.names[noun] = append(s.names[noun], name) }
	for _, g := range c.Rights().Grants(role) {
		switch t, q := c.TableByID(g.Table), c.Sequence(g.Schema, g.View); {
		case g.Access&identity.Own == 0 || identity.IsTemporary(g.Schema) || q != nil && q.Table != 0:
		case t != nil:
			add(strings.ToUpper(t.Noun()), qualified(t.Namespace, t.Name))
		case q != nil:
			add("SEQUENCE", qualified(g.Schema, g.View))
		case g.View != "":
			add("VIEW", qualified(g.Schema, g.View))
		case g.Table == 0:
			add("SCHEMA", sqlquote.Ident(g.Schema))
		}
	}
	for _, o := range c.Objects().Naming(role) {
		switch {
		case o.Owner != role || identity.IsTemporary(o.Namespace):
		case o.Kind == catalog.RoutineObject:
			r, err := routinedef.Decode(o)
			if err != nil {
				return err
			}
			add("ROUTINE", qualified(o.Namespace, o.Name)+"("+r.Printer(c).InputTypes(", ")+")")
		default:
			add(strings.ToUpper(string(o.Kind)), qualified(o.Namespace, o.Name))
		}
	}
	return nil
}

func (s *statement) then(words ...string) {
	s.Then = append(s.Then, func(ctx context.Context) error { return s.Run(ctx, strings.Join(words, " "), new(result.Buffer)) })
}

func (s *statement) reassign(c *catalog.Catalog, owner string) error {
	for _, noun := range nouns {
		for _, name := range s.names[noun] {
			s.then("ALTER", strings.NewReplacer("QUEUE", "TABLE", "ENUM", "TYPE").Replace(noun), name, "OWNER TO", sqlquote.Ident(owner))
		}
	}
	return s.MayOwn(c, owner)
}

func (s *statement) drop(d *ddl.Editor, behavior string) error {
	if s.Caller.Admin {
		s.revokeAll(d)
	} else {
		s.revokeAsOwner(d)
	}
	if err := cron.DropJobs(s.Statement, d, func(o *catalog.Object) bool { return slices.Contains(s.roles, o.Owner) }); err != nil {
		return err
	}
	for _, noun := range nouns {
		names := s.names[noun]
		if len(names) > 1 && noun != "QUEUE" { // the objects of one statement may depend on each other
			names = []string{strings.Join(names, ", ")}
		}
		for _, list := range names {
			s.then("DROP", strings.Replace(noun, "ENUM", "TYPE", 1), "IF EXISTS", list, behavior)
		}
	}
	all, err := d.Result()
	return cmp.Or(err, authorize.CheckColumnLimits(d.Catalog, all))
}

// revokeAsOwner removes the privileges of the roles on the relations and schemas that the caller owns.
func (s *statement) revokeAsOwner(d *ddl.Editor) {
	for _, role := range s.roles {
		for _, g := range d.Catalog.Rights().Grants(role) {
			whole := g.On()
			whole.Column = 0
			if g.Access&identity.Own == 0 && s.Checker().RequireOwner(whole) == nil {
				d.Revoke(role, g.On(), g.Access, s.Caller.Name)
			}
		}
	}
}

// revokeAll removes the privileges of the roles, and removes the roles from policies.
func (s *statement) revokeAll(d *ddl.Editor) {
	c := d.Catalog
	for _, t := range c.Tables() {
		for _, p := range c.Rights().Policies(t.ID) {
			name := sqlquote.Ident(p.Name) + " ON " + qualified(t.Namespace, t.Name)
			switch others := slices.DeleteFunc(slices.Clone(p.To), func(role string) bool { return slices.Contains(s.roles, role) }); len(others) {
			case len(p.To):
			case 0:
				s.then("DROP POLICY", name)
			default:
				s.then("ALTER POLICY", name, "TO", sqlquote.Idents(others))
			}
		}
	}
	for _, role := range s.roles {
		ddl.RevokeAll(d, role)
	}
	s.then("REVOKE ALL ON DATABASE kalam FROM", sqlquote.Idents(s.roles))
}
