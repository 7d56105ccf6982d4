package rekey

import (
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/ddl"
)

// This file decides what happens to the materialized views and queues of the table.

// readers returns the derived tables that continue with their state, and those that must be created again.
func (r *Change) readers(c *catalog.Catalog) (continued, restarted []*catalog.Table) {
	dropped := []string{r.Old.QualifiedName()}
	for _, v := range slices.Backward(c.DependentViews(dropped[0], nil)) {
		uses := func(name string) bool {
			_, ok := v.UseOf(name)
			return ok
		}
		switch {
		case !slices.ContainsFunc(dropped, uses):
		case v.Table == nil:
			dropped = append(dropped, v.QualifiedName())
		case r.continues(c, v.Table, restarted):
			continued = append(continued, v.Table)
		default:
			dropped, restarted = append(dropped, v.QualifiedName()), append(restarted, v.Table)
		}
	}
	return continued, restarted
}

// continues reports whether the state of a derived table is also valid for the copy.
func (r *Change) continues(c *catalog.Catalog, t *catalog.Table, restarted []*catalog.Table) bool {
	for _, g := range t.Derived.Generations() {
		for port, s := range g.Sources {
			if slices.ContainsFunc(restarted, func(o *catalog.Table) bool { return o.ID == s.Table }) ||
				s.Table == r.Old.ID && (!r.ignoresKey(t, g, port) || !r.hasAllRows(c, t, g)) {
				return false
			}
		}
	}
	return r.Writer.Has(feature.Recovery)
}

// hasAllRows reports whether a generation of t has no position in the old table.
func (r *Change) hasAllRows(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation) bool {
	if t.IsNew() {
		return true
	}
	s, err := r.Materializer.Readiness().ViewStatus(t, g)
	return err == nil && (s.Stopped || s.Filled(g) && c.GroupOf(log.Partition{Table: t.ID}) == c.GroupOf(log.Partition{Table: r.Old.ID}))
}

// ignoresKey reports whether a generation of t neither stores the keys of a source nor relies on them.
func (r *Change) ignoresKey(t *catalog.Table, g *catalog.Generation, port int) bool {
	var plan dataflow.Plan
	columns, s := g.Sources[port].Columns, r.Old.Schema()
	if json.Unmarshal(g.Plan, &plan) != nil || slices.ContainsFunc(columns, func(id int64) bool { return id < 0 }) {
		return false
	}
	readsKey := !slices.ContainsFunc(s.Key, func(i int) bool { return !slices.Contains(columns, int64(s.Columns[i].ID)) })
	use := keyUseOf(plan.Root, port, readsKey)
	return use == unused || use == passed && t.IsQueue()
}

// keyUse tells what an operator and its inputs do with the keys of a source.
type keyUse int

const (
	unused keyUse = iota
	passed        // they identify its output rows
	stored
)

func keyUseOf(n *flowplan.Node, port int, readsKey bool) (use keyUse) {
	if n.Op == flowplan.Source && n.Source == port {
		return passed
	}
	for _, in := range n.Inputs {
		use = max(use, keyUseOf(in, port, readsKey))
	}
	if use != passed || slices.Contains([]flowplan.Op{flowplan.Filter, flowplan.Project, flowplan.Union, flowplan.Expand}, n.Op) {
		return use
	}
	// The key of a view omits the group keys that depend on a primary key.
	if n.Op == flowplan.Group && (!readsKey || len(n.Keys) < 2) && !slices.ContainsFunc(n.Aggregates, keepsRows) {
		return unused
	}
	return stored
}

func keepsRows(a flowplan.Aggregate) bool {
	return !slices.Contains([]string{"count", "sum", "avg"}, a.Func)
}

// restart implements ddl.Substitution.Restart.
func (r *Change) restart(c *catalog.Catalog, view *catalog.Table) (*catalog.Table, error) {
	def, err := r.Restart(c, view)
	if p := problem.As(err); p != nil {
		if authorize.For(r.Catalog(r.Materializer), r.Caller).RequireOwner(view.Object()) != nil {
			return nil, errView
		}
		err = problem.New(p.Code, "materialized view %s cannot be created again: %s", view.QualifiedName(), p.Message)
	}
	if err != nil {
		return nil, err
	}
	ends, err := r.endsOf(view)
	if err != nil {
		return nil, err
	}
	at := r.Log.Position().Part(c.GroupOf(log.Partition{Table: view.ID})).Index
	ddl.SucceedView(view, def, ends, at, clock.Micros(r.Clock))
	return def, nil
}
