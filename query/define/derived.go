package define

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// CreateDerived defines a materialized view or a queue, and waits until it has all existing rows.
// The backfill continues if the client disconnects.
func (e *Engine) CreateDerived(ctx context.Context, of call.Statement, once write.Once, st parse.CreateDerived) (sum result.Summary, err error) {
	s, cat, name := &statement{e, of, once}, e.Materializer.Catalog(), st.Table.Table
	if err := s.mayCreateIn(cat, s.NamespaceOf(name)); err != nil {
		return sum, err
	}
	if err := s.Writer.Require(ctx, feature.DerivedTables, parse.CommandOf(s.Text).Tag); err != nil {
		return sum, err
	}
	d := &derivation{statement: s, CreateDerived: st, catalog: cat}
	if exists := cat.HasTable(s.NamespaceOf(name), name.Name); exists && st.Table.IfNotExists {
		return sum, nil
	} else if exists && st.Replace {
		if d.old, err = s.ownView(cat, name); err != nil {
			return sum, err
		}
	}
	if err := d.define(ctx); err != nil {
		return sum, err
	}
	if err := s.requireOptions(ctx, &d.table.Options); err != nil {
		return sum, err
	}
	var warnings []string
	_, err = s.alter(ctx, func(c *catalog.Catalog) (all []mutation.Mutation, err error) {
		if c.Version() != cat.Version() {
			return nil, duck.ErrCatalogChanged
		}
		if d.old != nil && c.HasRowSecurity(d.old) {
			if all, warnings, err = s.protectDependents(c, d.old); err != nil {
				return nil, err
			}
		}
		for _, source := range d.generation.Sources {
			m, err := c.Unchanged(c.TableByID(source.Table))
			if all = append(all, m); err != nil {
				return nil, err
			}
		}
		if d.old != nil {
			return join(all)(c.ReplaceTable(d.table.WithNext(&d.generation), s.Now))
		}
		return join(all)(s.create(ctx, c, d.table.WithNext(&d.generation), name))
	})
	if err == nil {
		sum, err = s.awaitBuilt(ctx, name)
	}
	sum.Warnings = slices.Concat(d.warnings, sum.Warnings, warnings)
	return sum, err
}

// ownView returns a materialized view if the caller owns it.
func (s *statement) ownView(c *catalog.Catalog, name parse.TableName) (*catalog.Table, error) {
	t, err := s.ownTable(c, name)
	if err == nil && !t.IsMaterialized() {
		err = problem.New(problem.Unsupported, "%s is a %s, not a materialized view", t.QualifiedName(), t.Noun())
	}
	return t, call.At(err, name.Position)
}

// Rebuild computes a materialized view again with its current query, or cancels a rebuild.
func (e *Engine) Rebuild(ctx context.Context, of call.Statement, once write.Once, st parse.Rebuild) (result.Summary, error) {
	s := &statement{e, of, once}
	sum, err := s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t, err := s.ownView(c, st.View)
		switch {
		case err != nil:
			return nil, err
		case t.Derived.Active == nil:
			return nil, problem.New(problem.InvalidDefinition, "%s is still being built", t.QualifiedName()).WithReason(problem.Incomplete).WithHint("DROP MATERIALIZED VIEW cancels that")
		case st.Cancel && t.Derived.Next == nil:
			return nil, nil
		case st.Cancel:
			return c.ReplaceTable(t.WithNext(nil), s.Now)
		case t.Derived.Next != nil:
			return nil, problem.New(problem.InvalidDefinition, "%s is already being rebuilt", t.QualifiedName()).WithHint("ALTER MATERIALIZED VIEW ... CANCEL cancels that")
		}
		if err := s.checkRebuild(t, false); err != nil {
			return nil, err
		}
		return c.ReplaceTable(t.WithNext(t.Derived.Active), s.Now)
	})
	if err != nil || st.Cancel {
		return sum, err
	}
	return s.awaitBuilt(ctx, st.View)
}

// checkRebuild returns an error if a new generation cannot replace the rows of t, or would lose
// what expired rows have contributed.
func (s *statement) checkRebuild(t *catalog.Table, force bool) error {
	if t.Kind == catalog.Stream {
		return problem.New(problem.Unsupported, "%s is a stream, so its rows cannot be replaced", t.QualifiedName()).
			WithHint("drop it and create it again; a view WITH (type = 'shared') can be replaced")
	}
	if p := s.Materializer.Catalog().CheckReplaceable(t); p != nil {
		return p
	}
	if force || t.Derived.Active == nil {
		return nil
	}
	v, err := s.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, used := range t.Derived.Active.Sources {
		source := v.Catalog().TableByID(used.Table)
		for p := 0; source != nil && p < source.Partitions; p++ {
			if start, err := v.Start(log.Partition{Table: source.ID, ID: log.PartitionID(p)}); err != nil {
				return err
			} else if start.Expired > 0 {
				return problem.New(problem.InvalidDefinition, "rebuilding %s would lose the rows that have expired from %s", t.QualifiedName(), source.QualifiedName()).
					WithHint("CREATE OR REPLACE MATERIALIZED VIEW ... WITH (force = true) accepts this")
			}
		}
	}
	return nil
}

