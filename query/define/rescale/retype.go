package rescale

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/policy"
)

// Retype calls alter, which gives a column of numbers another such type in the transaction. The views, queues
// and policies that read the column are set aside meanwhile, and then adapted as after growth. The
// transaction must be the only writer of the table.
func (g Grower) Retype(ctx context.Context, table log.TableID, column string, alter func() error) error {
	c := g.Transaction().Catalog()
	t, readers := c.TableByID(table), newFollower(g, c)
	if err := readers.setAside(ctx, t, column); err != nil {
		return err
	}
	if err := alter(); err != nil {
		return err
	}
	if err := readers.followPolicies(ctx, t, column); err != nil {
		return err
	}
	if err := readers.follow(ctx, t, column); err != nil {
		return err
	}
	return readers.checkIdle()
}

// setAside removes all that would prevent a change of the type of a column. Tables that can continue keep
// their rows, and only cease to name their sources.
func (f *follower) setAside(ctx context.Context, t *catalog.Table, column string) error {
	var dropped, detached []*catalog.StoredView
	for _, v := range slices.Backward(f.before.DependentViews(t.QualifiedName(), nil)) {
		reads := slices.ContainsFunc(v.Uses, func(u catalog.ViewUse) bool {
			return f.detached[u.String()] || f.dropped[u.String()] != nil || u.String() == t.QualifiedName() && slices.Contains(u.Columns, column)
		})
		switch {
		case !reads:
		case v.Table != nil && !v.Table.IsNew() && derived.HasNoState(v.Table) && !f.readsDropped(v.Table):
			detached, f.detached[v.QualifiedName()] = append(detached, v), true
		default:
			dropped, f.dropped[v.QualifiedName()] = slices.Insert(dropped, 0, v), f.before
		}
	}
	f.retypes = true
	return f.edit(ctx, func(d *ddl.Editor) error {
		for _, p := range policy.Reading(f.before, t, column) {
			closed := *p
			closed.Using, closed.Check = refusing(p.Using), refusing(p.Check)
			d.ReplacePolicy(&closed)
		}
		for _, v := range detached {
			if err := d.ReplaceTable(ddl.WithGenerations(v.Table, detach), f.Now).Apply(); err != nil {
				return err
			}
		}
		return d.DropViews(dropped...)
	})
}

// readsDropped reports whether a source of t is a materialized view that will be created again.
func (f *follower) readsDropped(t *catalog.Table) bool {
	return slices.ContainsFunc(t.Sources(), func(s catalog.Source) bool {
		return f.dropped[f.before.TableByID(s.Table).QualifiedName()] != nil
	})
}

func detach(g *catalog.Generation) {
	g.Uses, g.Sources = nil, slices.Clone(g.Sources)
	for i := range g.Sources {
		g.Sources[i].Columns = nil
	}
}

// refusing returns the condition that stands in for one of a policy.
func refusing(condition string) string {
	if condition == "" {
		return ""
	}
	return "false"
}
