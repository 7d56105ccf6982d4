package derived

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

const hiddenCause = "only its owner and administrators may see the cause"

func errBeingBuilt(t *catalog.Table) error {
	return problem.New(problem.InvalidDefinition, "%s is still being built", t.QualifiedName()).WithReason(problem.Incomplete).
		WithHint("DROP %s cancels that", strings.ToUpper(t.Noun()))
}

func errBuildCancelled(name any) error {
	return problem.New(problem.Cancelled, "the build of %s was cancelled by another statement", name)
}

// awaitView waits until done reports true for a derived table, or the table is dropped.
func (s *Definer) awaitView(ctx context.Context, id log.TableID, done func(*catalog.Table) (bool, error)) error {
	for {
		changed := s.Materializer.Readiness().ViewChanged(id)
		t := s.Materializer.Catalog().TableByID(id)
		if t == nil {
			return nil
		}
		if ok, err := done(t); ok || err != nil {
			return err
		}
		select {
		case <-changed:
		case <-time.After(time.Second):
		case <-ctx.Done():
			return problem.New(problem.Timeout, "%s is still being built", t.QualifiedName()).
				WithHint("the build continues; system.materialized_views shows its progress").Because(ctx.Err())
		}
	}
}

// awaitBuilt waits until the newest generation of a derived table writes its rows, and removes one that
// has failed. In a transaction, the build starts at the commit.
func (s *Definer) awaitBuilt(ctx context.Context, name parse.TableName) (sum result.Summary, _ error) {
	if s.Transaction() != nil {
		return sum, s.rehearse(ctx, name)
	}
	t, err := s.Materializer.Catalog().Table(s.NamespaceOf(name), name.Name)
	if err != nil || t.Derived == nil {
		return sum, errBuildCancelled(name)
	}
	if sum.Warnings, err = s.awaitGeneration(ctx, t); problem.Is(err, problem.InvalidDefinition) {
		err = problem.As(err).Because(s.abandon(ctx, t.ID, t.Derived.Last))
	}
	return sum, err
}

// AwaitBuilds waits for the views and queues that a committed transaction has defined in its catalog c.
// It reports a failure as a warning, because the commit has succeeded.
func (s *Definer) AwaitBuilds(ctx context.Context, c *catalog.Catalog) (warnings []string) {
	return s.awaitAll(ctx, slices.DeleteFunc(c.DerivedTables(), func(t *catalog.Table) bool { return !c.AwaitsBuild(t) }))
}

// AwaitRestarts waits for the views that depend on t. It skips those that another statement replaces.
func (s *Definer) AwaitRestarts(ctx context.Context, t *catalog.Table) (warnings []string) {
	for _, view := range s.Materializer.Catalog().DerivedFrom(t) {
		if more := s.awaitAll(ctx, []*catalog.Table{view}); len(more) > 0 && s.Materializer.Catalog().TableByID(view.ID) != nil {
			return more // the others may depend on it
		}
	}
	return nil
}

func (s *Definer) awaitAll(ctx context.Context, tables []*catalog.Table) (warnings []string) {
	for _, t := range tables {
		more, err := s.awaitGeneration(ctx, t)
		if err != nil { // the others may depend on it
			return append(warnings, cmp.Or(problem.As(err), problem.As(errBeingBuilt(t))).Message)
		}
		warnings = append(warnings, more...)
	}
	return warnings
}

// awaitGeneration waits for the newest generation of t. The error is InvalidDefinition if it has stopped.
func (s *Definer) awaitGeneration(ctx context.Context, t *catalog.Table) (warnings []string, _ error) {
	var state buildState
	number, built := t.Derived.Last, false
	awaited := t.Derived.Generation(number)
	err := s.awaitView(ctx, t.ID, func(t *catalog.Table) (_ bool, err error) {
		g := t.Derived.Generation(number)
		for _, later := range t.Derived.Generations() {
			if g == nil && awaited != nil && later.Number > number && later.Query == awaited.Query { // a refresh has overtaken it
				g = later
			}
		}
		if g == nil {
			return true, nil
		}
		if state, err = s.buildStateOf(ctx, t, g); err != nil || state.Stopped {
			return true, cmp.Or(err, s.buildFailure(t, g, state.Cause))
		}
		built = state.Serves && !t.Derived.IsSwitching()
		return built, nil
	})
	if !built {
		return nil, cmp.Or(err, errBuildCancelled(t.QualifiedName()))
	}
	if state.HasErrors {
		warnings = []string{"rows are left out because of errors; see system.view_errors"}
	}
	return warnings, err
}

func (s *Definer) buildFailure(t *catalog.Table, g *catalog.Generation, cause string) error {
	owner := s.Materializer.Catalog().OwnerOf(t.Object())
	if g.Refresh > 0 && s.mayRefreshAs(owner) != nil {
		cause = hiddenCause // it can quote source rows
	}
	return problem.New(problem.InvalidDefinition, "%s cannot be built: %s", t.QualifiedName(), cause)
}

// abandon removes a generation that has failed before it became active.
func (s *Definer) abandon(ctx context.Context, id log.TableID, number uint32) error {
	return s.CleanUp(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t := c.TableByID(id)
		switch {
		case t == nil || t.Derived.Next == nil || t.Derived.Next.Number != number:
			return nil, nil
		case t.Derived.Active == nil:
			return ddl.Edit(c).DropTable(t, false).Result()
		}
		return ddl.Edit(c).ReplaceTable(ddl.WithNext(t, nil), s.Now).Result()
	})
}
