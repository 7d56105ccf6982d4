package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/plan/bind"
)

// Standalone returns p with conditions for a new CREATE POLICY in any schema: they qualify all
// tables, and use the current name of the policy's table. exact is false if such a policy would be
// invalid or could have another meaning.
func Standalone(c *catalog.Catalog, p *rights.Policy) (_ *rights.Policy, exact bool) {
	exact = !slices.ContainsFunc(tablesIn(c, p, p.Using, p.Check), func(inner *catalog.Table) bool {
		return (inner.Kind == catalog.User || c.HasRowSecurity(inner)) && readsWhole(c, p, inner)
	})
	t, q := c.TableByID(p.Table), Restated(c, p)
	for _, sql := range []*string{&q.Using, &q.Check} {
		if *sql == "" {
			continue
		}
		before, err := planOf(c, t, p.Schema, *sql, true)
		if err != nil {
			exact = false
			continue
		}
		*sql = qualify(before, t, p.Schema)
		after, err := planOf(c, t, p.Schema, *sql, false)
		exact = exact && err == nil && slices.EqualFunc(before.names, after.names, func(a, b bind.Name) bool {
			return a.Column == b.Column
		})
	}
	return q, exact
}

// qualify returns the text of a condition on t with full table names.
func qualify(c planned, t *catalog.Table, home string) string {
	texts := map[int]string{}
	for _, name := range c.names {
		if name.Former {
			texts[name.Position] = sqlquote.Ident(t.Namespace) + "." + sqlquote.Ident(t.Name)
		}
	}
	for _, s := range c.sources {
		if name := s.Written.Table; name.Namespace == "" {
			texts[name.Position] = sqlquote.Ident(home) + "." + sqlquote.Ident(name.Name)
		}
	}
	return c.query.Replace(texts)
}
