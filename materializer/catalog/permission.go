package catalog

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/rights"
)

// ErrDenied is the cause of the refusals that another grant would undo. A node that is behind may
// not know of it yet: see CatchUp.
var ErrDenied = errors.New("materializer: permission denied")

// Require returns nil if the caller has one of the rights in a on a table, else the *problem.Error
// that the client is told. Privileges on single columns do not count: see RequireSome. Which of the
// table's rows the caller may see is another question: see ShowsAllRows.
func (c *Catalog) Require(caller identity.Caller, a identity.Access, t *Table) error {
	if t.ID < FirstUserTable {
		return requireSystem(caller, a, t)
	}
	if caller.Admin {
		return nil
	}
	switch has := c.rights.On(&caller, t.Namespace, t.ID); {
	case has&a != 0 && has&a&^readPrivileges == 0 && c.deniesDeadLetters(caller, t):
		return problem.New(problem.Forbidden, "permission denied for table %s", t.QualifiedName()).
			WithHint("dead letters are read by those who see all rows and columns of their table").Because(ErrDenied)
	case has&a != 0:
		return nil
	case has == 0 && !c.Sees(caller, t):
		return deniedOrMissing(caller, a, t.Namespace, t.Name)
	}
	return problem.New(problem.Forbidden, "permission denied for table %s", t.QualifiedName()).
		WithHint("%s", privilegeHint(caller, a, t.QualifiedName())).Because(ErrDenied)
}

// readPrivileges is the rights that show the rows of a table.
const readPrivileges = identity.Select | identity.Subscribe | identity.Consume

// deniesDeadLetters reports whether t has the bad records of a table that hides rows or columns
// from the caller.
func (c *Catalog) deniesDeadLetters(caller identity.Caller, t *Table) bool {
	source := c.sourceOfDeadLetters(t)
	return source != nil &&
		(!c.ShowsAllRows(caller, source) || c.StreamedColumns(caller, source) != nil || c.readsBySchemaOnly(caller, t, source))
}

// RequireEach is Require for a caller who needs all of the rights in a.
func (c *Catalog) RequireEach(caller identity.Caller, a identity.Access, t *Table) error {
	if t.ID >= FirstUserTable && a != 0 && (caller.Admin || c.rights.On(&caller, t.Namespace, t.ID)&a == a && !c.deniesDeadLetters(caller, t)) {
		return nil
	}
	if a == 0 || t.ID >= FirstUserTable && !c.Sees(caller, t) {
		return c.Require(caller, a, t) // which names all of them, as Missing does
	}
	for rest := a; rest != 0; rest &= rest - 1 {
		if err := c.Require(caller, rest&-rest, t); err != nil {
			return err
		}
	}
	return nil
}

// TableFor returns a table by name if the caller has each of the rights in a on it. The error does
// not tell whether there is a table on which the caller has no right at all.
func (c *Catalog) TableFor(caller identity.Caller, a identity.Access, namespace, name string) (*Table, error) {
	t, err := c.Table(namespace, name)
	if err != nil {
		return nil, c.Missing(caller, a, namespace, name, err)
	}
	return t, c.RequireEach(caller, a, t)
}

// Missing returns what a caller is told who needs the rights in a on a table that was not found,
// for the reason err: the same as of a table that is there and that the caller may not know of, for
// which err is nil.
func (c *Catalog) Missing(caller identity.Caller, a identity.Access, namespace, name string, err error) error {
	if err != nil && (problem.As(err) == nil || c.SeesSchema(caller, namespace)) {
		return err
	}
	return deniedOrMissing(caller, a, namespace, name)
}

// deniedOrMissing says the same whether the table exists or not.
func deniedOrMissing(caller identity.Caller, a identity.Access, namespace, name string) error {
	return problem.New(problem.Forbidden, "permission denied for table %s.%s", namespace, name).
		WithHint("it does not exist, or %s", privilegeHint(caller, a, namespace+"."+name)).Because(ErrDenied)
}

// privilegeHint says which rights a caller needs on something, and how it gets them.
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

// Sees reports whether a caller may know of a table: because of any right on it, or on one of
// its columns.
func (c *Catalog) Sees(caller identity.Caller, t *Table) bool {
	if t.ID < FirstUserTable {
		return Watches(caller)
	}
	return caller.Admin || c.rights.On(&caller, t.Namespace, t.ID) != 0 || c.ColumnRights(caller, t) != nil
}

// SeesName reports whether a caller may know of the table or view of a name.
func (c *Catalog) SeesName(caller identity.Caller, namespace, name string) bool {
	if t := c.tables.named(namespace, name); t != nil {
		return t.isVisible() && c.Sees(caller, t)
	}
	return caller.Admin || c.StoredView(namespace, name) != nil && c.rights.OnView(&caller, namespace, name) != 0
}

// SeesPartOf reports whether a caller may know that a schema exists: because of any right on it or
// on something in it.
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

// SeesSchema reports whether a caller may know of everything in a schema: because of any right on
// all of it. What the server's own schemas have is no secret.
func (c *Catalog) SeesSchema(caller identity.Caller, namespace string) bool {
	return caller.Admin || namespace == SystemNamespace || namespace == "information_schema" || c.rights.On(&caller, namespace, 0) != 0
}

// Watches reports whether a caller reads the tables of the server.
func Watches(caller identity.Caller) bool {
	return caller.Admin || caller.May(identity.Monitor) && caller.Login.Scope.Covers(SystemNamespace)
}

// requireSystem decides for the tables of the server. Those who watch over it read them, and nobody
// but administrators writes what the server lets them write.
func requireSystem(caller identity.Caller, a identity.Access, t *Table) error {
	reads := a&^readPrivileges == 0
	if caller.Admin || reads && Watches(caller) {
		return nil
	}
	return DeniedSystem(t.QualifiedName())
}

// DeniedSystem returns the refusal to read a table of the server.
func DeniedSystem(name string) error {
	return problem.New(problem.Forbidden, "permission denied for table %s", name).
		WithHint("administrators may read it, and members of the role monitor")
}

// RequireOnSchema returns nil if the caller has one of the rights in a on a whole schema, else the
// *problem.Error that the client is told.
func (c *Catalog) RequireOnSchema(caller identity.Caller, a identity.Access, namespace string) error {
	if caller.Admin || namespace != SystemNamespace && c.rights.On(&caller, namespace, 0)&a != 0 {
		return nil
	}
	return problem.New(problem.Forbidden, "permission denied for schema %s", namespace).
		WithHint("%s", privilegeHint(caller, a, "SCHEMA "+namespace)).Because(ErrDenied)
}

// HasRowSecurity reports whether the row policies of a table apply to anybody.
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

// PoliciesFor returns the row policies of a table that are about a caller and one of Select, Insert,
// Update and Delete. limited is what HasPoliciesFor reports.
func (c *Catalog) PoliciesFor(caller identity.Caller, t *Table, a identity.Access) (mine []*rights.Policy, limited bool) {
	if !c.HasPoliciesFor(caller, t) {
		return nil, false
	}
	mine, _ = c.rights.PoliciesFor(&caller, t.Namespace, t.ID, a)
	return mine, true
}

// ShowsAllRows reports whether a caller sees all rows of a table: none are hidden by policies, or as
// those of other users in a user table. Otherwise what tells of the table as a whole, such as its
// statistics and its topic, is not for the caller.
func (c *Catalog) ShowsAllRows(caller identity.Caller, t *Table) bool {
	return (t.Kind != User || caller.AllRows) && !c.HasPoliciesFor(caller, t) && (caller.AllRows || !c.deniesDeadLetters(caller, t))
}
