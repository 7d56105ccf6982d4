package read

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
)

// reading is a table or view that a query names, or the query of a view that it reads. One of
// table, view and computed is set.
type reading struct {
	table    *catalog.Table
	columns  *columnReads // of table; nil: the whole table
	view     *catalog.StoredView
	computed *duck.Computed
	whole    bool                // all rows of computed, not only those that the caller sees
	past     bool                // the query asks for earlier rows of table or view
	within   *catalog.StoredView // the view that names it; nil: the query itself does
}

// need notes what the query reads, and returns an error if the caller may not. A plan cannot lack
// the note: it is made where names become tables.
func (p *planner) need(r reading) error {
	r.within = p.within
	if !slices.Contains(p.plan.readings, r) {
		p.plan.readings = append(p.plan.readings, r)
	}
	return r.check(p.catalog, p.caller)
}

// check returns an error if the caller may not read what r names.
func (r *reading) check(c *catalog.Catalog, caller identity.Caller) error {
	if err := r.checkSelect(c, caller); err != nil || !r.past {
		return err
	}
	if r.view != nil {
		return authorize.For(c, caller).RequireViewHistory(r.view)
	}
	return authorize.For(c, caller).RequireHistory(r.table)
}

func (r *reading) checkSelect(c *catalog.Catalog, caller identity.Caller) error {
	switch {
	case r.table != nil && r.columns == nil:
		return authorize.For(c, caller).Require(identity.Select, r.table)
	case r.table != nil:
		return r.columns.check(c, caller, r.table)
	case r.view != nil:
		return authorize.For(c, caller).RequireOnView(caller.Reading(), r.view)
	case r.whole && !authorize.Watches(caller), !r.whole && r.computed.Shows == nil && r.computed.RowsFor == nil && r.computed.Hosted == nil:
		return authorize.DeniedSystem(r.computed.Namespace + "." + r.computed.Name)
	}
	return nil
}

// CheckRights returns an error if the caller may not read now what a plan reads. Planning has asked
// the same, but perhaps for another caller, or before a grant was revoked. What a view reads is a
// matter of its owner's rights, not of the caller's.
func (e *Engine) CheckRights(of *call.Call, p *Plan) error {
	c, caller := of.Catalog(e.Materializer), of.Caller
	for i := range p.readings {
		if err := p.readings[i].checkReader(c, caller); err != nil {
			return err
		}
	}
	if !of.FiltersRows() && slices.ContainsFunc(p.readings, func(r reading) bool {
		return r.table != nil && (authorize.For(c, caller).HasPoliciesFor(r.table) || r.within != nil && authorize.For(c, authorize.PolicySubject(c, r.within)).HasPoliciesFor(r.table))
	}) {
		return call.ErrRowSecurity
	}
	return nil
}

// NeedsRights reports whether the query reads a table or a view.
func (p *Plan) NeedsRights() bool { return len(p.readings) > 0 }

// CheckRevoked returns an error if the caller has lost a privilege that a running query needs. It
// ignores objects that are no longer in c, because their grants were dropped with them.
func (p *Plan) CheckRevoked(c *catalog.Catalog, caller identity.Caller) error {
	if c.Version() == p.catalog {
		return nil
	}
	gone := func(v *catalog.StoredView) bool { return v != nil && c.StoredView(v.Namespace, v.Name) == nil }
	for _, r := range p.readings {
		if r.table != nil && c.TableByID(r.table.ID) == nil || gone(r.view) || gone(r.within) {
			continue
		}
		if r.within != nil { // it may have another owner by now
			r.within = c.StoredView(r.within.Namespace, r.within.Name)
		}
		if err := r.checkReader(c, caller); err != nil {
			return err
		}
	}
	return nil
}

// checkReader is check for the caller or, within a view, for the view's owner.
func (r *reading) checkReader(c *catalog.Catalog, caller identity.Caller) error {
	if r.within == nil || r.within.Invoker {
		return r.check(c, authorize.ViewReader(c, r.within, caller))
	}
	if err := r.check(c, authorize.ViewOwner(c, r.within)); err != nil {
		return ownerDenied(r.within, err)
	}
	return nil
}

// ownerDenied says that a view cannot be read any more because of its owner's rights. It does not
// name what the view reads.
func ownerDenied(v *catalog.StoredView, err error) error {
	return problem.New(problem.Forbidden, "permission denied for view %s", v.QualifiedName()).
		WithHint("its owner %q may not read everything that the view reads", v.Owner).Because(err)
}

// computed returns the computed tables that a plan reads: with all rows, or with those alone that
// the caller sees.
func (p *Plan) computed(whole bool) (all []*duck.Computed) {
	for _, r := range p.readings {
		if r.computed != nil && r.whole == whole && !slices.Contains(all, r.computed) {
			all = append(all, r.computed)
		}
	}
	return all
}
