package rebind

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// A policy that has inlined functions is translated again from its source and their bodies, by a type change
// and when a dump is restored. These must therefore agree with its stored condition.

// inliningPolicies returns the policies of c that have inlined functions.
func inliningPolicies(c *catalog.Catalog) (all []Dependent) {
	for _, t := range c.Tables() {
		for _, p := range c.Rights().Policies(t.ID) {
			if sourcesOf(p) != "" {
				all = append(all, policyOf(c, p))
			}
		}
	}
	return all
}

func sourcesOf(p *rights.Policy) string {
	using, _ := pgsql.InlinedSource(p.Using)
	check, _ := pgsql.InlinedSource(p.Check)
	return strings.TrimSpace(using + " " + check)
}

// policiesNaming returns the inliningPolicies in whose sources a column of a relation could capture one of some names.
func policiesNaming(c *catalog.Catalog, relation catalog.ViewUse, names ...string) []Dependent {
	return slices.DeleteFunc(inliningPolicies(c), func(p Dependent) bool {
		sources := sourcesOf(p.Policy)
		return !mentions(sources, relation.Name) || !mentions(sources, names...)
	})
}

// withSources returns a policy with the results of edit for its conditions.
func withSources(p Dependent, edit func(*catalog.Table, string) (string, error)) (_ *rights.Policy, changed bool, _ error) {
	next := *p.Policy
	var errUsing, errCheck error
	next.Using, errUsing = edit(p.Table, next.Using)
	next.Check, errCheck = edit(p.Table, next.Check)
	return &next, next.Using != p.Policy.Using || next.Check != p.Policy.Check, cmp.Or(errUsing, errCheck)
}

// checkInlining returns an error if a policy can no longer inline one of some routines, whose bodies were edited.
func (b *Binder) checkInlining(before, after *catalog.Catalog, edited []*catalog.Object) error {
	if len(edited) == 0 || b.feeds() {
		return nil
	}
	for _, old := range inliningPolicies(before) {
		at := slices.IndexFunc(edited, func(o *catalog.Object) bool { return old.Calls(callback.RoutineOf(o).String()) })
		all := after.Rights().Policies(old.Table.ID)
		i := slices.IndexFunc(all, func(p *rights.Policy) bool { return p.Name == old.Name })
		if at >= 0 && i >= 0 && !b.translates(after, policyOf(after, all[i])) && b.translates(before, old) {
			return old.Refusal(problem.New(problem.DependentObjects, "it could no longer inline %s", b.nameOf(before, edited[at])))
		}
	}
	return nil
}

// translates reports whether the sources of a policy have valid translations in c.
func (b *Binder) translates(c *catalog.Catalog, p Dependent) bool {
	o := b.options(c, p.Table.Namespace)
	_, _, err := withSources(p, func(t *catalog.Table, stored string) (string, error) {
		if source, _ := pgsql.InlinedSource(stored); source == "" {
			return stored, nil
		}
		sql, err := pgsql.Rebinding{Before: o, After: o}.Policy(t, stored)
		if err == nil {
			_, err = policy.Check(c, o.Catalog.Caller, t, p.Policy.Schema, sql)
		}
		return sql, err
	})
	return err == nil
}

// checkQuoted is called for a condition that the rename has changed. A quoted body keeps the old name, so the
// function would read other rows than the policy as soon as another table or column takes that name.
func (r *renamer) checkQuoted(p Dependent) error {
	name := cmp.Or(r.From, r.Old.Name)
	for _, o := range r.before.Objects().All() {
		if o.Kind != catalog.RoutineObject || !p.Calls(callback.RoutineOf(o).String()) {
			continue
		}
		d, err := catalog.DefinitionOf[routinedef.Definition](o)
		if err != nil {
			return err
		}
		if !d.Atomic && mentions(d.Body, r.Old.Name) && mentions(d.Body, name) {
			return problem.New(problem.DependentObjects, "policy %q of %s calls %s, whose quoted body names %q", p.Name, p.Table.QualifiedName(), r.nameOf(r.before, o), name).
				WithHint("replace the function with one that has RETURN or BEGIN ATOMIC, or drop the policy first")
		}
	}
	return nil
}
