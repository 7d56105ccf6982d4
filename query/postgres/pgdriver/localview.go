package pgdriver

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/extent"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// LocalView implements read.Engine.LocalView.
func (d *Driver) LocalView(c *catalog.Catalog, v *catalog.StoredView, zone string, long *extent.Set, columns parse.LongColumns) (string, error) {
	location, err := pgvalue.Zone(cmp.Or(zone, "UTC"))
	if err != nil {
		return "", err
	}
	return pgsql.LocalView(v, d.viewOptions(c, v, location), zone != "", long, columns)
}

// viewKey identifies a result of pgsql.ViewDigits within one catalog.
type viewKey struct {
	view *catalog.StoredView
	long *extent.Set
}

// viewDigits returns pgsql.Options.ViewDigits for a catalog.
func (p *processor) viewDigits(c *catalog.Catalog) func(*catalog.StoredView, *extent.Set) *digits.Result {
	return func(v *catalog.StoredView, long *extent.Set) (result *digits.Result) {
		key, known := viewKey{v, long}, false
		p.withTranslations(c, func(t *translations) int {
			result, known = t.views[key]
			return 0
		})
		if known {
			return result
		}
		result = pgsql.ViewDigits(v, p.driver.viewOptions(c, v, time.UTC), long)
		p.withTranslations(c, func(t *translations) int {
			t.views[key] = result
			return emptyBytes
		})
		return result
	}
}

// viewOptions returns the context in which the source of a view is translated, which is the same for all
// readers. The engine authorizes the result like the stored query.
func (d *Driver) viewOptions(c *catalog.Catalog, v *catalog.StoredView, zone *time.Location) pgsql.Options {
	p := &processor{driver: d, Call: &call.Call{Caller: identity.Root, Namespace: v.Home, Local: new(call.Local)}}
	if identity.IsTemporary(v.Namespace) {
		p.Caller.Login.Temporary = v.Namespace
	}
	o := p.options(c)
	o.Zone = zone
	return o
}
