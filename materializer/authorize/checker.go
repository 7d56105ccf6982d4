// Package authorize decides what a caller may see and do, from the definitions in a catalog and the
// grants and policies in its rights. Errors are of type *problem.Error, and do not reveal objects that
// are hidden from the caller.
package authorize

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Checker decides what one caller may do according to one catalog. It is immutable.
type Checker struct {
	catalog *catalog.Catalog
	caller  identity.Caller
}

// For returns the Checker of a caller. It does not allocate unless the result is retained.
func For(c *catalog.Catalog, caller identity.Caller) *Checker { return &Checker{c, caller} }

// unscoped returns a Checker that ignores the limits of the caller's token.
func (k *Checker) unscoped() *Checker {
	wider := *k
	wider.caller.Login.Scope = nil
	return &wider
}

// on returns the caller's privileges on a table, or on the whole schema if id is 0.
func (k *Checker) on(namespace string, id log.TableID) identity.Access {
	return k.catalog.Rights().On(&k.caller, namespace, id)
}

// ErrDenied is the cause of errors that an additional grant would resolve. A lagging node may not
// have applied that grant yet; see Materializer.CatchUp.
var ErrDenied = errors.New("materializer: permission denied")

// Require returns nil if the caller has one of the privileges in a on a table, and otherwise a
// *problem.Error for the client. Column privileges do not count; see RequireSome. Row visibility is
// checked separately; see ShowsAllRows.
func (k *Checker) Require(a identity.Access, t *catalog.Table) error {
	if t.ID < catalog.FirstUserTable {
		return requireSystem(k.caller, a, t)
	}
	if administers(&k.caller, t.Namespace) {
		return nil
	}
	switch has := k.on(t.Namespace, t.ID); {
	case has&a != 0 && has&a&^readPrivileges == 0 && k.deniesDeadLetters(t):
		return problem.New(problem.Forbidden, "permission denied for table %s", t.QualifiedName()).
			WithHint("dead letters are read by those who see all rows and columns of their table").Because(ErrDenied)
	case has&a != 0 && has&a&^readPrivileges == 0 && isSuspended(k.catalog, t):
		return errSuspended(t)
	case has&a != 0:
		return nil
	case has == 0 && !k.Sees(t):
		return k.deniedOrMissing(a, t.Namespace, t.Name)
	}
	return problem.New(problem.Forbidden, "permission denied for table %s", t.QualifiedName()).
		WithHint("%s", privilegeHint(k.caller, a, t.QualifiedName())).Because(ErrDenied)
}

// administers reports whether a caller needs no privileges in a namespace.
func administers(caller *identity.Caller, namespace string) bool {
	return caller.Admin && !caller.Login.ExcludedFrom(namespace)
}

// readPrivileges are the privileges that expose the rows of a table.
const readPrivileges = identity.Select | identity.Subscribe | identity.Consume

// RequireEach is like Require, but requires all privileges in a.
func (k *Checker) RequireEach(a identity.Access, t *catalog.Table) error {
	if t.ID >= catalog.FirstUserTable && a != 0 && (administers(&k.caller, t.Namespace) || k.on(t.Namespace, t.ID)&a == a && !k.deniesDeadLetters(t) && !isSuspended(k.catalog, t)) {
		return nil
	}
	if a == 0 || t.ID >= catalog.FirstUserTable && !k.Sees(t) {
		return k.Require(a, t) // its error names all of them, like that of Missing
	}
	for rest := a; rest != 0; rest &= rest - 1 {
		if err := k.Require(rest&-rest, t); err != nil {
			return err
		}
	}
	return nil
}

// TableFor returns a table by name if the caller has all privileges in a on it. If the caller has
// no privilege on the table at all, the error does not reveal whether it exists.
func (k *Checker) TableFor(a identity.Access, namespace, name string) (*catalog.Table, error) {
	t, err := k.catalog.Table(namespace, name)
	if err != nil {
		return nil, k.Missing(a, namespace, name, err)
	}
	return t, k.RequireEach(a, t)
}

// Missing returns the error for a caller who needs the privileges in a on a table whose lookup
// failed with err. It is the same error as for an existing table that is hidden from the caller, in
// which case err is nil.
func (k *Checker) Missing(a identity.Access, namespace, name string, err error) error {
	writesView := k.catalog.StoredView(namespace, name) != nil && k.catalog.Rights().OnView(&k.caller, namespace, name)&a&identity.Write != 0
	if err != nil && (problem.As(err) == nil || k.SeesSchema(namespace) || writesView) {
		return err
	}
	return k.deniedOrMissing(a, namespace, name)
}

// deniedOrMissing returns an error that does not reveal whether the table exists.
func (k *Checker) deniedOrMissing(a identity.Access, namespace, name string) error {
	if err := k.RequireUsage(namespace); err != nil {
		return err
	}
	return problem.New(problem.Forbidden, "permission denied for table %s.%s", namespace, name).
		WithHint("it does not exist, or %s", privilegeHint(k.caller, a, namespace+"."+name)).Because(ErrDenied)
}

// RequireUsage returns an error if a revocation of USAGE has closed a schema to the caller. The other
// methods include this check.
func (k *Checker) RequireUsage(namespace string) error {
	if !k.catalog.Rights().LacksUsage(&k.caller, namespace) {
		return nil
	}
	return problem.New(problem.Forbidden, "permission denied for schema %s", namespace).
		WithHint("%s", privilegeHint(k.caller, identity.Usage, "SCHEMA "+sqlquote.IfNeeded(namespace))).Because(ErrDenied)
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
	return fmt.Sprintf("%s needs %s: GRANT %s ON %s TO ...", caller.Describe(), a, a, grantTarget(on))
}

