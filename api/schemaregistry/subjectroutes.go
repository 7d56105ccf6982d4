package schemaregistry

import (
	"net/http"
	"strings"
	"unicode"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/internal/security/identity"
)

// Subjects lists the subjects.
func (r *Registry) Subjects(c echo.Context) error {
	p, err := r.view()
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, page(c, r.subjects(c, p)))
}

// Versions lists the numbers of a subject's versions.
func (r *Registry) Versions(c echo.Context) error {
	s, p, err := r.seen(c)
	if err != nil {
		return err
	}
	var numbers []int32
	for _, v := range p.subjects[s.name] {
		if only := flag(c, "deletedOnly"); v.deleted == only || v.deleted && flag(c, "deleted") {
			numbers = append(numbers, v.number)
		}
	}
	if len(numbers) == 0 {
		return noSubject(s.name)
	}
	return reply(c, http.StatusOK, page(c, numbers))
}

// version finds the version that the path names.
func (r *Registry) version(c echo.Context) (*registryView, *version, error) {
	number, err := numberOf(c)
	if err != nil {
		return nil, nil, err
	}
	if p, v := r.referenced(c, number); v != nil {
		return p, v, nil
	}
	s, p, err := r.seen(c)
	if err != nil {
		return nil, nil, err
	}
	if number != latest && p.version(s.name, number) == nil { // it may have been registered through another node
		if p, err = r.catchUp(c.Request().Context()); err != nil {
			return nil, nil, err
		}
	}
	v, err := r.access(c).restricted(p, s).wanted(s, number, flag(c, "deleted"))
	return p, v, err
}

// referenced returns the version in the path if the caller lacks the rights on it but may read a
// schema that refers to it. Otherwise it returns nil.
func (r *Registry) referenced(c echo.Context, number int32) (*registryView, *version) {
	p, err := r.view()
	if err != nil {
		return nil, nil // seen reports the error
	}
	a, v := r.access(c), p.version(r.named(c).name, number)
	if v == nil || v.deleted && !flag(c, "deleted") || a.seesVersion(v) || !a.seesReferrer(p, v) {
		return nil, nil
	}
	return p, v
}

// Version shows a version of a subject.
func (r *Registry) Version(c echo.Context) error {
	p, v, err := r.version(c)
	if err != nil {
		return err
	}
	d, err := p.describeVersion(c, c.Param("subject"), v)
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, d)
}

// VersionText shows the schema of a version alone.
func (r *Registry) VersionText(c echo.Context) error {
	p, v, err := r.version(c)
	if err != nil {
		return err
	}
	return p.replyText(c, p.entries[v.schema])
}

// ReferencedBy lists the ids of the schemas that refer to a version.
func (r *Registry) ReferencedBy(c echo.Context) error {
	p, v, err := r.version(c)
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, page(c, p.referencesTo(v, false, nil)))
}

// Register makes a schema a version of a subject.
func (r *Registry) Register(c echo.Context) error {
	s, err := r.allowed(c, identity.Produce|identity.Insert|identity.Create) // who makes a topic writes to it
	if err != nil {
		return err
	}
	if s.name == "" || strings.ContainsFunc(s.name, unicode.IsControl) {
		return refuse(codeInvalidSubject, "The subject %q is not valid: it is empty or has a control character", s.name)
	}
	d, err := r.definition(c)
	if err != nil {
		return err
	}
	if err := r.makeVersions(c.Request().Context(), s); err != nil {
		return err
	}
	v, e, err := r.register(c.Request().Context(), s, d)
	if err != nil {
		return err
	}
	answer := described{ID: e.id}
	if takesMore(c) { // but no schema: clients would keep it in place of the one that they have sent
		answer.Subject, answer.Version, answer.GUID = c.Param("subject"), v.number, e.guid()
	}
	return reply(c, http.StatusOK, answer)
}

// Lookup finds the version of a subject that a schema is.
func (r *Registry) Lookup(c echo.Context) error {
	d, err := r.definition(c)
	if err != nil {
		return err
	}
	s, p, err := r.seen(c)
	if err != nil {
		return err
	}
	v, err := p.lookup(s, d, flag(c, "deleted"))
	if err != nil { // it may have been registered through another node
		if p, err = r.catchUp(c.Request().Context()); err != nil {
			return err
		}
		if v, err = r.access(c).restricted(p, s).lookup(s, d, flag(c, "deleted")); err != nil {
			return err
		}
	}
	found, err := p.describeVersion(c, c.Param("subject"), v)
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, found)
}

// DeleteSubject deletes a subject.
func (r *Registry) DeleteSubject(c echo.Context) error {
	s, err := r.allowed(c, identity.Own)
	if err != nil {
		return err
	}
	numbers, err := r.deleteSubject(c.Request().Context(), s, flag(c, "permanent"))
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, numbers)
}

// DeleteVersion deletes a version of a subject.
func (r *Registry) DeleteVersion(c echo.Context) error {
	s, err := r.allowed(c, identity.Own)
	if err != nil {
		return err
	}
	number, err := numberOf(c)
	if err != nil {
		return err
	}
	deleted, err := r.deleteOne(c.Request().Context(), s, number, flag(c, "permanent"))
	if err != nil {
		return err
	}
	return reply(c, http.StatusOK, deleted)
}
