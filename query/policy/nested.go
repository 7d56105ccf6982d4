package policy

import (
	"log/slog"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// visibleIn returns the condition for the rows of t that a subquery of the current policy sees.
// These are the rows that the caller would see with a grant on t.
func (b *binding) visibleIn(t *catalog.Table, definer parse.Definer) (expr.Node, error) {
	if definer.CallerRows && t.Kind == catalog.User && !b.caller.SeesAllUsers() {
		return b.ownRows(), checkDefiner(b.catalog, definer, t)
	}
	if definer.Role != "" {
		return truth(true), checkDefiner(b.catalog, definer, t)
	}
	if authorize.For(b.catalog, b.subject(b.caller)).ShowsAllRows(t) || readsWhole(b.catalog, b.policy, t) {
		return truth(true), nil
	}
	var parts []expr.Node
	if t.Kind == catalog.User {
		parts = append(parts, b.ownRows())
	}
	if authorize.For(b.catalog, b.subject(b.caller)).HasPoliciesFor(t) {
		c, err := b.command(t, identity.Select)
		if err != nil {
			return nil, err
		}
		parts = append(parts, c.using)
	}
	return all(parts), nil
}

// ownRows returns the condition for the caller's rows in a user table.
func (b *binding) ownRows() expr.Node {
	return expr.Binary{Op: "=", L: expr.Column{Name: catalog.UserColumn}, R: expr.Literal{Value: datum.TextOf(b.caller.RowOwner())}}
}

// checkDefiner fails unless the owner of an inlined SECURITY DEFINER function sees all rows of t that
// the function reads.
func checkDefiner(c *catalog.Catalog, definer parse.Definer, t *catalog.Table) error {
	caller, err := c.Rights().AsOwner(&identity.Root, definer.Role)
	caller.Behalf.AllUsers = definer.CallerRows // any caller lends its rows
	if may := authorize.For(c, caller); err != nil || may.Require(identity.Select, t) != nil || !may.ShowsAllRows(t) {
		return problem.New(problem.Forbidden, "the owner of a SECURITY DEFINER function in a policy must see all rows of the tables that it reads")
	}
	return nil
}

// isLegacy reports whether a policy was stored by a release whose subqueries ignored row security.
func isLegacy(c *catalog.Catalog, p *rights.Policy) bool {
	since := c.TableByID(p.Table).PoliciesSince
	return since == 0 || p.Created < since
}

// readsWhole reports whether a subquery of p ignores the row security of t. A legacy policy keeps
// that meaning, because another one could hide rows that an application needs, or show more through
// NOT EXISTS. It ends when p is stated again, or when t has been given policies and has no legacy
// policy left.
func readsWhole(c *catalog.Catalog, p *rights.Policy, t *catalog.Table) bool {
	legacy := func(p *rights.Policy) bool { return isLegacy(c, p) }
	return legacy(p) && (t.PoliciesSince == 0 || slices.ContainsFunc(c.Rights().Policies(t.ID), legacy))
}

// Restated returns p with conditions that mean today what they meant when p was stored. In a legacy
// policy ~ matches the whole text: a match anywhere could show rows of other users.
func Restated(c *catalog.Catalog, p *rights.Policy) *rights.Policy {
	q := *p
	if isLegacy(c, p) {
		q.Using, q.Check = parse.WholeMatches(p.Using), parse.WholeMatches(p.Check)
	}
	return &q
}

// WarnOfLegacy logs a warning for each policy with a subquery that ignores the row security of its
// table, and for each whose text would match other rows if it were stated again.
func WarnOfLegacy(c *catalog.Catalog, logger *slog.Logger) {
	for _, t := range c.AllTables() {
		for _, p := range c.Rights().Policies(t.ID) {
			if q := Restated(c, p); q.Using != p.Using || q.Check != p.Check {
				logger.Warn("in a policy from an earlier release ~ matches the whole text; in new SQL it matches anywhere",
					"policy", p.Name, "table", t.QualifiedName(), "hint", "state the condition again with SIMILAR TO")
			}
			for _, inner := range tablesIn(c, p, p.Using, p.Check) {
				if (inner.Kind == catalog.User || c.HasRowSecurity(inner)) && readsWhole(c, p, inner) {
					logger.Warn("the subquery of a policy from an earlier release also reads rows that are hidden from the user",
						"policy", p.Name, "table", t.QualifiedName(), "reads", inner.QualifiedName(),
						"hint", "to apply row security in the subquery, state the condition again with ALTER POLICY")
				}
			}
		}
	}
}

// tablesIn returns the tables that conditions of p read as the caller. One that does not parse reads none.
func tablesIn(c *catalog.Catalog, p *rights.Policy, conditions ...string) (tables []*catalog.Table) {
	for _, sql := range conditions {
		if sql == "" {
			continue
		}
		parsed, err := planOf(c, c.TableByID(p.Table), p.Schema, sql, true)
		if err != nil {
			continue
		}
		for _, s := range parsed.sources {
			if !slices.Contains(tables, s.Table) && parse.DefinerOf(s.Written.Alias).Role == "" {
				tables = append(tables, s.Table)
			}
		}
	}
	return tables
}

// CheckRecursion returns an error if p would have to be applied to one of its own subqueries. Roles
// and disabled row security are not considered, because they may change.
func CheckRecursion(c *catalog.Catalog, p *rights.Policy) error {
	visited := map[log.TableID]bool{}
	var leadsBack func(q *rights.Policy) bool
	leadsBack = func(q *rights.Policy) bool {
		if q.For&identity.Select == 0 {
			return false
		}
		return slices.ContainsFunc(tablesIn(c, q, q.Using), func(t *catalog.Table) bool {
			if visited[t.ID] {
				return false
			}
			visited[t.ID] = true
			return t.ID == p.Table || slices.ContainsFunc(c.Rights().Policies(t.ID), leadsBack)
		})
	}
	if !leadsBack(p) {
		return nil
	}
	name := c.TableByID(p.Table).QualifiedName()
	return problem.New(problem.InvalidDefinition, "infinite recursion in policy %q: its subqueries lead back to %s", p.Name, name).
		WithHint("a subquery applies the SELECT policies of its table; " +
			"keep what it asks for in a table without policies and grants, or show the rows through a view")
}
