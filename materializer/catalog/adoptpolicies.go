package catalog

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/rights"
)

// removeOutdatedPolicies closes the tables whose policies were written for a former definition.
// Policies refer to tables and columns by name, so they could admit other rows now.
func (a *Adoption) removeOutdatedPolicies(before *Catalog, copies []NewerCopy) error {
	var changed []*Table
	for _, n := range copies {
		if t := before.TableByID(n.ID); t != nil && !samePolicyInputs(t, a.catalog.TableByID(n.ID)) {
			changed = append(changed, t)
		}
	}
	for i := 0; i < len(changed); i++ { // closing a table changes the subqueries that read it
		name := strings.ToLower(strings.ReplaceAll(changed[i].Name, `"`, `""`))
		word := regexp.MustCompile(`(?s)\bfrom\b(.*\W)?` + regexp.QuoteMeta(name) + `(\W|$)`)
		mayRead := func(p *rights.Policy) bool { return word.MatchString(strings.ToLower(p.Using + " " + p.Check)) }
		for _, t := range before.AllTables() {
			if slices.ContainsFunc(before.rights.Policies(t.ID), mayRead) && !slices.Contains(changed, t) {
				changed = append(changed, t)
			}
		}
	}
	for _, old := range changed {
		if t := a.catalog.TableByID(old.ID); t != nil {
			if err := a.removePolicies(*t, before.HasRowSecurity(old) || a.catalog.HasRowSecurity(t)); err != nil {
				return err
			}
		}
	}
	return nil
}

// samePolicyInputs reports whether policies mean the same for old and for t, which may be nil.
func samePolicyInputs(old, t *Table) bool {
	return t != nil && t.Name == old.Name && len(t.Versions) == len(old.Versions) && t.RowSecurity == old.RowSecurity
}

// removePolicies removes the policies of t. If they were in effect, it closes the table.
func (a *Adoption) removePolicies(t Table, inEffect bool) error {
	for _, p := range a.catalog.rights.Policies(t.ID) {
		a.report("the policy %q of %s may be outdated and is removed: %s", p.Name, t.QualifiedName(), policyClauses(p))
	}
	d := removals{catalog: a.catalog}
	d.policies(t.ID)
	if err := a.add(d.all, d.err); err != nil || !inEffect {
		return err
	}
	a.report("%s shows no rows to restricted users until you create its policies again", t.QualifiedName())
	// A view that excludes the rows of t, as with NOT IN, would show more now.
	if err := a.add(a.catalog.dropDependents(t.QualifiedName(), true)); err != nil {
		return err
	}
	t.RowSecurity = RowSecurityEnabled
	return a.add(a.catalog.ReplaceTable(&t, a.now))
}

// policyClauses returns the part of CREATE POLICY that follows the name of the table.
func policyClauses(p *rights.Policy) string {
	kind, command := "PERMISSIVE", strings.ToUpper(p.For.String())
	if p.Restrictive {
		kind = "RESTRICTIVE"
	}
	if p.For&(p.For-1) != 0 {
		command = "ALL"
	}
	roles := make([]string, len(p.To))
	for i, role := range p.To {
		roles[i] = `"` + strings.ReplaceAll(role, `"`, `""`) + `"`
	}
	text := "AS " + kind + " FOR " + command + " TO " + cmp.Or(strings.Join(roles, ", "), "public")
	if p.Using != "" {
		text += " USING (" + p.Using + ")"
	}
	if p.Check != "" {
		text += " WITH CHECK (" + p.Check + ")"
	}
	return text
}
