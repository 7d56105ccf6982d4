package describe

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// users lists the roles that may log in.
func users(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, r := range allRoles(c) {
		if r.CanLogin {
			rows = append(rows, []datum.Value{datum.TextOf(r.Name), datum.BoolOf(r.Superuser)})
		}
	}
	return rows
}

// allRoles returns root and the roles that were created, sorted by name.
func allRoles(c *catalog.Catalog) []*rights.Role {
	all := append(c.Rights().Roles(), c.Rights().Role(rights.Root))
	slices.SortFunc(all, func(a, b *rights.Role) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// showRoles answers SHOW ROLES and SHOW USERS, which are those that may log in.
func (e *Engine) showRoles(st call.Statement, usersOnly bool) (result.Table, error) {
	c := st.Catalog(e.Materializer)
	out := result.Table{Columns: textColumns("name", "attributes", "member_of")}
	if err := authorize.For(c, st.Caller).Require(identity.Select, c.TableByID(catalog.SystemRoles)); err != nil {
		return out, err
	}
	for _, r := range allRoles(c) {
		if r.CanLogin || !usersOnly {
			out.Rows = append(out.Rows, textsOf(r.Name, attributes(r), strings.Join(c.Rights().Groups(r.Name), ", ")))
		}
	}
	return out, nil
}

// attributes lists what is special about a role in the words of CREATE ROLE.
func attributes(r *rights.Role) string {
	var all []string
	if r.Superuser {
		all = append(all, "SUPERUSER")
	}
	if r.AllRows && !r.Superuser {
		all = append(all, "BYPASSRLS")
	}
	if r.CreateRole {
		all = append(all, "CREATEROLE")
	}
	if r.CreateDB {
		all = append(all, "CREATEDB")
	}
	if !r.CanLogin {
		all = append(all, "NOLOGIN")
	}
	if r.ValidUntil != 0 {
		all = append(all, "VALID UNTIL '"+datum.IntOf(datum.TimestampTZ, r.ValidUntil).String()+"'")
	}
	return strings.Join(all, " ")
}

// showGrants answers SHOW GRANTS: what the caller has by its roles, or what one role has itself.
func (e *Engine) showGrants(st call.Statement, role string) (result.Table, error) {
	c := st.Catalog(e.Materializer)
	out := result.Table{Columns: textColumns("role", "kind", "object", "privileges", "granted_by")}
	if role == parse.SessionUser && st.Caller.Login.Assumed() {
		role = st.Caller.SessionUser()
	}
	roles := []string{role}
	if role == "" || role == parse.CurrentUser || role == parse.SessionUser {
		roles = c.Rights().RolesOf(&st.Caller)
	} else if err := c.CheckRole(role); err != nil {
		return out, err
	} else if !slices.Contains(c.Rights().RolesOf(&st.Caller), role) {
		if err := authorize.For(c, st.Caller).Require(identity.Select, c.TableByID(catalog.SystemGrants)); err != nil {
			return out, err
		}
	}
	for _, role := range roles {
		for _, g := range slices.Concat(c.Rights().Grants(role), c.Rights().UsageBy(role)) {
			kind, name := c.Describe(g.On())
			if g.Column != 0 {
				t := c.TableByID(g.Table)
				if t == nil || t.Schema().ColumnByID(g.Column) < 0 {
					continue
				}
				kind, name = "column", name+"."+t.Schema().Columns[t.Schema().ColumnByID(g.Column)].Name
			}
			out.Rows = append(out.Rows, textsOf(role, kind, name, authorize.Privileges(c, g), g.By))
		}
	}
	for _, g := range c.Rights().Defaults(func(g *rights.Grant) bool { return slices.Contains(roles, g.Role) }) {
		object := strings.ToLower(g.FutureKind()) + " of " + g.Creator() + " in " + cmp.Or(g.Schema, "any schema")
		out.Rows = append(out.Rows, textsOf(g.Role, "default", object, authorize.Privileges(c, g), g.By))
	}
	slices.SortFunc(out.Rows, func(a, b []datum.Value) int {
		return cmp.Or(strings.Compare(a[0].Str(), b[0].Str()), strings.Compare(a[1].Str(), b[1].Str()), strings.Compare(a[2].Str(), b[2].Str()))
	})
	return out, nil
}

// showPolicies answers SHOW POLICIES FROM t.
func (e *Engine) showPolicies(st call.Statement, name parse.TableName) (result.Table, error) {
	catalog := st.Catalog(e.Materializer)
	t, err := st.Known(catalog, name)
	if err != nil {
		return result.Table{}, err
	}
	out := result.Table{Columns: textColumns("name", "kind", "command", "roles", "using", "check")}
	for _, p := range catalog.Rights().Policies(t.ID) {
		kind := either(p.Restrictive, "restrictive", "permissive")
		command := either(p.For == identity.Select|identity.Write, "ALL", p.For.String())
		roles := cmp.Or(strings.Join(p.To, ", "), "public")
		out.Rows = append(out.Rows, append(textsOf(p.Name, kind, command, roles), nonEmpty(p.Using), nonEmpty(p.Check)))
	}
	return out, nil
}
