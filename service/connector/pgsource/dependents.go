package pgsource

import (
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// readersOf names the views, queues and policies that read some columns of t, whose table in Kalam is own.
func readersOf(c *catalog.Catalog, own *catalog.Table, t *table, chosen func(*column) bool) (names []string) {
	for i := range t.Columns {
		if !chosen(&t.Columns[i]) {
			continue
		}
		name := localName(t.Columns[i].Name)
		for _, v := range c.Dependents() {
			if use, ok := v.UseOf(own.QualifiedName()); ok && slices.Contains(use.Columns, name) {
				names = append(names, v.Noun()+" "+v.QualifiedName())
			}
		}
		for _, p := range policy.Reading(c, own, name) {
			names = append(names, "policy "+p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkRenamedLabels returns an error if a view, a queue or a policy names a label that the source has renamed. It would
// silently get another meaning.
func checkRenamedLabels(c *catalog.Catalog, own *catalog.Table, old, next *table) error {
	for _, was := range old.Columns {
		now := next.columnNumbered(was.Number)
		for oid, label := range was.Labels {
			if now == nil || now.Labels[oid] == "" || now.Labels[oid] == label {
				continue
			}
			if names := namersOf(c, own, localName(was.Name), label); names != nil {
				return problem.New(problem.DependentObjects, "cannot follow table %s: the source has renamed the label %q to %q, which is named by %s",
					next, label, now.Labels[oid], strings.Join(names, ", ")).
					WithHint("drop these, run ALTER SUBSCRIPTION ... ENABLE, and create them again with the new label")
			}
		}
	}
	return nil
}

// namersOf names the dependents of a column that have a label in a literal.
func namersOf(c *catalog.Catalog, own *catalog.Table, column, label string) (names []string) {
	element := regexp.MustCompile(`(^'|[{,]\s*"?)` + regexp.QuoteMeta(strings.ReplaceAll(label, "'", "''")) + `('$|"?\s*[,}])`)
	hasLabel := func(sql string) bool {
		return slices.ContainsFunc(slices.Collect(parse.Tokens(sql)), func(t parse.Token) bool { return t.Kind == parse.TokenString && element.MatchString(t.Text) })
	}
	var views []*catalog.StoredView
	for _, v := range c.Dependents() {
		if use, ok := v.UseOf(own.QualifiedName()); ok && slices.Contains(use.Columns, column) && !slices.Contains(views, v) {
			views = append(c.DependentViews(v.QualifiedName(), views), v)
		}
	}
	policies := policy.Reading(c, own, column)
	for _, v := range views {
		if hasLabel(v.Query) {
			names = append(names, v.Noun()+" "+v.QualifiedName())
		}
		if v.Table != nil {
			policies = slices.Concat(policies, c.Rights().Policies(v.Table.ID), policy.Dependents(c, v.Table.ID))
		}
	}
	for _, p := range slices.DeleteFunc(policies, func(p *rights.Policy) bool { return !hasLabel(p.Using) && !hasLabel(p.Check) }) {
		names = append(names, "policy "+p.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
