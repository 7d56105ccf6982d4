package policy

import (
	"maps"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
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
		before, err := Condition(c, t, p.Schema, *sql, true)
		if err != nil {
			exact = false
			continue
		}
		*sql = qualify(before, t, p.Schema)
		after, err := Condition(c, t, p.Schema, *sql, false)
		exact = exact && err == nil && slices.EqualFunc(before.Uses, after.Uses, func(a, b parse.Use) bool {
			return a.Own == b.Own && a.Column == b.Column && a.Table.Name == b.Table.Name
		})
	}
	return q, exact
}

// qualify returns the text of a condition on t with full table names.
func qualify(c parse.Condition, t *catalog.Table, home string) string {
	quote := func(name string) string { return expr.SQL(expr.Column{Name: name}) }
	names := map[int]string{} // by the position of the identifier to replace
	for _, u := range c.Uses {
		if u.FormerName > 0 {
			names[u.FormerName] = quote(t.Namespace) + "." + quote(t.Name)
		} else if u.Column == "" && u.Table.Namespace == "" {
			names[u.Table.Position] = quote(home) + "." + quote(u.Table.Name)
		}
	}
	text := c.Query
	for _, position := range slices.Backward(slices.Sorted(maps.Keys(names))) {
		old := parse.TokenAt(text, len(string([]rune(text)[:position-1])))
		text = text[:old.Start] + names[position] + text[old.End:]
	}
	return text[len("SELECT "):]
}
