package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// ErrDenied is the cause of errors that an additional grant would resolve. A lagging node may not
// have applied that grant yet; see Materializer.CatchUp.
var ErrDenied = errors.New("materializer: permission denied")

// Require returns nil if the caller has one of the privileges in a on a table, and otherwise a
// *problem.Error for the client. Column privileges do not count; see RequireSome. Row visibility is
// checked separately; see ShowsAllRows.
func (c *Catalog) Require(caller identity.Caller, a identity.Access, t *Table) error {
	if t.ID < FirstUserTable {
		return requireSystem(caller, a, t)
	}
	if administers(&caller, t.Namespace) {
		return nil
	}
	switch has := c.rights.On(&caller, t.Namespace, t.ID); {
	case has&a != 0 && has&a&^readPrivileges == 0 && c.deniesDeadLetters(caller, t):
		return problem.New(problem.Forbidden, "permission denied for table %s", t.QualifiedName()).
			WithHint("dead letters are read by those who see all rows and columns of their table").Because(ErrDenied)
	case has&a != 0 && has&a&^readPrivileges == 0 && c.isSuspended(t):
		return errSuspended(t)
	case has&a != 0:
		return nil
	case has == 0 && !c.Sees(caller, t):
		return deniedOrMissing(caller, a, t.Namespace, t.Name)
	}
	return problem.New(problem.Forbidden, "permission denied for table %s", t.QualifiedName()).
		WithHint("%s", privilegeHint(caller, a, t.QualifiedName())).Because(ErrDenied)
}

// administers reports whether a caller needs no privileges in a namespace.
func administers(caller *identity.Caller, namespace string) bool {
	return caller.Admin && !caller.Login.ExcludedFrom(namespace)
}

// readPrivileges are the privileges that expose the rows of a table.
const readPrivileges = identity.Select | identity.Subscribe | identity.Consume

// deniesDeadLetters reports whether t is the dead-letter topic of a table that hides rows or
// columns from the caller.
func (c *Catalog) deniesDeadLetters(caller identity.Caller, t *Table) bool {
	source := c.sourceOfDeadLetters(t)
	return source != nil &&
		(!c.ShowsAllRows(caller, source) || c.StreamedColumns(caller, source) != nil || c.readsBySchemaOnly(caller, t, source))
}

// RequireEach is like Require, but requires all privileges in a.
func (c *Catalog) RequireEach(caller identity.Caller, a identity.Access, t *Table) error {
	if t.ID >= FirstUserTable && a != 0 && (administers(&caller, t.Namespace) || c.rights.On(&caller, t.Namespace, t.ID)&a == a && !c.deniesDeadLetters(caller, t) && !c.isSuspended(t)) {
		return nil
	}
	if a == 0 || t.ID >= FirstUserTable && !c.Sees(caller, t) {
		return c.Require(caller, a, t) // its error names all of them, like that of Missing
	}
	for rest := a; rest != 0; rest &= rest - 1 {
		if err := c.Require(caller, rest&-rest, t); err != nil {
			return err
		}
	}
	return nil
}

// TableFor returns a table by name if the caller has all privileges in a on it. If the caller has
// no privilege on the table at all, the error does not reveal whether it exists.
func (c *Catalog) TableFor(caller identity.Caller, a identity.Access, namespace, name string) (*Table, error) {
	t, err := c.Table(namespace, name)
	if err != nil {
		return nil, c.Missing(caller, a, namespace, name, err)
	}
	return t, c.RequireEach(caller, a, t)
}

// Missing returns the error for a caller who needs the privileges in a on a table whose lookup
// failed with err. It is the same error as for an existing table that is hidden from the caller, in
// which case err is nil.
func (c *Catalog) Missing(caller identity.Caller, a identity.Access, namespace, name string, err error) error {
	if err != nil && (problem.As(err) == nil || c.SeesSchema(caller, namespace)) {
		return err
	}
	return deniedOrMissing(caller, a, namespace, name)
}

// deniedOrMissing returns an error that does not reveal whether the table exists.
func deniedOrMissing(caller identity.Caller, a identity.Access, namespace, name string) error {
	return problem.New(problem.Forbidden, "permission denied for table %s.%s", namespace, name).
		WithHint("it does not exist, or %s", privilegeHint(caller, a, namespace+"."+name)).Because(ErrDenied)
}

// privilegeHint explains which privileges a caller needs on an object, and how to obtain them.
func privilegeHint(caller identity.Caller, a identity.Access, on string) string {
	if a == identity.Own {
		return caller.Describe() + " is not its owner"
	}
	schema, _, _ := strings.Cut(on, ".")
	if s := caller.Login.Scope; s != nil && (s.Access != 0 && s.Access&a == 0 || strings.Contains(on, ".") && !s.Covers(schema)) {
		return fmt.Sprintf("the token of %s is limited and does not allow %s on %s", caller.Describe(), a, on)
	}
	return fmt.Sprintf("%s needs %s: GRANT %s ON %s TO ...", caller.Describe(), a, a, on)
}

