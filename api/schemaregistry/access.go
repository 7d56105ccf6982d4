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

// access decides what a caller may do with subjects and versions. A version keeps the rights of
// its table (see assignOwners) after that table is renamed or dropped.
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
// precedes all that clients register for the table, and the first table adopts the earlier ones.
func assignOwners(versions []*version) {
	var owner log.TableID
	if i := slices.IndexFunc(versions, func(v *version) bool { return v.table != 0 }); i >= 0 {
		owner = versions[i].table
	}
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
	t := a.catalog.TableByID(id)
	return a.caller.Admin || t != nil && a.catalog.Sees(a.caller, t)
}

// seesUnder reports whether the caller may know of what a table guards in s, or no table if that is 0.
func (a access) seesUnder(table log.TableID, s subject) bool {
	if table != 0 {
		return a.seesTable(table)
	}
	return a.caller.May(readers) && !a.hidesName(s)
}

// hidesName reports whether a subject of no table is named after a schema that the caller cannot see.
func (a access) hidesName(s subject) bool {
	namespace, qualified := home(a.catalog, s.name)
	return qualified && !a.catalog.SeesSchema(a.caller, namespace) && !a.createsTopics()
}

// createsTopics reports whether the caller may create a Kafka topic, which can have any name.
func (a access) createsTopics() bool {
	return a.catalog.RequireOnSchema(a.caller, identity.Create, materializer.TopicNamespace) == nil
}

// sees reports whether the caller may know of a subject.
func (a access) sees(s subject) bool { return a.seesUnder(a.p.guardOf(s), s) }

// seesVersion reports whether the caller may know of a version.
func (a access) seesVersion(v *version) bool {
	s := a.p.subject(v.subject)
	return a.seesUnder(v.guardOf(s), s)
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
	return a.p.without(s, func(v *version) bool { return !a.seesUnder(v.guardOf(s), s) })
}

// lookup is picture.lookup among the versions that the caller may know of. After an adopted subject
// it searches the one with the table's full name, where earlier releases stored its new versions.
func (a access) lookup(s subject, d *definition, deleted bool) (*version, error) {
	v, err := a.restricted(s).lookup(s, d, deleted)
	if err == nil || s.table == nil {
		return v, err
	}
	if full := subjectOfTable(s.table, s.keys, s.as); full.name != s.name {
		if v, err := a.restricted(full).lookup(full, d, deleted); err == nil {
			return v, nil
		}
	}
	return nil, err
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
	s, p, err := r.named(c)
	if err != nil {
		return s, err
	}
	a, ctx := r.access(c, p), c.Request().Context()
	switch table := p.guardOf(s); {
	case s.name == "": // the key of the server's own settings
		return s, identity.Require(ctx, identity.Admin)
	case table != 0:
		return s, a.require(rights, table, s)
	case a.hidesName(s):
		return s, noSubject(s.name)
	}
	// A subject that a table or a topic could have is managed by those who may create one.
	if namespace, _ := home(a.catalog, s.name); rights == identity.Own && namespace != "" && !a.createsTopics() {
		return s, a.catalog.RequireOnSchema(a.caller, identity.Create, namespace)
	}
	return s, identity.Require(ctx, rights)
}

// resolveReferences replaces abbreviated subjects with their full names, which stay valid after a
// rename. It refuses references to versions that the caller may not know of.
func (r *Registry) resolveReferences(c echo.Context, references []Reference) error {
	p, err := r.picture()
	if err == nil && slices.ContainsFunc(references, func(ref Reference) bool { return p.version(ref.Subject, ref.Version) == nil }) {
		p, err = r.catchUp(c.Request().Context())
	}
	if err != nil {
		return err
	}
	a := r.access(c, p)
	for i, ref := range references {
		s := p.subject(ref.Subject)
		references[i].Subject = s.name
		table := p.guardOf(s)
		if v := p.version(s.name, p.pinned(references[i : i+1])[0].Version); v != nil {
			table = v.guardOf(s)
		}
		if table != 0 && !a.seesTable(table) || table == 0 && a.hidesName(s) {
			return noReference(ref)
		}
		if s.table != nil && table == s.table.ID {
			if err := r.makeVersions(c.Request().Context(), s); err != nil {
				return err
			}
		}
	}
	return nil
}
