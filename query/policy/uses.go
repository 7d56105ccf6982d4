package policy

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
)

// use is a column, or a table as a whole, that a policy needs.
type use struct {
	policy *rights.Policy
	table  log.TableID
	column string // empty: none
	// the name means a column of another table in a query of the table, which has none of that name: it
	// must not get one
	free  bool
	keyed []block // the subqueries of the condition that need a unique key

	definer parse.Definer // zero unless a SECURITY DEFINER function reads the table
}

// uses returns what the policies need of a table.
func uses(c *catalog.Catalog, table log.TableID) []use {
	return slices.DeleteFunc(allUses(c), func(u use) bool { return u.table != table })
}

// allUses returns what the policies need. A policy that does not parse needs nothing.
func allUses(c *catalog.Catalog) []use {
	var out []use
	for _, t := range c.AllTables() {
		for _, p := range c.Rights().Policies(t.ID) {
			for _, sql := range []string{p.Using, p.Check} {
				if sql == "" {
					continue
				}
				if read, err := planOf(c, t, p.Schema, sql, true); err == nil {
					out = append(out, read.uses(p)...)
				}
			}
		}
	}
	return out
}

// uses returns what a condition of p needs.
func (c planned) uses(p *rights.Policy) (out []use) {
	for _, s := range c.sources {
		out = append(out, use{policy: p, table: s.Table.ID, keyed: c.keyed, definer: parse.DefinerOf(s.Written.Alias)})
	}
	for _, name := range c.names {
		out = append(out, use{policy: p, table: name.Source.Table.ID, column: name.Name})
		for _, s := range name.Passed {
			if !name.Qualified {
				out = append(out, use{policy: p, table: s.Table.ID, column: name.Name, free: true})
			}
		}
	}
	return out
}

// Inputs returns what the names in the policies of t resolve to, in a fixed order. A condition that does
// not resolve has one zero element.
func Inputs(c *catalog.Catalog, t *catalog.Table) (all []catalog.PolicyInput) {
	byName := func(a, b *rights.Policy) int { return strings.Compare(a.Name, b.Name) }
	for _, p := range slices.SortedFunc(slices.Values(c.Rights().Policies(t.ID)), byName) {
		for _, sql := range slices.DeleteFunc([]string{p.Using, p.Check}, func(sql string) bool { return sql == "" }) {
			read, err := planOf(c, t, p.Schema, sql, true)
			if err != nil {
				all = append(all, catalog.PolicyInput{})
				continue
			}
			for _, u := range read.uses(p) {
				input, s := catalog.PolicyInput{Table: u.table}, c.TableByID(u.table).Schema()
				if place, ok := s.Column(u.column); ok {
					input.Column, input.Type = s.Columns[place].ID, s.Columns[place].Type.String()
				}
				all = append(all, input)
			}
		}
	}
	return all
}

// CheckColumn returns an error if a policy forbids that a column of t is dropped or loses its past
// values, or, with added, that t gets it.
func CheckColumn(c *catalog.Catalog, t *catalog.Table, column string, added bool) error {
	for _, u := range uses(c, t.ID) {
		if u.free != added || !strings.EqualFold(u.column, column) {
			continue
		}
		if added {
			return depends(c, u.policy, "%q in a query of %s means another column", column, t.QualifiedName()).WithHint("qualify it in the policy with the name of its table")
		}
		return depends(c, u.policy, "it uses column %q of %s", column, t.QualifiedName())
	}
	return nil
}

// CheckKeys returns an error if altered, the next version of a table, lacks a unique key that limits a
// scalar subquery to one row. Without the key, any of several rows would satisfy the policy.
func CheckKeys(c *catalog.Catalog, altered *catalog.Table) error {
	for _, u := range uses(c, altered.ID) {
		if slices.ContainsFunc(u.keyed, func(b block) bool { return b.isUnique(nil) && !b.isUnique(altered) }) {
			return depends(c, u.policy, "its scalar subquery needs this unique key of %s", altered.QualifiedName())
		}
	}
	return nil
}

// CheckTable returns an error if the policies of other tables read t, which is about to be dropped.
// dropped are the tables that go with it.
func CheckTable(c *catalog.Catalog, t *catalog.Table, dropped ...log.TableID) error {
	for _, u := range uses(c, t.ID) {
		if u.policy.Table != t.ID && !slices.Contains(dropped, u.policy.Table) {
			return depends(c, u.policy, "it reads %s", t.QualifiedName())
		}
	}
	return nil
}

func depends(c *catalog.Catalog, p *rights.Policy, format string, args ...any) *problem.Error {
	of := c.TableByID(p.Table)
	return problem.New(problem.DependentObjects, "policy %q of %s depends on it: "+format, append([]any{p.Name, of.QualifiedName()}, args...)...).
		WithHint("drop or alter the policy first")
}

// Translated begins a condition that was translated from PostgreSQL's dialect.
const Translated = "/* PostgreSQL */ "

// Reading returns the policies that use a column of t.
func Reading(c *catalog.Catalog, t *catalog.Table, column string) (all []*rights.Policy) {
	for _, u := range uses(c, t.ID) {
		if !u.free && strings.EqualFold(u.column, column) && !slices.Contains(all, u.policy) {
			all = append(all, u.policy)
		}
	}
	return all
}

// Dependents returns the policies of other tables that read one of tables.
func Dependents(c *catalog.Catalog, tables ...log.TableID) (all []*rights.Policy) {
	for _, u := range allUses(c) {
		if slices.Contains(tables, u.table) && !slices.Contains(tables, u.policy.Table) && !slices.Contains(all, u.policy) {
			all = append(all, u.policy)
		}
	}
	return all
}

// Blocked returns the policies that fail because they read a table through a SECURITY DEFINER function
// whose owner does not see all of its rows.
func Blocked(c *catalog.Catalog, table log.TableID) (all []*rights.Policy) {
	for _, u := range uses(c, table) {
		if u.definer.Role != "" && checkDefiner(c, u.definer, c.TableByID(table)) != nil && !slices.Contains(all, u.policy) {
			all = append(all, u.policy)
		}
	}
	return all
}
