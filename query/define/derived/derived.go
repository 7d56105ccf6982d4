// Package derived defines, replaces and rebuilds materialized views and queues. It stores a generation
// in the catalog, and waits while package maintain builds it.
package derived

import (
	"context"
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/freshness"
)

// Definer runs one statement.
type Definer struct {
	*proposal.Definition
	Reads        *read.Engine
	TableOptions *option.Tables
	// CreateTable returns the mutations that create a table of the caller.
	CreateTable func(context.Context, *catalog.Catalog, *catalog.Table, parse.TableName) ([]mutation.Mutation, error)
}

// derive checks and plans a definition. It returns nil if IF NOT EXISTS applies.
func (s *Definer) derive(ctx context.Context, st parse.CreateDerived) (_ *derivation, err error) {
	if st.Empty && !s.Translated {
		return nil, problem.New(problem.Unsupported, "WITH NO DATA is not supported for a materialized view").At(1)
	}
	st = withoutDumpOptions(st)
	cat, name := s.Catalog(s.Materializer), st.Table.Table
	if err := s.MayCreateIn(cat, s.NamespaceOf(name)); err != nil {
		return nil, err
	}
	if err := s.requireBuilds(ctx); err != nil {
		return nil, err
	}
	d := &derivation{Definer: s, CreateDerived: st, catalog: cat}
	if exists := cat.HasTable(s.NamespaceOf(name), name.Name); exists && st.Table.IfNotExists {
		return nil, nil
	} else if exists && st.Replace {
		if d.old, err = s.ownDerived(cat, name, st.Queue); err != nil {
			return nil, err
		}
	}
	if err = d.define(ctx); d.fallsBack(err) {
		return d.withManualRefresh(ctx, problem.As(err))
	}
	return d, err
}

// requireBuilds checks the feature version. A transaction can start several builds that depend on each
// other, which the leader must put in order.
func (s *Definer) requireBuilds(ctx context.Context) error {
	if s.Definitions != nil {
		return s.Writer.Require(ctx, feature.Pipelines, parse.CommandOf(s.Text).Tag+" in a transaction")
	}
	return s.Writer.Require(ctx, feature.DerivedTables, parse.CommandOf(s.Text).Tag)
}

// Create defines a materialized view or a queue, and waits until it has all existing rows.
// The backfill continues if the client disconnects.
func (s *Definer) Create(ctx context.Context, st parse.CreateDerived) (sum result.Summary, err error) {
	d, err := s.derive(ctx, st)
	if d == nil || err != nil {
		return sum, err
	}
	cat, name := d.catalog, st.Table.Table
	if err := s.TableOptions.Require(ctx, &d.table.Options); err != nil {
		return sum, err
	}
	var warnings []string
	_, err = s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if c.Version() != cat.Version() {
			return nil, restart.ErrCatalogChanged
		}
		edit := ddl.Edit(c)
		warnings = d.prepare(c, edit)
		if d.old != nil {
			return edit.ReplaceTable(d.replacement(), s.Now).Result()
		}
		return edit.Add(s.CreateTable(ctx, c, ddl.WithNext(d.table, &d.generation), name)).Result()
	})
	needsRows := !st.Empty || s.Transaction() == nil
	if err == nil && needsRows && (!d.inPlace || d.generation.Number == d.old.Derived.Last) { // otherwise Last was cancelled earlier
		sum, err = s.awaitBuilt(ctx, name)
	}
	sum.Warnings = slices.Concat(d.warnings, sum.Warnings, warnings)
	return sum, err
}

// prepare adds the mutations that precede the new generation. edit has started from before.
func (d *derivation) prepare(before *catalog.Catalog, edit *ddl.Editor) (warnings []string) {
	c := edit.Catalog
	if d.old != nil && c.HasRowSecurity(d.old) {
		warnings = ProtectDependents(d.Definition, edit, d.old)
	}
	for _, source := range d.generation.Sources {
		if t := c.TableByID(source.Table); !t.IsPrivate() && t == before.TableByID(t.ID) {
			edit.ExpectUnchanged(t)
		}
	}
	return warnings
}

// ownDerived returns a queue, or else a materialized view, if the caller owns it.
func (s *Definer) ownDerived(c *catalog.Catalog, name parse.TableName, queue bool) (*catalog.Table, error) {
	t, err := s.OwnTable(c, name)
	switch {
	case err != nil:
	case queue && !t.IsQueue():
		err = problem.New(problem.Unsupported, "%s is a %s, not a queue", t.QualifiedName(), t.Noun())
	case !queue && !t.IsMaterialized():
		err = problem.New(problem.Unsupported, "%s is a %s, not a materialized view", t.QualifiedName(), t.Noun())
	}
	return t, call.At(err, name.Position)
}