// grantTarget quotes the parts of a qualified name for a GRANT statement.
func grantTarget(on string) string {
	if schema, name, ok := strings.Cut(on, "."); ok {
		return sqlquote.IfNeeded(schema) + "." + sqlquote.IfNeeded(name)
	}
	return on
}

// Sees reports whether a table is visible to a caller, which requires any privilege on the table or
// on one of its columns.
func (k *Checker) Sees(t *catalog.Table) bool {
	if t.ID < catalog.FirstUserTable {
		return Watches(k.caller)
	}
	return k.on(t.Namespace, t.ID) != 0 || k.ColumnRights(t) != nil
}

// SeesName reports whether the table or view with the given name is visible to a caller.
func (k *Checker) SeesName(namespace, name string) bool {
	if t := k.catalog.TableNamed(namespace, name); t != nil {
		return t.IsVisible() && k.Sees(t)
	}
	if q := k.catalog.Sequence(namespace, name); q != nil {
		return k.allowsSequence(identity.OnTables, q)
	}
	return administers(&k.caller, namespace) || k.catalog.StoredView(namespace, name) != nil && k.catalog.Rights().OnView(&k.caller, namespace, name) != 0
}

// SeesPartOf reports whether a caller may know that a schema exists, which requires any privilege
// on the schema or on an object in it.
func (k *Checker) SeesPartOf(namespace string) bool {
	if k.SeesSchema(namespace) {
		return true
	}
	for t := range k.catalog.TablesIn(namespace) {
		if t.IsVisible() && k.Sees(t) {
			return true
		}
	}
	return k.hasRoutineIn(namespace) || slices.ContainsFunc(k.catalog.StoredViews(), func(v *catalog.StoredView) bool {
		return v.Namespace == namespace && k.catalog.Rights().OnView(&k.caller, namespace, v.Name) != 0
	})
}

// SeesSchema reports whether all objects in a schema are visible to a caller, which requires any
// privilege on the whole schema. The objects in the server's own schemas are visible to everyone.
func (k *Checker) SeesSchema(namespace string) bool {
	return namespace == catalog.SystemNamespace || namespace == "information_schema" || k.on(namespace, 0) != 0
}

// Watches reports whether a caller may read the system tables.
func Watches(caller identity.Caller) bool {
	return caller.Admin || caller.May(identity.Monitor) && caller.Login.Scope.Covers(catalog.SystemNamespace)
}

// requireSystem checks access to a system table. Monitoring roles may read it. Only administrators
// may write to it, and only as far as the server permits.
func requireSystem(caller identity.Caller, a identity.Access, t *catalog.Table) error {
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
func (k *Checker) RequireOnSchema(a identity.Access, namespace string) error {
	if administers(&k.caller, namespace) || namespace != catalog.SystemNamespace && k.on(namespace, 0)&a != 0 {
		return nil
	}
	if err := k.RequireUsage(namespace); err != nil {
		return err
	}
	return problem.New(problem.Forbidden, "permission denied for schema %s", namespace).
		WithHint("%s", privilegeHint(k.caller, a, "SCHEMA "+sqlquote.IfNeeded(namespace))).Because(ErrDenied)
}

// HasPoliciesFor reports whether row policies of a table apply to a caller.
func (k *Checker) HasPoliciesFor(t *catalog.Table) bool {
	return k.catalog.HasRowSecurity(t) && k.catalog.Rights().IsSubject(&k.caller, t.Namespace, t.ID, forcesRowSecurity(k.catalog, t))
}

// PoliciesFor returns the row policies of a table that apply to a caller for one of Select, Insert,
// Update and Delete. limited is the result of HasPoliciesFor.
func (k *Checker) PoliciesFor(t *catalog.Table, a identity.Access) (mine []*rights.Policy, limited bool) {
	if !k.HasPoliciesFor(t) {
		return nil, false
	}
	mine, _ = k.catalog.Rights().PoliciesFor(&k.caller, t.Namespace, t.ID, forcesRowSecurity(k.catalog, t), a)
	return mine, true
}

// ShowsAllRows reports whether a caller sees all rows of a table, that is, none are hidden by
// policies or because they belong to other users of a user table. If not, the caller may not see
// data that covers the whole table, such as its statistics and its topic.
func (k *Checker) ShowsAllRows(t *catalog.Table) bool {
	return (t.Kind != catalog.User || k.caller.SeesAllUsers()) && !k.HasPoliciesFor(t) && (k.caller.AllRows || !k.deniesDeadLetters(t))
}

// VisibleNames returns the names of derived tables, with one placeholder for all that are hidden.
func (k *Checker) VisibleNames(tables []*catalog.Table) (names []string) {
	for _, t := range tables {
		if k.Sees(t) {
			names = append(names, t.QualifiedName())
		}
	}
	if len(names) < len(tables) {
		names = append(names, catalog.HiddenDependent)
	}
	return names
}

// forcesRowSecurity reports whether the policies of a table also apply to its owners.
func forcesRowSecurity(c *catalog.Catalog, t *catalog.Table) bool {
	return cmp.Or(c.TableByID(t.ID), t).ForceRowSecurity
}
