package catalog

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/materializer/rights"
)

// Rights returns the roles and privileges as of this catalog.
func (c *Catalog) Rights() *rights.Rights { return c.rights }

// WithRights returns a catalog that has the definitions of c and other rights. Its version is 0,
// because it is not a state that the log has produced.
func (c *Catalog) WithRights(r *rights.Rights) *Catalog {
	n := *c
	n.version, n.personal, n.rights = 0, 0, r
	return &n
}

// Object returns the object that grants on the table refer to.
func (t *Table) Object() rights.Object { return rights.Object{Schema: t.Namespace, Table: t.ID} }

// Object returns the object that grants on the view refer to.
func (v *StoredView) Object() rights.Object { return rights.Object{Schema: v.Namespace, View: v.Name} }

// FindRole returns a role that was created by a user. It returns an error if the role does not
// exist or is predefined, because predefined roles cannot be changed.
func (c *Catalog) FindRole(name string) (*rights.Role, error) {
	if rights.IsPredefined(name) || c.rights.IsStandard(name) {
		return nil, problem.New(problem.Forbidden, "role %q is predefined and cannot be changed", name)
	}
	if r := c.rights.Role(name); r != nil {
		return r, nil
	}
	return nil, c.CheckRole(name)
}

// CheckRole returns an error if there is no role of that name, created or predefined.
func (c *Catalog) CheckRole(name string) error {
	if c.rights.Exists(name) {
		return nil
	}
	var names []string
	for _, r := range c.rights.Roles() {
		names = append(names, r.Name)
	}
	return suggest.Hint(problem.New(problem.UnknownRole, "role %q does not exist", name), name, names)
}

// UsesStandardRole reports whether name is a predefined role of PostgreSQL to which a definition refers.
func (c *Catalog) UsesStandardRole(name string) bool {
	return c.rights.IsStandard(name) && (c.rights.Mentions(name) || len(c.Objects().Naming(name))+len(c.Objects().Named(SettingsObject, "", name)) > 0)
}

// NameOf describes the object of a grant: "table app.t", "view app.v" or "schema app".
func (c *Catalog) NameOf(o rights.Object) string {
	kind, name := c.Describe(o)
	return kind + " " + name
}

// Describe returns the kind and the name of the object of a grant, such as "table" and "app.t".
func (c *Catalog) Describe(o rights.Object) (kind, name string) {
	if t := c.TableByID(o.Table); t != nil && !o.IsUsage() {
		return "table", t.QualifiedName()
	}
	if q := c.Sequence(o.Schema, o.View); q != nil {
		return "sequence", q.QualifiedName()
	}
	if o.View != "" {
		return "view", o.Schema + "." + o.View
	}
	return "schema", o.Schema
}

// OwnerOf returns the name of the role that owns an object.
func (c *Catalog) OwnerOf(o rights.Object) string {
	if q := c.Sequence(o.Schema, o.View); q != nil && q.Table != 0 {
		o = rights.Object{Schema: o.Schema, Table: q.Table}
	}
	for _, g := range c.rights.GrantsOn(o) {
		if g.Access&identity.Own != 0 {
			return g.Role
		}
	}
	return rights.Root
}

// HasRowSecurity reports whether row security is in effect for a table.
func (c *Catalog) HasRowSecurity(t *Table) bool {
	if now := c.TableByID(t.ID); now != nil {
		t = now
	}
	return t.RowSecurity == RowSecurityEnabled || t.RowSecurity == "" && len(c.rights.Policies(t.ID)) > 0
}
