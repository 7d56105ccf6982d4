package schemaregistry

import (
	"maps"
	"slices"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// readers are the rights with which schemas are read: any on a table.
const readers = identity.OnTables

// access decides what a caller may do with subjects and versions. A version belongs to the table
// that had the subject when it was registered, also after that table is renamed or dropped.
type access struct {
	caller  identity.Caller
	catalog *materializer.Catalog
	p       *picture
}

func (r *Registry) access(c echo.Context, p *picture) access {
	caller, _ := identity.FromContext(c.Request().Context())
	return access{caller, r.o.Materializer.Catalog(), p}
}

// assignOwners sets the owners of a subject's versions, which are in order. A table's own version
// precedes all that clients register for the table.
func assignOwners(versions []*version) {
	var owner log.TableID
	for _, v := range versions {
		if v.table != 0 {
			owner = v.table
		}
		v.owner = owner
	}
}

// lastOwner returns the table that had a subject last, or 0.
func (p *picture) lastOwner(subject string) log.TableID {
	if all := p.subjects[subject]; len(all) > 0 {
		return all[len(all)-1].owner
	}
	return 0
}

// guardOf returns the table whose rights apply to a subject, or 0. The table may have been dropped.
func (p *picture) guardOf(s subject) log.TableID {
	if s.topic != nil {
		return s.topic.ID
	}
	return p.lastOwner(s.name)
}

// guardOf returns the table whose rights apply to a version of s, or 0.
func (v *version) guardOf(s subject) log.TableID {
	// A Kafka client's topic has no versions of its own that would show when it got the subject.
	ofTopic := s.topic != nil && s.table == nil && v.table == 0 && v.created >= s.topic.Created
	if ofTopic || s.topic != nil && v.owner == 0 {
		return s.topic.ID
	}
	return v.owner
}

func (a access) seesTable(id log.TableID) bool {
	if id == 0 {
		return a.caller.May(readers)
	}
	t := a.catalog.TableByID(id)
	return a.caller.Admin || t != nil && a.catalog.Sees(a.caller, t)
}

// sees reports whether the caller may know of a subject.
func (a access) sees(s subject) bool { return a.seesTable(a.p.guardOf(s)) }

// seesVersion reports whether the caller may know of a version.
func (a access) seesVersion(v *version) bool {
	return a.seesTable(v.guardOf(subjectOf(a.catalog, v.subject)))
}

// require returns nil if the caller has one of the rights on a table that guards s. A caller who may
// not know of the table is told that the subject does not exist.
func (a access) require(rights identity.Access, table log.TableID, s subject) error {
	switch {
	case a.caller.Admin:
		return nil
	case !a.seesTable(table):
		return noSubject(s.name)
	}
	return a.catalog.Require(a.caller, rights, a.catalog.TableByID(table))
}

// restricted returns the picture without the versions of s that the caller may not know of.
func (a access) restricted(s subject) *picture {
	return a.p.without(s, func(v *version) bool { return !a.seesTable(v.guardOf(s)) })
}

// without returns the picture without some versions of s.
func (p *picture) without(s subject, hidden func(*version) bool) *picture {
	if !slices.ContainsFunc(p.subjects[s.name], hidden) {
		return p
	}
	n := *p
	n.subjects = maps.Clone(n.subjects)
	n.subjects[s.name] = slices.DeleteFunc(slices.Clone(n.subjects[s.name]), hidden)
	return &n
}

// allowed returns the subject in the path if the caller has one of the rights on it.
func (r *Registry) allowed(c echo.Context, rights identity.Access) (subject, error) {
	s, ctx := r.named(c), c.Request().Context()
	if s.name == "" { // the key of the server's own settings
		return s, identity.Require(ctx, identity.Admin)
	}
	p, err := r.picture()
	if err != nil {
		return s, err
	}
	if table := p.guardOf(s); table != 0 {
		return s, r.access(c, p).require(rights, table, s)
	}
	return s, identity.Require(ctx, rights)
}

// checkReferences refuses references to the versions of tables that the caller may not know of.
func (r *Registry) checkReferences(c echo.Context, references []Reference) error {
	p, err := r.picture()
	if err == nil && slices.ContainsFunc(references, func(ref Reference) bool { return p.version(ref.Subject, ref.Version) == nil }) {
		p, err = r.catchUp(c.Request().Context())
	}
	if err != nil {
		return err
	}
	a := r.access(c, p)
	for i, ref := range p.pinned(references) {
		s := subjectOf(a.catalog, ref.Subject)
		table := p.guardOf(s)
		if v := p.version(ref.Subject, ref.Version); v != nil {
			table = v.guardOf(s)
		}
		if table != 0 && !a.seesTable(table) {
			return noReference(references[i])
		}
	}
	return nil
}
