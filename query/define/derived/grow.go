package derived

import (
	"bytes"
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/resultcolumn"
)

// This file adapts views and queues to a source whose plain NUMERIC column has grown.

// Regrowth is a view or queue whose query was planned for the new scale.
type Regrowth struct {
	// Types has the new types of the columns that change, by their positions in the schema.
	Types map[int]datum.Type

	d *derivation
}

// HasNoState reports whether t has no values besides its rows, so that it can continue with another plan.
func HasNoState(t *catalog.Table) bool {
	all := t.Derived.Generations()
	g := all[0]
	return len(all) == 1 && g == t.Derived.Active && g.Outdated == nil &&
		(g.Refresh > 0 || t.AppendsResults() && len(g.Sources) == 1 && dataflow.IsStateless(g.Plan))
}

// Regrow plans t in c with a query that has the same meaning as its query in before.
func (s *Definer) Regrow(ctx context.Context, before, c *catalog.Catalog, t *catalog.Table, query string) (Regrowth, error) {
	r := Regrowth{Types: map[int]datum.Type{}, d: s.restate(c, t)}
	g := &r.d.generation
	if g.Query = query; bytes.Equal(g.Views, Reach(before, g).DigestViews()) {
		g.Views = Reach(c, g).DigestViews()
	}
	types, err := r.d.resultTypes(ctx)
	if err != nil {
		return r, err
	}
	columns := t.QueryColumns()
	if len(types) != len(columns) {
		return r, errNotAdaptable(t)
	}
	for i, column := range columns {
		if types[i].Base().Kind.IsNumeric() && !types[i].Plain().Equal(column.Type.Plain()) {
			r.Types[t.Schema().ColumnByID(column.ID)] = types[i]
		}
	}
	return r, nil
}

// resultTypes plans the query, and returns the types of its columns in the order of the table.
func (d *derivation) resultTypes(ctx context.Context) (types []datum.Type, err error) {
	g := &d.generation
	if g.Refresh == 0 {
		d.planned, err = d.planStored(d.catalog)
		return d.planned.Types, err
	}
	at := *d.Call
	at.Caller, at.Namespace = identity.Root, g.Home // the caller need not have access to the view
	plan, err := d.Reads.PlanStored(ctx, &at, d.catalog, d.catalog.RefreshedQuery(d.old, g))
	if err != nil {
		return nil, err
	}
	shown, err := d.Reads.Columns(ctx, &at, plan)
	for i := 0; i < len(shown) && err == nil; i++ {
		var t datum.Type
		if t, err = resultcolumn.Type(d.catalog, shown[i]); i == g.UserColumn {
			types = slices.Insert(types, 0, t)
		} else {
			types = append(types, t)
		}
	}
	return types, err
}

// Continued returns the definition with which a table that HasNoState keeps its rows. It is valid while
// no change of its source is in progress. The caller must check that the values fit.
func (r Regrowth) Continued() (*catalog.Table, error) {
	t, planned := r.d.old, &r.d.planned
	old, a := t.Derived.Active, ddl.Alter(t)
	for place, to := range r.Types {
		ordered := t.IsQueue() && slices.Contains(t.Derived.Queue.OrderedBy, place)
		if ordered || t.Schema().IsKey(place) || !to.FinerThan(t.Schema().Columns[place].Type) {
			return nil, errNotAdaptable(t)
		}
		if err := a.Grow(place, to); err != nil {
			return nil, err
		}
	}
	if old.Refresh == 0 && (!sameOperators(old.Plan, planned.Plan) || !slices.Equal(old.Sources[0].Columns, planned.Sources[0].Columns)) {
		return nil, errNotAdaptable(t)
	}
	return ddl.WithGenerations(a.Table(), func(g *catalog.Generation) {
		g.Query, g.Views, g.Plan = r.d.generation.Query, r.d.generation.Views, planned.Plan
	}), nil
}

// sameOperators reports whether two plans differ at most in their types and expressions.
func sameOperators(a, b []byte) bool {
	var x, y dataflow.Plan
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && x.Version == y.Version && x.Inherits == nil &&
		reflect.DeepEqual(x.Lateness, y.Lateness) && sameTree(x.Root, y.Root)
}

func sameTree(a, b *flowplan.Node) bool {
	return a.Op == b.Op && slices.EqualFunc(a.Inputs, b.Inputs, sameTree)
}

func errNotAdaptable(t *catalog.Table) error {
	return problem.New(problem.DependentObjects, "%s %s cannot be adapted", t.Noun(), t.QualifiedName())
}