// Sees reports whether a table is visible to a caller, which requires any privilege on the table or
// on one of its columns.
func (c *Catalog) Sees(caller identity.Caller, t *Table) bool {
	if t.ID < FirstUserTable {
		return Watches(caller)
	}
	return c.rights.On(&caller, t.Namespace, t.ID) != 0 || c.ColumnRights(caller, t) != nil
}

// SeesName reports whether the table or view with the given name is visible to a caller.
func (c *Catalog) SeesName(caller identity.Caller, namespace, name string) bool {
	if t := c.tables.named(namespace, name); t != nil {
		return t.isVisible() && c.Sees(caller, t)
	}
	if q := c.Sequence(namespace, name); q != nil {
		return c.allowsSequence(&caller, identity.OnTables, q)
	}
	return administers(&caller, namespace) || c.StoredView(namespace, name) != nil && c.rights.OnView(&caller, namespace, name) != 0
}

// SeesPartOf reports whether a caller may know that a schema exists, which requires any privilege
// on the schema or on an object in it.
func (c *Catalog) SeesPartOf(caller identity.Caller, namespace string) bool {
	if c.SeesSchema(caller, namespace) {
		return true
	}
	for t := range c.tables.in(namespace) {
		if t.isVisible() && c.Sees(caller, t) {
			return true
		}
	}
	return slices.ContainsFunc(c.StoredViews(), func(v *StoredView) bool {
		return v.Namespace == namespace && c.rights.OnView(&caller, namespace, v.Name) != 0
	})
}

// SeesSchema reports whether all objects in a schema are visible to a caller, which requires any
// privilege on the whole schema. The objects in the server's own schemas are visible to everyone.
func (c *Catalog) SeesSchema(caller identity.Caller, namespace string) bool {
	return namespace == SystemNamespace || namespace == "information_schema" || c.rights.On(&caller, namespace, 0) != 0
}

// Watches reports whether a caller may read the system tables.
func Watches(caller identity.Caller) bool {
	return caller.Admin || caller.May(identity.Monitor) && caller.Login.Scope.Covers(SystemNamespace)
}

// requireSystem checks access to a system table. Monitoring roles may read it. Only administrators
// may write to it, and only as far as the server permits.
func requireSystem(caller identity.Caller, a identity.Access, t *Table) error {
	reads := a&^readPrivileges == 0
	if caller.Admin || reads && Watches(caller) {
		return nil
	}
	return DeniedSystem(t.QualifiedName())
}

// DeniedSystem returns the error for a caller who may not read a system table.
func DeniedSystem(name string) error {
	return problem.New(problem.Forbidden, "permission denied for table %s", name).
		WithHint("administrators may read it, and members of the role monitor")
}

// RequireOnSchema returns nil if the caller has one of the privileges in a on a whole schema, and
// otherwise a *problem.Error for the client.
func (c *Catalog) RequireOnSchema(caller identity.Caller, a identity.Access, namespace string) error {
	if administers(&caller, namespace) || namespace != SystemNamespace && c.rights.On(&caller, namespace, 0)&a != 0 {
		return nil
	}
	return problem.New(problem.Forbidden, "permission denied for schema %s", namespace).
		WithHint("%s", privilegeHint(caller, a, "SCHEMA "+namespace)).Because(ErrDenied)
}

// HasRowSecurity reports whether row security is in effect for a table.
func (c *Catalog) HasRowSecurity(t *Table) bool {
	if now := c.TableByID(t.ID); now != nil {
		t = now
	}
	return t.RowSecurity == RowSecurityEnabled || t.RowSecurity == "" && len(c.rights.Policies(t.ID)) > 0
}

// HasPoliciesFor reports whether row policies of a table apply to a caller.
func (c *Catalog) HasPoliciesFor(caller identity.Caller, t *Table) bool {
	return c.HasRowSecurity(t) && c.rights.IsSubject(&caller, t.Namespace, t.ID)
}

// PoliciesFor returns the row policies of a table that apply to a caller for one of Select, Insert,
// Update and Delete. limited is the result of HasPoliciesFor.
func (c *Catalog) PoliciesFor(caller identity.Caller, t *Table, a identity.Access) (mine []*rights.Policy, limited bool) {
	if !c.HasPoliciesFor(caller, t) {
		return nil, false
	}
	mine, _ = c.rights.PoliciesFor(&caller, t.Namespace, t.ID, a)
	return mine, true
}

// ShowsAllRows reports whether a caller sees all rows of a table, that is, none are hidden by
// policies or because they belong to other users of a user table. If not, the caller may not see
// data that covers the whole table, such as its statistics and its topic.
func (c *Catalog) ShowsAllRows(caller identity.Caller, t *Table) bool {
	return (t.Kind != User || caller.AllRows) && !c.HasPoliciesFor(caller, t) && (caller.AllRows || !c.deniesDeadLetters(caller, t))
}
