package rescale

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// follower adapts the views and queues that read a grown column, directly or indirectly. One without
// state continues with a new plan. The state of another has values of the old scale, so it is built again.
type follower struct {
	Grower
	before *catalog.Catalog // in which the column has its old type

	changed map[string][]string // the columns with new types, by table or view
	aside   map[string]bool     // see derived.Definer.SetAside

	continued []*catalog.Table
	columns   []bounded // of continued
}

func newFollower(g Grower, before *catalog.Catalog) *follower {
	return &follower{Grower: g, before: before, changed: map[string][]string{}, aside: map[string]bool{}}
}

func (f *follower) follow(ctx context.Context, t *catalog.Table, column string) error {
	f.changed[t.QualifiedName()] = []string{column}
	for _, v := range slices.Backward(f.before.DependentViews(t.QualifiedName(), nil)) {
		var err error
		switch {
		case !f.affects(v):
		case v.Table == nil:
			err = f.plainView(ctx, *v)
		default:
			err = f.derivedTable(ctx, v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *follower) affects(v *catalog.StoredView) bool {
	return f.aside[v.QualifiedName()] || slices.ContainsFunc(v.Uses, func(u catalog.ViewUse) bool {
		changed := f.changed[u.String()]
		inlined := v.Table != nil && changed != nil && f.before.StoredView(u.Namespace, u.Name) != nil
		return inlined || slices.ContainsFunc(u.Columns, func(name string) bool { return slices.Contains(changed, name) })
	})
}

func (f *follower) edit(ctx context.Context, change func(*ddl.Editor) error) error {
	return proposal.AddTo(ctx, f.Transaction(), proposal.Edited(change))
}

func (f *follower) retranslate(v *catalog.StoredView, query string) (string, error) {
	query, err := pgsql.RetranslateView(query, v.Table != nil, f.Options(f.before), f.Options(f.Transaction().Catalog()))
	if err != nil {
		return "", obstacle("%s %s cannot be adapted", v.Noun(), v.QualifiedName())
	}
	return query, nil
}

func (f *follower) plainView(ctx context.Context, v catalog.StoredView) (err error) {
	if v.Query, err = f.retranslate(&v, v.Query); err != nil {
		return err
	}
	at := *f.Call
	at.Namespace = v.Home
	plan, err := f.Reads.Plan(ctx, &at, f.Transaction().Catalog(), parse.Select{Text: v.Query})
	if err != nil {
		return err
	}
	shown, err := f.Reads.Columns(ctx, &at, plan)
	if err != nil {
		return err
	}
	v.Columns = slices.Clone(v.Columns)
	for _, column := range shown {
		i := slices.IndexFunc(v.Columns, func(o catalog.ViewColumn) bool { return o.Source == column.Source })
		if i >= 0 && isNumber(column.Type) {
			if strings.HasPrefix(v.Columns[i].Type, "NUMERIC") && strings.HasPrefix(column.Type, "DECIMAL") {
				v.Columns[i].Width = 1
			}
			v.Columns[i].Type = column.Type
		}
	}
	f.changed[v.QualifiedName()] = v.ColumnNames()
	return f.edit(ctx, func(d *ddl.Editor) error { return d.CreateView(&v, true, v.Created).Err() })
}

// isNumber reports whether the type of a result is a number, or a list of those.
func isNumber(name string) bool {
	kinds := []string{"DECIMAL", "SMALLINT", "INTEGER", "BIGINT", "HUGEINT", "REAL", "FLOAT", "DOUBLE"}
	return slices.ContainsFunc(kinds, func(kind string) bool { return strings.HasPrefix(name, kind) })
}

func (f *follower) derivedTable(ctx context.Context, v *catalog.StoredView) error {
	t, name := v.Table, v.QualifiedName()
	newest := t.Derived.Generations()[0]
	continues := !f.aside[name] && !t.IsNew() && derived.HasNoState(t)
	if !continues && newest.Refresh == catalog.ManualRefresh && !t.IsNew() { // a build would change its rows
		return obstacle("%s %s would lose rows or state", v.Noun(), name)
	}
	query, err := f.retranslate(v, newest.Query)
	if err != nil {
		return err
	}
	r, err := f.Regrow(ctx, f.before, f.Transaction().Catalog(), t, query)
	if err != nil {
		return err
	}
	var columns []bounded
	for place, to := range r.Types {
		f.changed[name] = append(f.changed[name], t.Schema().Columns[place].Name)
		columns = append(columns, bounded{t, place, roomOf(to)})
	}
	if continues {
		return f.keep(ctx, t, r, columns)
	}
	return f.rebuild(ctx, v, query, columns)
}

// keep gives t the new plan and types, and leaves its rows as they are.
func (f *follower) keep(ctx context.Context, t *catalog.Table, r derived.Regrowth, columns []bounded) error {
	next, err := r.Continued()
	if err == nil && t.Derived.Active.Refresh == 0 {
		err = f.Materializer.Readiness().AwaitView(ctx, t)
	}
	for i := 0; i < len(columns) && err == nil; i++ {
		err = f.checkValues(ctx, columns[i])
	}
	if err != nil {
		return err
	}
	f.continued, f.columns = append(f.continued, t), append(f.columns, columns...)
	return f.edit(ctx, func(d *ddl.Editor) error { return d.ReplaceTable(next, f.Now).Err() })
}

// rebuild gives a view or queue a new generation. It leaves its readers set aside, for follow.
func (f *follower) rebuild(ctx context.Context, v *catalog.StoredView, query string, columns []bounded) error {
	t := v.Table
	for i := 0; i < len(columns) && !t.IsNew() && t.Derived.Active != nil; i++ {
		if err := f.checkRows(ctx, columns[i]); err != nil {
			return err
		}
	}
	readers := slices.DeleteFunc(append(f.before.DependentViews(v.QualifiedName(), nil), v), func(o *catalog.StoredView) bool { return f.aside[o.QualifiedName()] })
	for _, o := range readers {
		f.aside[o.QualifiedName()] = true
	}
	return f.edit(ctx, func(d *ddl.Editor) error {
		if err := f.SetAside(ctx, d, readers); err != nil {
			return err
		}
		return f.Rebind(ctx, f.before, d, t, query)
	})
}

// checkIdle fails if a continued table still has values that its old plan has computed.
func (f *follower) checkIdle() error {
	for _, t := range f.continued {
		s, err := f.Materializer.Readiness().ViewStatus(t, t.Derived.Active)
		if err != nil {
			return err
		}
		if !s.Stopped && (s.Busy() || s.Backlog > 0 || s.Staged > 0) {
			return errBusy
		}
	}
	return nil
}
