package read

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/hosted"
)

// hostedRelation returns a relation of PostgreSQL's catalog, or nil.
func (p *Plan) hostedRelation(name string) *hosted.Relation {
	if c := p.reader.computed[hosted.Namespace+"."+name]; c != nil {
		return c.Hosted()
	}
	return nil
}

// Migration tools query PostgreSQL's catalog between their definitions. The plans of such queries depend
// on no definition, so they are cached even within a transaction that has a private catalog.

// readsOnlyHosted reports whether p is a query that names no other objects than hosted relations.
func (p *Prepared) readsOnlyHosted() bool {
	return p.Query != nil && len(p.Query.enums) == 0 &&
		!slices.ContainsFunc(p.Query.readings, func(r reading) bool { return r.computed == nil || r.computed.Hosted == nil })
}

// findHosted is find for a private catalog. It returns nil unless readsOnlyHosted holds.
func (c *PlanCache) findHosted(k planKey) *Prepared {
	k.private = false
	if p, ok := c.plans.Get(k); ok && p.readsOnlyHosted() {
		c.Counts.Hits.Add(1)
		return p
	}
	return nil
}

// within returns the plan for another catalog. readsOnlyHosted must hold.
func (p *Prepared) within(c *catalog.Catalog) *Prepared {
	q := new(*p.Query)
	q.planner = new(*q.planner)
	q.planner.catalog, q.planner.plan = c, q
	return &Prepared{Parsed: p.Parsed, Query: q, spots: p.spots, literals: p.literals}
}
