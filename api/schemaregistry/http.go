package schemaregistry

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Prefix begins the paths of the registry: the URL that its clients are given ends with it.
const Prefix = "/schema-registry"

// contentTypeFor returns the most specific type of reply that the request accepts.
func contentTypeFor(c echo.Context) string {
	const v1 = "application/vnd.schemaregistry.v1+json"
	for _, t := range []string{v1, "application/vnd.schemaregistry+json", echo.MIMEApplicationJSON} {
		if strings.Contains(c.Request().Header.Get(echo.HeaderAccept), t) {
			return t
		}
	}
	return v1
}

// maxBody is the largest request in bytes.
const maxBody = 4 << 20

// reply writes v as the body.
func reply(c echo.Context, status int, v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode reply: %w", err)
	}
	return c.Blob(status, contentTypeFor(c), body)
}

// body reads a request's JSON object.
func body(c echo.Context, into any) error {
	raw, err := io.ReadAll(http.MaxBytesReader(c.Response(), c.Request().Body, maxBody))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, into); err != nil {
		return refuse(http.StatusUnprocessableEntity, "The request is not the JSON object that it should be: %s", err)
	}
	return nil
}

// definition reads the schema in a request. It may refer only to subjects that the caller can see.
func (r *Registry) definition(c echo.Context) (*definition, error) {
	d := &definition{normalize: flag(c, "normalize")}
	if err := body(c, d); err != nil {
		return nil, err
	}
	return d, r.resolveReferences(c, d.References)
}

// flag reads a query parameter that is true or false, in any letter case: Python writes True.
func flag(c echo.Context, name string) bool { return strings.EqualFold(c.QueryParam(name), "true") }

// page returns the part of a list that the parameters offset and limit ask for.
func page[T any](c echo.Context, all []T) []T {
	offset, _ := strconv.Atoi(c.QueryParam("offset"))
	all = all[min(max(0, offset), len(all)):]
	if limit, err := strconv.Atoi(c.QueryParam("limit")); err == nil && limit >= 0 {
		all = all[:min(limit, len(all))]
	}
	if all == nil {
		all = []T{}
	}
	return all
}

// named returns the subject in the path, which may begin with the name of the only context.
func (r *Registry) named(c echo.Context) subject {
	return subjectOf(r.o.Materializer.Catalog(), strings.TrimPrefix(c.Param("subject"), ":.:"))
}

// seen returns the subject in the path, with the versions of its table registered, and a view
// without its hidden versions.
func (r *Registry) seen(c echo.Context) (subject, *registryView, error) {
	s := r.named(c)
	if !r.access(c).sees(s) {
		return s, nil, noSubject(s.name)
	}
	if err := r.makeVersions(c.Request().Context(), s); err != nil {
		return s, nil, err
	}
	p, err := r.viewWith(c.Request().Context(), func(p *registryView) bool { return len(p.subjects[s.name]) > 0 })
	if err != nil {
		return s, nil, err
	}
	return s, r.access(c).restricted(p, s), nil
}

// wanted returns a version of a subject by its number.
func (p *registryView) wanted(s subject, number int32, deleted bool) (*version, error) {
	all := p.subjects[s.name]
	if !deleted {
		all = p.active(s.name)
	}
	if len(all) == 0 {
		return nil, noSubject(s.name)
	}
	if number == latest {
		if s.table != nil { // what producers have registered since is not what the table has
			if v := p.made(s.name, s.table.ID, s.table.Schema().Version); v != nil {
				return v, nil
			}
		}
		return all[len(all)-1], nil
	}
	for _, v := range all {
		if v.number == number {
			return v, nil
		}
	}
	return nil, noVersion(number)
}

// numberOf reads the version in the path.
func numberOf(c echo.Context) (int32, error) {
	text := c.Param("version")
	if text == "latest" || text == "-1" {
		return latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, refuse(codeInvalidVersion, "The specified version '%s' is not a valid version id. Allowed values are between [1, 2^31-1] and the string \"latest\"", text)
	}
	return int32(n), nil
}

// subjects returns the names that the caller may know, in order.
func (r *Registry) subjects(c echo.Context, p *registryView) []string {
	a := r.access(c)
	deleted, only := flag(c, "deleted"), flag(c, "deletedOnly") || flag(c, "deleted_only")
	names := map[string]bool{}
	for name, versions := range p.subjects {
		versions = slices.DeleteFunc(slices.Clone(versions), func(v *version) bool { return !a.seesVersion(v) })
		active := slices.ContainsFunc(versions, func(v *version) bool { return !v.deleted })
		if (active && !only || !active && (deleted || only)) && len(versions) > 0 {
			names[name] = true
		}
	}
	for _, t := range a.catalog.Tables() {
		if t.ID < catalog.FirstUserTable || only || !authorize.For(a.catalog, a.caller).Sees(t) {
			continue
		}
		for _, s := range subjectsOfTable(t) {
			names[s.name] = true
		}
	}
	prefix := strings.TrimPrefix(c.QueryParam("subjectPrefix"), ":*:")
	maps.DeleteFunc(names, func(name string, _ bool) bool { return !strings.HasPrefix(name, prefix) })
	return slices.Sorted(maps.Keys(names))
}