// awaitBuilt waits until the newest generation of a derived table has published its rows.
func (s *statement) awaitBuilt(ctx context.Context, name parse.TableName) (sum result.Summary, _ error) {
	cancelled := problem.New(problem.Cancelled, "the build of %s was cancelled by another statement", name)
	t, err := s.Materializer.Catalog().Table(s.NamespaceOf(name), name.Name)
	if err != nil || t.Derived == nil {
		return sum, cancelled
	}
	for id, number := t.ID, t.Derived.Last; ; {
		changed := s.Materializer.ViewChanged(id)
		if t = s.Materializer.Catalog().TableByID(id); t == nil || t.Derived.Generation(number) == nil {
			return sum, cancelled
		}
		status, err := s.Materializer.ViewStatus(t, t.Derived.Generation(number))
		if err != nil || status.Published > 0 {
			if status.Errors > 0 {
				sum.Warnings = []string{"rows are left out because of errors; see system.view_errors"}
			}
			return sum, err
		}
		if status.Stopped {
			g, owner := t.Derived.Generation(number), s.Materializer.Catalog().OwnerOf(t.Object())
			if status.Message = status.Cause(g, owner); g.Refresh > 0 && s.mayRefreshAs(owner) != nil {
				status.Message = "only its owner and administrators may see the cause" // it can quote source rows
			}
			return sum, problem.New(problem.InvalidDefinition, "%s cannot be built: %s", t.QualifiedName(), status.Message).Because(s.abandon(ctx, id, number))
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
			return sum, problem.New(problem.Timeout, "%s is still being built", t.QualifiedName()).
				WithHint("the build continues; system.materialized_views shows its progress").Because(ctx.Err())
		}
	}
}

// abandon removes a generation that has failed before it became active.
func (s *statement) abandon(ctx context.Context, id log.TableID, number uint32) error {
	_, err := s.propose(ctx, write.Once{}, log.ProposeOptions{FreesSpace: true}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t := c.TableByID(id)
		switch {
		case t == nil || t.Derived.Next == nil || t.Derived.Next.Number != number:
			return nil, nil
		case t.Derived.Active == nil:
			return c.DropTable(t)
		}
		return c.ReplaceTable(t.WithNext(nil), s.Now)
	})
	return err
}

// checkAlterable rejects changes to the columns and constraints of a derived table.
func checkAlterable(t *catalog.Table, actions []parse.Alteration) error {
	allowed := []parse.AlterationKind{parse.SetOptions, parse.ResetOptions, parse.RenameTable, parse.SetRowSecurity}
	if t.Derived == nil || !slices.ContainsFunc(actions, func(a parse.Alteration) bool { return !slices.Contains(allowed, a.Kind) }) {
		return nil
	}
	return problem.New(problem.Unsupported, "%s is a %s: its query defines its columns and constraints", t.QualifiedName(), t.Noun())
}

// protectDependents returns the mutations that enable row security on the materialized views and
// queues that show rows of t, as if they had been created after t was protected.
func (s *statement) protectDependents(c *catalog.Catalog, t *catalog.Table) (all []mutation.Mutation, warnings []string, err error) {
	for _, dependent := range c.UnprotectedDependents(t) {
		warning := "the policies of " + t.QualifiedName() + " do not apply to " + dependent.QualifiedName() + ", whose row security is disabled"
		if dependent.RowSecurity != catalog.RowSecurityDisabled {
			a := dependent.Alter()
			a.SetRowSecurity(catalog.RowSecurityEnabled)
			if all, err = join(all)(c.ReplaceTable(a.Table(), s.Now)); err != nil {
				return nil, nil, err
			}
			warning = protectedWarning(dependent)
		}
		if c.Sees(s.Caller, dependent) {
			warnings = append(warnings, warning)
		}
	}
	return all, warnings, nil
}

func protectedWarning(t *catalog.Table) string {
	return "row security is enabled on " + t.QualifiedName() +
		" because its query reads protected rows; other users need a policy, or ALTER TABLE ... DISABLE ROW LEVEL SECURITY"
}

// mayRefreshAs returns an error unless the caller may control a refresh that runs as owner. Membership
// is not enough, because a role is subject to other row policies than its members.
func (s *statement) mayRefreshAs(owner string) error {
	if s.Caller.Admin || owner == s.Caller.Name && !s.Caller.Login.Foreign && s.Caller.Login.Scope == nil {
		return nil
	}
	return problem.New(problem.Forbidden, "%s cannot define a refresh that runs as %q", s.Caller.Describe(), owner).
		WithHint("an administrator can")
}
