package rebind

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/proposal"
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
		if at >= 0 && i >= 0 && !policy.IsOutdated(all[i]) && !b.translates(after, policyOf(after, all[i])) && b.translates(before, old) {
			return old.Refusal(problem.New(problem.DependentObjects, "it could no longer inline %s", b.nameOf(before, edited[at])))
		}
	}
	return nil
}

// translates reports whether the sources of a policy have valid translations in c.
func (b *Binder) translates(c *catalog.Catalog, p Dependent) bool {
	_, _, err := withSources(p, func(_ *catalog.Table, stored string) (string, error) {
		return b.translated(c, p, stored, identity.Root)
	})
	return err == nil
}

// translated returns a condition of p with the bodies that its functions have in c, if a caller may state that.
func (b *Binder) translated(c *catalog.Catalog, p Dependent, stored string, as identity.Caller) (string, error) {
	if source, _ := pgsql.InlinedSource(stored); source == "" {
		return stored, nil
	}
	o := b.options(c, p.Table.Namespace)
	if view := o.Catalog; len(view.Path) > 0 { // the policy may have been created with another path
		view.Path = append(slices.Clip(view.Path), view.Schema(p.Policy.Schema))
	}
	sql, err := pgsql.Rebinding{Before: o, After: o}.Policy(p.Table, stored)
	if err == nil {
		_, err = policy.Check(c, as, p.Table, p.Policy.Schema, sql)
	}
	return policy.Translated + sql, err
}

// outdate marks the conditions that have followed the rename while a quoted body keeps the old name. The function
// would read other rows than the policy as soon as another table or column takes that name.
func (r *renamer) outdate(followed *rights.Policy) error {
	c, name, next := r.edit.Catalog, cmp.Or(r.From, r.Old.Name), *followed
	p, all := policyOf(c, followed), r.before.Rights().Policies(followed.Table)
	old := all[slices.IndexFunc(all, func(o *rights.Policy) bool { return o.Name == p.Name })]
	functions := c.Objects().OfKind(catalog.RoutineObject)
	at := slices.IndexFunc(functions, func(o *catalog.Object) bool {
		if !p.Calls(callback.RoutineOf(o).String()) {
			return false
		}
		d, err := catalog.DefinitionOf[routinedef.Definition](o)
		return err != nil || !d.Atomic && mentions(d.Body, name)
	})
	if at < 0 {
		return nil
	}
	for i, condition := range []*string{&next.Using, &next.Check} {
		was := []string{old.Using, old.Check}[i]
		if _, outdated := policy.OutdatedNames(was); outdated || was == *condition {
			continue
		}
		sql, err := r.translated(c, p, *condition, identity.Root)
		if err != nil || policy.Names(c, followed, sql) != policy.Names(c, followed, *condition) {
			*condition = policy.Outdate(*condition, policy.Names(r.before, old, was))
		}
	}
	if next.Using == followed.Using && next.Check == followed.Check {
		return nil
	}
	r.warnf("the quoted body of %s names %q; the policies that call it fail until you replace it", r.nameOf(c, functions[at]), name)
	return r.edit.ReplacePolicy(&next).Apply()
}

// Resuming returns a change that is followed by resume.
func (b *Binder) Resuming(f proposal.Change) proposal.Change {
	return proposal.Edited(func(d *ddl.Editor) error { return b.resume(d.Add(f(d.Catalog))) })
}

// resume translates the outdated policies of the caller again if all of their old names exist after the edits of d.
func (b *Binder) resume(d *ddl.Editor) error {
	if !d.Catalog.Objects().Any() || !slices.ContainsFunc(inliningPolicies(d.Catalog), Dependent.IsOutdated) || d.Apply() != nil {
		return d.Err()
	}
	c := d.Catalog
	for _, p := range inliningPolicies(c) {
		if !p.IsOutdated() || authorize.For(c, b.Caller).RequireOwner(p.Object()) != nil {
			continue
		}
		next, changed, _ := withSources(p, func(_ *catalog.Table, stored string) (string, error) {
			if names, _ := policy.OutdatedNames(stored); names != "" {
				if sql, err := b.translated(c, p, stored, b.Caller); err == nil && policy.Names(c, p.Policy, sql) == names {
					return sql, nil
				}
			}
			return stored, nil
		})
		if changed && policy.CheckRecursion(c, next) == nil {
			d.ReplacePolicy(next)
		}
	}
	return d.Apply()
}
