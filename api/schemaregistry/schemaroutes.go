package schemaregistry

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/schemaregistry/schema"
)

// Root says that the registry is there.
func (r *Registry) Root(c echo.Context) error { return reply(c, http.StatusOK, struct{}{}) }

// Types lists the types of schemas.
func (r *Registry) Types(c echo.Context) error { return reply(c, http.StatusOK, schema.Types()) }

// Contexts lists the contexts, of which there is one.
func (r *Registry) Contexts(c echo.Context) error { return reply(c, http.StatusOK, []string{"."}) }

// Schemas lists the versions of all subjects.
func (r *Registry) Schemas(c echo.Context) error {
	catalog := r.o.Materializer.Catalog()
	p, err := r.view()
	if err != nil {
		return err
	}
	var all []subject
	for _, name := range r.subjects(c, p) {
		all = append(all, subjectOf(catalog, name))
	}
	if err := r.makeVersions(c.Request().Context(), all...); err != nil {
		return err
	}
	if p, err = r.view(); err != nil {
		return err
	}
	var list []described
	for _, s := range all {
		p := r.access(c).restricted(p, s)
		versions := p.active(s.name)
		if flag(c, "deleted") {
			versions = p.subjects[s.name]
		}
		if flag(c, "latestOnly") && len(versions) > 0 {
			versions = versions[len(versions)-1:]
		}
		for _, v := range versions {
			d, err := p.describeVersion(c, s.name, v)
			if err != nil {
				return err
			}
			list = append(list, d)
		}
	}
	return reply(c, http.StatusOK, page(c, list))
}

// byID finds the schema with the id in the path, if the caller may know of a subject that has it.
func (r *Registry) byID(c echo.Context) (*registryView, *entry, error) {
	n, err := strconv.ParseInt(c.Param("id"), 10, 32)
	if err != nil {
		return nil, nil, noSchema()
	}
	return r.entry(c, func(p *registryView) *entry { return p.entries[int32(n)] })
}

func (r *Registry) entry(c echo.Context, find func(*registryView) *entry) (*registryView, *entry, error) {
	p, err := r.viewWith(c.Request().Context(), func(p *registryView) bool { return find(p) != nil })
	if err != nil {
		return nil, nil, err
	}
	e := find(p)
	if e == nil || len(r.subjectsWith(c, p, e, true)) == 0 {
		return nil, nil, noSchema()
	}
	return p, e, nil
}

// subjectsWith returns the versions with a schema that the caller may know.
func (r *Registry) subjectsWith(c echo.Context, p *registryView, e *entry, deleted bool) []*version {
	a := r.access(c)
	return slices.DeleteFunc(p.versionsOf(e.id, deleted), func(v *version) bool { return !a.seesVersion(v) })
}

// ByID shows the schema with an id.
func (r *Registry) ByID(c echo.Context) error {
	p, e, err := r.byID(c)
	if err != nil {
		return err
	}
	d, err := p.describe(c, e)
	if err != nil {
		return err
	}
	if flag(c, "fetchMaxId") {
		d.MaxID = p.last
	}
	return reply(c, http.StatusOK, d)
}

// TextByID shows the text of the schema with an id alone.
func (r *Registry) TextByID(c echo.Context) error {
	p, e, err := r.byID(c)
	if err != nil {
		return err
	}
	return p.replyText(c, e)
}

// replyText responds with the text of a schema alone.
func (p *registryView) replyText(c echo.Context, e *entry) error {
	d, err := p.describe(c, e)
	if err != nil {
		return err
	}
	return c.Blob(http.StatusOK, contentTypeFor(c), []byte(d.Schema))
}

// SubjectsOfID lists the subjects that have the schema with an id.
func (r *Registry) SubjectsOfID(c echo.Context) error {
	p, e, err := r.byID(c)
	if err != nil {
		return err
	}
	var names []string
	for _, v := range r.subjectsWith(c, p, e, flag(c, "deleted")) {
		names = append(names, v.subject)
	}
	slices.Sort(names)
	return reply(c, http.StatusOK, page(c, slices.Compact(names)))
}

// VersionsOfID lists the versions that have the schema with an id.
func (r *Registry) VersionsOfID(c echo.Context) error {
	p, e, err := r.byID(c)
	if err != nil {
		return err
	}
	type place struct {
		Subject string `json:"subject"`
		Version int32  `json:"version"`
	}
	var places []place
	for _, v := range r.subjectsWith(c, p, e, flag(c, "deleted")) {
		places = append(places, place{v.subject, v.number})
	}
	return reply(c, http.StatusOK, page(c, places))
}

// ByGUID shows the schema with a GUID.
func (r *Registry) ByGUID(c echo.Context) error {
	guid := c.Param("guid")
	p, e, err := r.entry(c, func(p *registryView) *entry {
		for _, e := range p.entries {
			if e.guid() == guid {
				return e
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	d, err := p.describe(c, e)
	if err != nil {
		return err
	}
	d.GUID = guid
	return reply(c, http.StatusOK, d)
}