// Rebuild computes a materialized view again with its current query, or cancels a rebuild.
func (s *Definer) Rebuild(ctx context.Context, st parse.Rebuild) (result.Summary, error) {
	if err := s.requireBuilds(ctx); err != nil {
		return result.Summary{}, err
	}
	s.awaitRefresh(ctx, st)
	sum, err := s.Alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.ownDerived(c, st.View, false)
		if err == nil && !st.Cancel {
			err = freshness.Inspect(c, nil, s.Caller, freshness.NameOf(t)).Err()
		}
		if err == nil && !st.Cancel {
			if g := t.Derived.Generations()[0]; g.Refresh > 0 {
				err = s.checkSettings(c, c.OwnerOf(t.Object()), Reach(c, g).Tables)
			}
		}
		switch {
		case err != nil:
			return nil, err
		case t.IsPrivate() && t.Derived.Next != nil && !st.Cancel: // the commit builds it anyway
			return nil, nil
		case t.Derived.Active == nil:
			return nil, errBeingBuilt(t)
		case st.Cancel && t.Derived.Next == nil:
			return nil, nil
		case st.Cancel:
			return ddl.Edit(c).ReplaceTable(ddl.WithNext(t, nil), s.Now).Result()
		case t.Derived.Next != nil && !isRefreshing(t): // a newer refresh replaces an unfinished one
			return nil, problem.New(problem.InvalidDefinition, "%s is already being rebuilt", t.QualifiedName()).WithHint("ALTER MATERIALIZED VIEW ... CANCEL cancels that")
		case t.Derived.Active.Outdated != nil:
			edit := ddl.Edit(c)
			_, err := s.replan(ctx, c, edit, t)
			return edit.Add(nil, err).Result()
		case t.Kind == catalog.Stream && s.Translated: // it is current, and a dump ends with this statement
			return nil, nil
		case t.Kind == catalog.Stream:
			return nil, problem.New(problem.Unsupported, "%s is a stream, so its rows cannot be replaced", t.QualifiedName()).
				WithHint("CREATE OR REPLACE MATERIALIZED VIEW changes the query for its later rows")
		}
		g, err := s.repeated(c, t)
		if err != nil {
			return nil, err
		}
		return ddl.Edit(c).ReplaceTable(ddl.WithNext(t, g), s.Now).Result()
	})
	if err != nil || st.Cancel {
		return sum, err
	}
	return s.awaitBuilt(ctx, st.View)
}

// isRefreshing reports whether the next generation of t only repeats the active one.
func isRefreshing(t *catalog.Table) bool {
	if t.Derived.Next == nil || t.Derived.Active == nil {
		return false
	}
	next := *t.Derived.Next
	next.Number = t.Derived.Active.Number
	return reflect.DeepEqual(&next, t.Derived.Active)
}

// awaitRefresh lets a running refresh finish before st starts another. A transaction cannot wait, because
// its locks may block that refresh.
func (s *Definer) awaitRefresh(ctx context.Context, st parse.Rebuild) {
	if st.Cancel || s.Transaction() != nil {
		return
	}
	if t, err := s.ownDerived(s.Materializer.Catalog(), st.View, false); err == nil && isRefreshing(t) {
		_, _ = s.awaitGeneration(ctx, t) // its own statement reports a failure
	}
}

// CheckAlterable rejects changes to the columns and constraints of a derived table.
func CheckAlterable(t *catalog.Table, actions []parse.Alteration) error {
	allowed := []parse.AlterationKind{parse.SetOptions, parse.ResetOptions, parse.RenameTable, parse.SetRowSecurity}
	if t.Derived == nil || !slices.ContainsFunc(actions, func(a parse.Alteration) bool { return !slices.Contains(allowed, a.Kind) }) {
		return nil
	}
	return problem.New(problem.Unsupported, "%s is a %s: its query defines its columns and constraints", t.QualifiedName(), t.Noun())
}

// mayRefreshAs returns an error unless the caller may control a refresh that runs as owner. Membership
// is not enough, because a role is subject to other row policies than its members.
func (s *Definer) mayRefreshAs(owner string) error {
	if s.Caller.Admin || owner == s.Caller.Name && !s.Caller.Login.Foreign && s.Caller.Login.Scope == nil {
		return nil
	}
	return problem.New(problem.Forbidden, "%s cannot define a refresh that runs as %q", s.Caller.Describe(), owner).
		WithHint("ask an administrator")
}
