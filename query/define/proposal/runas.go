package proposal

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/catalogstore"
	"kalamlog.dev/kalam/materializer/mutation"
)

// MayRunAs decides whether the caller may define code that can run as a role. Members do not inherit
// the attributes of a privileged role, so the caller must have them, or be able to get them by SET ROLE.
func (s *Definition) MayRunAs(c *catalog.Catalog, name string) error {
	role := c.Rights().Role(name)
	gains := role != nil && !s.Caller.Admin &&
		(role.Superuser || role.AllRows && !s.Caller.AllRows || role.CreateRole && !c.Rights().CreatesRoles(&s.Caller))
	if !gains || name == s.Caller.Name && !s.Caller.Login.Foreign {
		return nil
	}
	if _, err := c.Rights().Assume(&s.Caller, "", name); err == nil && !s.HasFixedRole() && !s.IsEndUser(&s.Caller) {
		return nil
	}
	return problem.New(problem.Forbidden, "%s cannot define code that may run as %q, or objects that such code may use", s.Caller.Describe(), name).
		WithHint("the role has SUPERUSER, BYPASSRLS or CREATEROLE, so this needs the right to choose it with SET ROLE")
}

// guarded returns a change that applies MayRunAs to each of the caller's roles as which code runs. A
// member owns the role's objects, and could alter, replace or give away one that the code uses. Code
// resolves names when it runs, so this concerns all permanent definitions.
func (s *Definition) guarded(f Change) Change {
	defines := func(m mutation.Mutation) bool {
		t := m.Partition.Table
		return t == catalog.SystemGrants || catalog.IsCatalogTable(t) && !catalog.IsRightsTable(t)
	}
	return func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		all, err := f(c)
		if err != nil || s.Caller.Admin || !c.Objects().Any() || !slices.ContainsFunc(all, defines) {
			return all, err
		}
		for _, role := range c.Rights().RolesOf(&s.Caller) {
			if err := s.MayRunAs(c, role); err != nil && runsCode(c, role) && !catalogstore.ChangesOnlyTemporary(c, all) {
				return nil, err
			}
		}
		return all, nil
	}
}

// runsCode reports whether a routine, a schedule or the trigger of a cascade can run as a role.
func runsCode(c *catalog.Catalog, role string) bool {
	return slices.ContainsFunc(c.Objects().Naming(role), func(o *catalog.Object) bool {
		return o.Owner == role && (o.ActsAsOwner || o.Kind == catalog.ScheduleObject)
	}) || slices.ContainsFunc(c.Objects().OfKind(catalog.TriggerObject), func(o *catalog.Object) bool { return c.OwnerOf(o.Parent()) == role })
}
