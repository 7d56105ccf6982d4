package parse

import (
	"cmp"
	"slices"
	"strings"

	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Grant is GRANT Access ON what TO Roles, or REVOKE Access ON what FROM Roles if Revoke is set. It
// has either Schemas or Tables. Tables may be views. Access is 0 if it only has Columns.
type Grant struct {
	Revoke  bool
	Access  identity.Access
	Columns []ColumnGrant
	Schemas []string
	InAll   bool // ON ALL TABLES IN SCHEMA
	Tables  []TableName
	Roles   []string

	Usage     bool // USAGE on schemas
	Sequences bool // Tables are sequences, and Schemas stand for their current sequences
}

// ColumnGrant is one column of a privilege in a Grant.
type ColumnGrant struct {
	Name     string
	Access   identity.Access
	Position int
}

// GrantRole is GRANT Roles TO Members, or REVOKE Roles FROM Members if Revoke is set.
type GrantRole struct {
	Revoke  bool
	Roles   []string
	Members []string
}

func (Grant) statement()     {}
func (GrantRole) statement() {}

func (t ddlTranslator) grant(s *pg.GrantStmt) (Statement, error) {
	if s.GrantOption {
		return nil, problem.New(problem.Unsupported, "there is no GRANT OPTION: owners and administrators grant").At(1)
	}
	g := Grant{Revoke: !s.IsGrant, InAll: s.Targtype == pg.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA, Roles: roles(s.Grantees)}
	if s.Objtype == pg.ObjectType_OBJECT_SEQUENCE {
		return t.grantOnSequences(g, s)
	}
	most := identity.OnTables
	for _, o := range s.Objects {
		switch {
		case s.Objtype == pg.ObjectType_OBJECT_SCHEMA || s.Targtype == pg.GrantTargetType_ACL_TARGET_ALL_IN_SCHEMA && s.Objtype == pg.ObjectType_OBJECT_TABLE:
			g.Schemas = append(g.Schemas, o.GetString_().GetSval())
		case s.Objtype == pg.ObjectType_OBJECT_TABLE:
			name, err := t.tableName(o.GetRangeVar())
			if err != nil {
				return nil, err
			}
			g.Tables = append(g.Tables, name)
		default:
			return nil, problem.New(problem.Unsupported, "privileges are granted on schemas, tables, views, sequences and routines alone").At(1)
		}
	}
	if s.Objtype == pg.ObjectType_OBJECT_SCHEMA {
		most = identity.OnSchemas
		g.Usage = slices.ContainsFunc(s.Privileges, func(n *pg.Node) bool { return n.GetAccessPriv().GetPrivName() == "usage" })
	}
	var err error
	g.Access, err = t.privileges(s.Privileges, most&^identity.Own)
	if s.IsGrant && len(s.Privileges) == 0 {
		g.Access &^= identity.History // it is granted only by name
	}
	if err == nil {
		err = t.columnPrivileges(&g, s.Privileges)
	}
	return g, err
}

// columnPrivileges adds the privileges that have a list of columns to g.
func (t ddlTranslator) columnPrivileges(g *Grant, list []*pg.Node) error {
	const all = identity.Select | identity.Insert | identity.Update
	for _, n := range list {
		p := n.GetAccessPriv()
		if len(p.GetCols()) == 0 {
			continue
		}
		a, word := all, cmp.Or(p.GetPrivName(), "all")
		if p.GetPrivName() != "" {
			a, _ = identity.ParseAccess(word)
		}
		switch {
		case a&all == 0:
			return problem.New(problem.Unsupported, "%s is not a privilege of columns", strings.ToUpper(word)).At(t.locate(word)).
				WithHint("columns have the privileges %s", all)
		case len(g.Schemas) > 0:
			return problem.New(problem.Unsupported, "column privileges are granted on tables, not on schemas").At(t.locate(word))
		}
		for _, name := range names(p.GetCols()) {
			g.Columns = append(g.Columns, ColumnGrant{Name: name, Access: a, Position: t.locate(name)})
		}
	}
	return nil
}

// privileges translates the privileges that have no list of columns. An empty list is ALL.
func (t ddlTranslator) privileges(list []*pg.Node, most identity.Access) (identity.Access, error) {
	if len(list) == 0 {
		return most, nil
	}
	var all identity.Access
	for _, n := range list {
		p := n.GetAccessPriv()
		name := strings.ToUpper(p.GetPrivName())
		at := t.locate(p.GetPrivName())
		if len(p.GetCols()) > 0 {
			continue
		}
		a, err := identity.ParseAccess(name)
		switch {
		case name == "USAGE" && most != identity.OnTables&^identity.Own:
			continue
		case err != nil || a&identity.OnSchemas&^identity.Own == 0:
			return 0, problem.New(problem.Unsupported, "there is no privilege %s", name).At(at).WithHint("privileges are %s", most)
		case a&^most != 0:
			return 0, problem.New(problem.Unsupported, "%s is a privilege of schemas", name).At(at).WithHint("write GRANT %s ON SCHEMA ...", name)
		}
		all |= a
	}
	return all, nil
}

func (t ddlTranslator) grantRole(s *pg.GrantRoleStmt) (Statement, error) {
	g := GrantRole{Revoke: !s.IsGrant, Members: roles(s.GranteeRoles)}
	if len(s.Opt) > 0 {
		return nil, problem.New(problem.Unsupported, "GRANT of a role takes no options: administrators grant roles").At(1)
	}
	for _, n := range s.GrantedRoles {
		g.Roles = append(g.Roles, n.GetAccessPriv().GetPrivName())
	}
	return g, nil
}

// These stand for the caller where a role is named. No role can have their names.
const (
	CurrentUser = "\x00current_user"
	SessionUser = "\x00session_user"
)

// roles translates a list of the names of roles.
func roles(list []*pg.Node) (all []string) {
	for _, n := range list {
		all = append(all, roleOf(n.GetRoleSpec()))
	}
	return all
}

func roleOf(r *pg.RoleSpec) string {
	switch r.GetRoletype() {
	case pg.RoleSpecType_ROLESPEC_CSTRING:
		return r.Rolename
	case pg.RoleSpecType_ROLESPEC_PUBLIC:
		return "public"
	case pg.RoleSpecType_ROLESPEC_SESSION_USER:
		return SessionUser
	default:
		return CurrentUser
	}
}

// DefaultPrivileges is ALTER DEFAULT PRIVILEGES FOR ROLE Creators IN SCHEMA Schemas, followed by a
// GRANT or REVOKE that names no objects.
type DefaultPrivileges struct {
	Creators []string // empty: the caller
	Schemas  []string // empty: all
	Action   Grant
	Routines bool // ON FUNCTIONS
}

func (DefaultPrivileges) statement() {}

func (t ddlTranslator) defaultPrivileges(s *pg.AlterDefaultPrivilegesStmt) (Statement, error) {
	var d DefaultPrivileges
	for _, n := range s.Options {
		o := n.GetDefElem()
		items := o.GetArg().GetList().GetItems()
		if o.GetDefname() == "schemas" {
			d.Schemas = append(d.Schemas, names(items)...)
		} else {
			d.Creators = append(d.Creators, roles(items)...)
		}
	}
	switch s.Action.Objtype {
	case pg.ObjectType_OBJECT_TABLE, pg.ObjectType_OBJECT_SEQUENCE:
	case pg.ObjectType_OBJECT_FUNCTION:
		d.Routines, d.Action = true, Grant{Revoke: !s.Action.IsGrant, Access: identity.Connect, Roles: roles(s.Action.Grantees)}
		if s.Action.GrantOption && d.Action.Revoke { // nobody has that option
			d.Action.Roles = nil
		}
		return d, nil
	default:
		return nil, problem.New(problem.Unsupported, "default privileges apply only to tables, sequences and functions").At(1).
			WithHint("USAGE of schemas and types needs no grant")
	}
	action, err := t.grant(s.Action)
	d.Action, _ = action.(Grant)
	if err == nil && len(d.Action.Columns) > 0 {
		err = problem.New(problem.InvalidDefinition, "default privileges cannot be set for columns").At(d.Action.Columns[0].Position)
	}
	return d, err
}

// SetOwner is ALTER TABLE, VIEW or SCHEMA ... OWNER TO Owner. It has either a Schema or a Table,
// which may be a view.
type SetOwner struct {
	Schema   string
	Table    TableName
	IfExists bool
	Owner    string
	Type     *datum.Enum // set instead of Schema and Table by ALTER TYPE
}

func (SetOwner) statement() {}

// alterOwner translates ALTER TABLE and ALTER VIEW with the only action OWNER TO.
func (t ddlTranslator) alterOwner(s *pg.AlterTableStmt) (Statement, error) {
	if len(s.Cmds) != 1 {
		return nil, problem.New(problem.Unsupported, "OWNER TO stands alone in an ALTER TABLE").At(1)
	}
	name, err := t.tableName(s.Relation)
	owner := roleOf(s.Cmds[0].GetAlterTableCmd().GetNewowner())
	return SetOwner{Table: name, IfExists: s.MissingOk, Owner: owner}, err
}

func (t ddlTranslator) alterSchemaOwner(s *pg.AlterOwnerStmt) (Statement, error) {
	owner := roleOf(s.Newowner)
	if s.ObjectType == pg.ObjectType_OBJECT_TYPE {
		return SetOwner{Type: t.enumName(s.Object.GetList().GetItems()), Owner: owner}, nil
	}
	if s.ObjectType != pg.ObjectType_OBJECT_SCHEMA {
		return nil, problem.New(problem.Unsupported, "tables, views and schemas have owners, nothing else").At(1)
	}
	return SetOwner{Schema: s.Object.GetString_().GetSval(), Owner: owner}, nil
}

func changesOwner(cmd *pg.Node) bool {
	return cmd.GetAlterTableCmd().GetSubtype() == pg.AlterTableType_AT_ChangeOwner
}
