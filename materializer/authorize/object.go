package authorize

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// RequireOwner returns nil if the caller may alter, drop and grant privileges on a table, view or
// schema. This applies to administrators, the object's owner, the owner of its schema, and the
// members of these roles.
func (k *Checker) RequireOwner(o rights.Object) error {
	if q := k.catalog.Sequence(o.Schema, o.View); q != nil && k.allowsSequence(identity.Own, q) {
		return nil
	}
	if administers(&k.caller, o.Schema) || o.Schema != catalog.SystemNamespace && k.catalog.Rights().OnObject(&k.caller, o)&identity.Own != 0 {
		return nil
	}
	if err := k.RequireUsage(o.Schema); err != nil {
		return err
	}
	return problem.New(problem.Forbidden, "must be owner of %s", k.catalog.NameOf(o)).
		WithHint("%s is not: its owner or an administrator does this, or gives it away by ALTER ... OWNER TO", k.caller.Describe())
}

// RequireOnView returns nil if the caller has one of the privileges in a on a view. As in
// PostgreSQL, a view has its own privileges, and its readers need none on the underlying objects.
// These are read with the privileges of ViewOwner.
func (k *Checker) RequireOnView(a identity.Access, v *catalog.StoredView) error {
	if administers(&k.caller, v.Namespace) {
		return nil
	}
	switch has := k.catalog.Rights().OnView(&k.caller, v.Namespace, v.Name); {
	case has&a != 0:
		return nil
	case has == 0:
		return k.deniedOrMissing(a, v.Namespace, v.Name)
	}
	return problem.New(problem.Forbidden, "permission denied for view %s", v.QualifiedName()).
		WithHint("%s needs %s: GRANT %s ON %s TO ...", k.caller.Describe(), a, a, grantTarget(v.QualifiedName()))
}

// ViewOwner returns the caller whose privileges determine which tables and views a view may read.
// As in PostgreSQL, USAGE on their schemas is needed only to define the view.
func ViewOwner(c *catalog.Catalog, v *catalog.StoredView) identity.Caller {
	r := c.Rights().Role(v.Owner)
	owner := identity.Caller{Name: v.Owner, Admin: r != nil && r.Superuser, Resolved: true}
	if identity.IsTemporary(v.Namespace) {
		owner.Login.Temporary = v.Namespace
	}
	return owner
}

// ViewReader returns the caller whose privileges apply within v when reader runs a query. v may be nil.
func ViewReader(c *catalog.Catalog, v *catalog.StoredView, reader identity.Caller) identity.Caller {
	if v == nil {
		return reader
	}
	if v.Invoker {
		reader.Resolved = true
		return reader
	}
	return ViewOwner(c, v)
}

// PolicySubject is like ViewOwner for row policies. A view shows the rows that pass the policies of
// both this caller and the reader.
func PolicySubject(c *catalog.Catalog, v *catalog.StoredView) identity.Caller {
	owner := ViewOwner(c, v)
	owner.AllRows = v.Invoker || c.Rights().BypassesPolicies(&owner)
	return owner
}

// ResolveEnum returns the enum that a name refers to for a caller whose default schema is home, or nil.
func (k *Checker) ResolveEnum(home string, name *datum.Enum) *datum.Enum {
	e := k.catalog.Enum(cmp.Or(name.Namespace, home), name.Name)
	if e == nil || !k.SeesEnum(e) {
		return nil
	}
	return e
}

// SeesEnum reports whether the caller may know that an enum exists.
func (k *Checker) SeesEnum(e *datum.Enum) bool {
	if k.SeesPartOf(e.Namespace) {
		return true
	}
	o := k.catalog.Types().EnumOwner(e)
	return o != nil && k.OwnsObject(o)
}

// RequireEnumOwner returns nil if the caller may alter an enum. If the enum has no owner, that needs
// CREATE on its schema.
func (k *Checker) RequireEnumOwner(e *datum.Enum) error {
	switch o := k.catalog.Types().EnumOwner(e); {
	case o == nil:
		return k.RequireOnSchema(identity.Create, e.Namespace)
	case k.OwnsObject(o):
		return nil
	}
	return problem.New(problem.Forbidden, "must be owner of type %s", e.Name)
}

// SequenceFor returns a sequence on which the caller has one of the privileges in a.
func (k *Checker) SequenceFor(a identity.Access, namespace, name string) (*catalog.Sequence, error) {
	q := k.catalog.Sequence(namespace, name)
	switch {
	case q != nil && k.allowsSequence(a, q):
		return q, nil
	case q == nil && k.SeesSchema(namespace):
		return nil, problem.New(problem.UnknownTable, "sequence %s.%s does not exist", namespace, name)
	}
	if err := k.RequireUsage(namespace); err != nil {
		return nil, err
	}
	return nil, problem.New(problem.Forbidden, "permission denied for sequence %s.%s", namespace, name).
		WithHint("it does not exist, or %s needs one of these privileges on it: %s", k.caller.Describe(), sequencePrivileges(a)).Because(ErrDenied)
}

// allowsSequence reports whether a caller has one of the privileges in a. UPDATE on a whole schema
// does not count, because every writer of rows could then make a sequence repeat.
func (k *Checker) allowsSequence(a identity.Access, q *catalog.Sequence) bool {
	has := k.catalog.Rights().OnObject(&k.caller, q.Object())
	if q.Table != 0 {
		onTable := k.on(q.Namespace, q.Table)
		has |= onTable & identity.Insert
		if onTable&identity.Own != 0 {
			has |= onTable
		}
	}
	if has&a != identity.Update || has&identity.Own != 0 {
		return has&a != 0
	}
	return k.catalog.Rights().HasStandard(&k.caller, rights.WriteAllData) || slices.ContainsFunc(k.catalog.Rights().GrantsOn(q.Object()), func(g *rights.Grant) bool {
		return g.Access&(identity.Update|identity.Own) != 0 && k.catalog.Rights().IsMember(&k.caller, g.Role)
	})
}

// Privileges names the privileges of a grant as GRANT does.
func Privileges(c *catalog.Catalog, g *rights.Grant) string {
	if g.Withholds() {
		return "NO EXECUTE"
	}
	if g.Table == rights.FutureRoutines {
		return "EXECUTE"
	}
	if g.Table == rights.FutureSequences || g.Table == 0 && c.Sequence(g.Schema, g.View) != nil {
		return sequencePrivileges(g.Access)
	}
	return g.Access.String()
}

// sequencePrivileges names privileges on a sequence, whose USAGE is stored as Insert.
func sequencePrivileges(a identity.Access) string {
	return strings.Replace(a.String(), "INSERT", "USAGE", 1)
}
