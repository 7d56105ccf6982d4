package schemaregistry

import (
	"maps"
	"slices"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// readers are the rights with which schemas are read: any on a table.
const readers = identity.OnTables

// access decides what a caller may do with subjects and versions. The table or topic that has a
// subject's name decides for the whole subject. If there is none, each version keeps the rights of
// the table that it was stored for.
type access struct {
	caller  identity.Caller
	catalog *catalog.Catalog
}

func (r *Registry) access(c echo.Context) access {
	caller, _ := identity.FromContext(c.Request().Context())
	return access{caller, r.o.Materializer.Catalog()}
}

// sees reports whether the caller may know of a subject.
func (a access) sees(s subject) bool {
	if s.topic == nil {
		return a.caller.May(readers)
	}
	return authorize.For(a.catalog, a.caller).Sees(s.topic)
}

// hides reports whether a version of s belongs to a former table that the caller cannot see.
func (a access) hides(s subject, v *version) bool {
	if s.topic != nil || v.owner == 0 || a.caller.Admin {
		return false
	}
	t := a.catalog.TableByID(v.owner)
	return t == nil || !authorize.For(a.catalog, a.caller).Sees(t)
}

// seesVersion reports whether the caller may know of a version.
func (a access) seesVersion(v *version) bool {
	s := subjectOf(a.catalog, v.subject)
	return a.sees(s) && !a.hides(s, v)
}

// seesReferrer reports whether the caller may know of a version that refers to v, directly or not.
func (a access) seesReferrer(p *registryView, v *version) bool {
	queue := []*version{v}
	for i := 0; i < len(queue); i++ {
		for _, id := range p.referencesTo(queue[i], true, nil) {
			for _, user := range p.versionsOf(id, true) {
				if a.seesVersion(user) {
					return true
				}
				if !slices.Contains(queue, user) {
					queue = append(queue, user)
				}
			}
		}
	}
	return false
}

// restricted returns the view without the versions of s that are hidden from the caller.
func (a access) restricted(p *registryView, s subject) *registryView {
	hidden := func(v *version) bool { return a.hides(s, v) }
	if !slices.ContainsFunc(p.subjects[s.name], hidden) {
		return p
	}
	n := *p
	n.subjects = maps.Clone(n.subjects)
	n.subjects[s.name] = slices.DeleteFunc(slices.Clone(n.subjects[s.name]), hidden)
	return &n
}

// mayDelete checks that the caller owns the former table of a version that is not hidden.
func (a access) mayDelete(s subject, v *version) error {
	if t := a.catalog.TableByID(v.owner); s.topic == nil && v.owner != 0 && t != nil {
		return authorize.For(a.catalog, a.caller).Require(identity.Own, t)
	}
	return nil
}

// allowed returns the subject in the path if the caller has one of the rights on it. A caller who may
// not know of its table is told that it does not exist.
func (r *Registry) allowed(c echo.Context, rights identity.Access) (subject, error) {
	s, a := r.named(c), r.access(c)
	if s.name == "" { // the key of the server's own settings
		rights = identity.Admin
	}
	if s.topic == nil {
		return s, identity.Require(c.Request().Context(), rights)
	}
	if !a.sees(s) {
		return s, noSubject(s.name)
	}
	return s, authorize.For(a.catalog, a.caller).Require(rights, s.topic)
}

// resolveReferences binds each reference to the version that a read of its subject and version
// returns. A table's subject gets its full name, which stays valid after a rename.
func (r *Registry) resolveReferences(c echo.Context, references []Reference) error {
	p, err := r.view()
	missing := func(ref Reference) bool { return p.version(ref.Subject, ref.Version) == nil }
	if err == nil && slices.ContainsFunc(references, missing) {
		_, err = r.catchUp(c.Request().Context())
	}
	for i := 0; err == nil && i < len(references); i++ {
		references[i], err = r.resolve(c, references[i])
	}
	return err
}

// resolve binds one reference. It refuses a version that the caller may not read.
func (r *Registry) resolve(c echo.Context, ref Reference) (Reference, error) {
	a := r.access(c)
	s := subjectOf(a.catalog, ref.Subject)
	if a.sees(s) {
		if err := r.makeVersions(c.Request().Context(), s); err != nil {
			return ref, err
		}
	}
	p, err := r.view()
	if err != nil {
		return ref, err
	}
	visible := a.restricted(p, s)
	v := p.version(s.name, ref.Version)
	if ref.Version == latest {
		v, _ = visible.wanted(s, latest, false) // nil if there is none
	}
	guarded := s.topic != nil && !a.sees(s) || visible != p
	if guarded && (v == nil || !a.seesVersion(v) && !a.seesReferrer(p, v)) {
		return ref, noReference(ref)
	}
	ref.Subject = s.name
	if v != nil {
		ref.Version = v.number
	}
	return ref, nil
}
