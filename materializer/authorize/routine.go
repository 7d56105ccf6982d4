package authorize

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// reaches reports whether the caller, its session and its token may use a namespace at all.
func (k *Checker) reaches(namespace string) bool {
	return !k.caller.Login.ExcludedFrom(namespace) && k.caller.Login.Scope.Covers(namespace) &&
		!k.catalog.Rights().LacksUsage(&k.caller, namespace)
}

// OwnsObject reports whether the caller may alter and drop an object. Owning its schema is not enough,
// because the object may run with the privileges of its owner.
func (k *Checker) OwnsObject(o *catalog.Object) bool {
	if o.IsAttached() {
		return k.RequireOwner(o.Parent()) == nil
	}
	if s := k.caller.Login.Scope; s != nil && s.Access != 0 && s.Access&identity.Own == 0 {
		return false
	}
	return k.reaches(o.Namespace) && (k.caller.Admin || k.catalog.Rights().IsMember(&k.caller, o.Owner))
}

// RequireObjectOwner returns an error unless OwnsObject is true.
func (k *Checker) RequireObjectOwner(o *catalog.Object) error {
	switch {
	case o.IsAttached():
		return k.RequireOwner(o.Parent())
	case k.OwnsObject(o):
		return nil
	}
	return problem.New(problem.Forbidden, "must be owner of %s %s", o.Kind, o.Name)
}

// SeesObject reports whether the caller may know that an object exists.
func (k *Checker) SeesObject(o *catalog.Object) bool {
	switch {
	case o.Table != 0:
		t := k.catalog.TableByID(o.Table)
		return t != nil && k.Sees(t)
	case o.View != "":
		return k.SeesName(o.Namespace, o.View)
	}
	return o.Kind == catalog.ExtensionObject || k.OwnsObject(o) || k.MayExecute(o) ||
		o.Namespace != "" && (k.isUserOf(o.Namespace) || o.Kind != catalog.RoutineObject && k.SeesPartOf(o.Namespace))
}

// ListsObject reports whether the caller may read the definition of an object. Unlike SeesObject, it is
// false for a routine of a hidden schema that everybody may call.
func (k *Checker) ListsObject(o *catalog.Object) bool {
	return k.SeesObject(o) && (o.Kind != catalog.RoutineObject || k.isUserOf(o.Namespace) || k.SeesPartOf(o.Namespace))
}

// MayExecute reports whether the caller may call a routine. PUBLIC has that privilege by default, so
// for a routine that acts as its owner, PUBLIC stands only for the users who know its schema.
func (k *Checker) MayExecute(o *catalog.Object) bool {
	return k.reaches(o.Namespace) && (k.caller.Admin || k.isNamedBy(o) ||
		slices.Contains(o.Grantees, rights.Everybody) && (!o.ActsAsOwner || k.isUserOf(o.Namespace)))
}

// isNamedBy reports whether a role of the caller other than PUBLIC owns or may execute an object.
func (k *Checker) isNamedBy(o *catalog.Object) bool {
	return slices.ContainsFunc(o.Roles(), func(role string) bool {
		return role != rights.Everybody && k.catalog.Rights().IsMember(&k.caller, role)
	})
}

// isUserOf reports whether the caller has signed in and knows a namespace.
func (k *Checker) isUserOf(namespace string) bool {
	usage := k.catalog.Rights().GrantsUsage(&k.caller, namespace)
	signedIn := k.catalog.Rights().IsMember(&k.caller, rights.Authenticated) || k.caller.Login.Assumed() && k.caller.Name != rights.Anonymous
	return signedIn && k.reaches(namespace) && (usage || namespace == catalog.DefaultNamespace || k.SeesPartOf(namespace))
}

// hasRoutineIn reports whether isNamedBy is true for a routine of a namespace.
func (k *Checker) hasRoutineIn(namespace string) bool {
	return k.catalog.Objects().Any() && k.reaches(namespace) &&
		slices.ContainsFunc(k.catalog.Objects().OfKind(catalog.RoutineObject), func(o *catalog.Object) bool { return o.Namespace == namespace && k.isNamedBy(o) })
}

// RequireExecute returns an error unless MayExecute is true.
func (k *Checker) RequireExecute(o *catalog.Object) error {
	if k.MayExecute(o) {
		return nil
	}
	return problem.New(problem.Forbidden, "permission denied for function %s", o.Name).
		WithHint("%s needs EXECUTE: GRANT EXECUTE ON ROUTINE %s TO ...", k.caller.Describe(), grantTarget(o.QualifiedName())).Because(ErrDenied)
}
