package policy

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/read/freshness"
)

// An abandoned or faulted table no longer receives revocations, so a policy that reads it is void: both
// of its conditions are false. A void policy hides rows from the subqueries of other policies. If such a
// subquery is strict, that could grant access, so its policy is void too.

// errVoid ends the binding of a policy whose strict subquery has met a void one.
var errVoid = errors.New("policy: a subquery depends on an abandoned or faulted table")

// unlessVoid is one for a policy that may be void.
func (b *binding) unlessVoid(t *catalog.Table, p *rights.Policy) (using, check expr.Node, err error) {
	voids := func(read *catalog.Table) bool { return freshness.VoidsPolicies(b.catalog, read) }
	if !freshness.AnyMarked(b.catalog) || !slices.ContainsFunc(b.TablesOf(b.catalog, p), voids) {
		using, check, err = b.one(t, p)
		if !errors.Is(err, errVoid) {
			return using, check, err
		}
	}
	b.voided++
	return truth(false), truth(false), nil
}

// TablesOf implements freshness.Policies. A policy that does not parse reads no table.
func (e *Engine) TablesOf(c *catalog.Catalog, p *rights.Policy) (all []*catalog.Table) {
	read, err := e.parsedIn(c, p)
	if err != nil {
		return nil
	}
	for _, s := range slices.Concat(read.using.sources, read.check.sources) {
		all = append(all, s.Table)
	}
	return all
}
