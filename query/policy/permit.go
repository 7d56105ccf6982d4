package policy

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// Permit records that a catalog has allowed a caller to write to a table. It is immutable. That of an
// administrator is nil, which allows everything.
type Permit struct {
	engine  *Engine
	catalog *catalog.Catalog
	caller  identity.Caller
	table   *catalog.Table
	access  identity.Access

	revisions bool // apply checks the revisions of the batches
}

// Permit returns the permit of a caller who has the rights in a on t according to c.
func (e *Engine) Permit(c *catalog.Catalog, caller identity.Caller, t *catalog.Table, a identity.Access) *Permit {
	if caller.Admin || t.IsNew() {
		return nil
	}
	if c.IsPrivate() { // only the changes of others outdate a permit
		c, t = c.Committed(), c.Committed().TableByID(t.ID)
	}
	caller.Login.Settings, caller.Behalf = nil, identity.Behalf{} // they would make equal permits differ
	return &Permit{engine: e, catalog: c, caller: caller, table: t, access: a, revisions: e.state.ChecksRevisions()}
}

// Equal reports whether two permits, which are not nil, record the same.
func (p *Permit) Equal(other *Permit) bool { return *p == *other }

// Outdated reports whether the write must be planned again, because the table's definition, grants or
// policies, or the caller's rights on it, have changed. A grant that was revoked and restored counts.
func (p *Permit) Outdated() bool {
	if p == nil {
		return false
	}
	c := p.engine.state.Catalog()
	if c.Version() == p.catalog.Version() {
		return false
	}
	t := c.TableByID(p.table.ID)
	if t == nil || !t.PresentsRowsAs(p.table) {
		return true
	}
	before, now := p.catalog.Rights(), c.Rights()
	if before == now {
		return false
	}
	return p.lost(c) || !samePolicies(p.catalog, c, &p.caller, t) || !slices.Equal(before.Policies(t.ID), now.Policies(t.ID)) || p.regranted(now)
}

// regranted reports whether a grant that the caller had on the table or its schema was replaced.
func (p *Permit) regranted(now *rights.Rights) bool {
	before := p.catalog.Rights()
	for _, role := range before.RolesOf(&p.caller) {
		for _, g := range before.Grants(role) {
			on := g.On()
			mine := on.Table == p.table.ID || on == rights.Object{Schema: p.table.Namespace}
			if mine && !slices.Contains(now.Grants(role), g) {
				return true
			}
		}
	}
	return false
}

// lost reports whether c withholds a right that the write may need, on the table or on a column.
func (p *Permit) lost(c *catalog.Catalog) bool {
	t := c.TableByID(p.table.ID)
	if t == nil || c.Version() == p.catalog.Version() {
		return false
	}
	before, now := p.catalog.Rights(), c.Rights()
	missing := p.access &^ now.On(&p.caller, t.Namespace, t.ID)
	if before.On(&p.caller, p.table.Namespace, t.ID)&missing != 0 {
		return true
	}
	had, _ := before.OnColumns(&p.caller, p.table.Namespace, t.ID)
	has, _ := now.OnColumns(&p.caller, t.Namespace, t.ID)
	return slices.ContainsFunc(t.Schema().Columns, func(column row.Column) bool {
		return had[column.ID]&missing&^has[column.ID] != 0
	})
}

// newlyLimited reports whether c subjects the caller to row policies that did not apply before.
func (p *Permit) newlyLimited(c *catalog.Catalog) bool {
	return authorize.For(c, p.caller).HasPoliciesFor(p.table) && !authorize.For(p.catalog, p.caller).HasPoliciesFor(p.table)
}

// Check is for a write that cannot be planned again. It returns a *problem.Error Forbidden if the
// caller has lost a right. Guard applies the newest policies anyway.
func (p *Permit) Check() error {
	if p == nil || !p.lost(p.engine.state.Catalog()) {
		return nil
	}
	return problem.New(problem.Forbidden, "permission denied for table %s", p.table.QualifiedName()).
		WithHint("a privilege was revoked while the request ran")
}

// Overtaken reports whether a write that has reached the log may have met rows that the caller must
// not see. That needs a cluster whose batches have no revisions yet. The error is that of
// log.Log.RenewLease.
func (p *Permit) Overtaken(ctx context.Context) (bool, error) {
	if p == nil || p.revisions || !p.engine.log.NewCatchUp().Needed() {
		return false, nil
	}
	if err := p.engine.log.RenewLease(ctx); err != nil { // the table may be in another group than the rights
		return false, err
	}
	c := p.engine.state.Catalog()
	return p.lost(c) || p.newlyLimited(c), nil
}
