package undo

import (
	"slices"

	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/policy"
)

// This file restores the policies that CASCADE has dropped because they read another table. A table shows more
// rows without a restrictive policy, so one that cannot return gets a substitute that hides all rows.

// awaitedPolicies returns the policies of t that are in the records of the tables that they read. If t is
// dropped too, its own record needs them, because it can be restored last.
func awaitedPolicies(c *catalog.Catalog, t *catalog.Table) (all []catalog.DroppedPolicy) {
	for _, read := range c.DroppedTables() {
		for _, p := range droppedPolicies(read) {
			if t.HasHadID(p.Table) {
				all = append(all, catalog.DroppedPolicy{Policy: forSurvivors(c, read, p.Policy), Inputs: p.Inputs})
			}
		}
	}
	return all
}

func droppedPolicies(t *catalog.Table) []catalog.DroppedPolicy {
	if t.Dropped.Dependents == nil {
		return nil
	}
	return t.Dropped.Dependents.Policies
}

// readingPolicies restores the policies of other tables that read t, and its awaitedPolicies.
func (r *restore) readingPolicies(t target) error {
	for _, old := range droppedPolicies(t.Table) {
		on := r.edit.Catalog.TableOrSuccessor(old.Table)
		if on == nil || on.ID == t.ID && (isAwaited(r.edit.Catalog, on, old) || isFinal(r.edit.Catalog, old)) {
			continue
		}
		if err := r.readingPolicy(t, on, old); err != nil {
			return err
		}
	}
	return nil
}

// isAwaited reports whether a policy of a table can still return with a dropped table that it reads.
func isAwaited(c *catalog.Catalog, on *catalog.Table, p catalog.DroppedPolicy) bool {
	return slices.ContainsFunc(awaitedPolicies(c, on), func(other catalog.DroppedPolicy) bool { return other.Name == p.Name })
}

// isFinal reports whether a policy has read a table whose drop can no longer be undone.
func isFinal(c *catalog.Catalog, p catalog.DroppedPolicy) bool {
	return slices.ContainsFunc(p.Inputs, func(in catalog.PolicyInput) bool {
		return in.Table != 0 && c.StoredTable(in.Table) == nil && c.TableOrSuccessor(in.Table) == nil
	})
}

// readingPolicy restores a policy from the record of t. on is its table, which may be a copy by now.
func (r *restore) readingPolicy(t target, on *catalog.Table, old catalog.DroppedPolicy) error {
	c := r.edit.Catalog
	var namesake *rights.Policy
	for _, p := range c.Rights().Policies(on.ID) {
		if p.Name == old.Name {
			namesake = p
		}
	}
	switch {
	case namesake != nil && namesake.Created == old.Created && namesake.Using == old.Using && namesake.Check == old.Check:
		return nil // another record has had it too
	case authorize.For(c, r.Caller).RequireOwner(on.Object()) != nil:
		r.warnf("policy %q, which read %s, is not restored, because its table is no longer yours", old.Name, t.QualifiedName())
		return nil //nolint:nilerr // the warning reports it, and the rest is still restored
	case namesake != nil && !isSubstitute(namesake, old.Policy):
		r.warnf("policy %q of %s is not restored, because its name is taken; it was %s", old.Name, on.QualifiedName(), ddl.PolicyClauses(old.Policy))
		return nil
	}
	p := r.withSurvivors(t, on, old.Policy)
	p.Table = on.ID
	if r.closed[on.ID] || !sameInputs(inputsOn(on, old.Inputs), policyInputs(c, p)) || policy.CheckRecursion(c, p) != nil {
		r.warnf("policy %q of %s is not restored, because what it reads is missing, renamed or changed; it was %s",
			old.Name, on.QualifiedName(), ddl.PolicyClauses(old.Policy))
		if !p.Restrictive {
			return nil
		}
		r.warnf("policy %q of %s now has the condition false; correct it with ALTER POLICY, or drop it", old.Name, on.QualifiedName())
		p = substitute(p)
	}
	r.restricts = true
	return r.edit.ReplacePolicy(p).Apply()
}

// inputsOn returns recorded inputs with the present ID of a table in place of its earlier ones.
func inputsOn(t *catalog.Table, recorded []catalog.PolicyInput) []catalog.PolicyInput {
	all := slices.Clone(recorded)
	for i := range all {
		if t.HasHadID(all[i].Table) {
			all[i].Table = t.ID
		}
	}
	return all
}

// substitute returns p with conditions that no row satisfies.
func substitute(p *rights.Policy) *rights.Policy {
	closed := *p
	for _, condition := range []*string{&closed.Using, &closed.Check} {
		if *condition != "" {
			*condition = "false"
		}
	}
	return &closed
}

// isSubstitute reports whether an earlier restore has stored p in place of old.
func isSubstitute(p, old *rights.Policy) bool {
	closed := substitute(old)
	return p.Created == old.Created && p.Using == closed.Using && p.Check == closed.Check
}
