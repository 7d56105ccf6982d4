package expiry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
)

// updateViews pauses or resumes the ttl of all materialized views.
func (c *Control) updateViews(ctx context.Context, pause bool) error {
	if !slices.ContainsFunc(c.o.State.Catalog().AllTables(), hasTTL) {
		return nil
	}
	tasks, err := manifest.InView(c.o.State, func(v *materializer.View) ([]mutation.Mutation, error) { return viewTasks(v, pause) })
	if err != nil || len(tasks) == 0 {
		return err
	}
	if err := c.o.Writer.Require(ctx, feature.Conversions, "pausing the ttl of a materialized view"); err != nil {
		return err
	}
	var errs []error
	for _, task := range tasks {
		err := c.write(ctx, task)
		if err != nil && !problem.Is(err, problem.VersionConflict) && !problem.Is(err, problem.UnknownTable) { // replaced or dropped
			errs = append(errs, fmt.Errorf("update the ttl of a materialized view: %w", err))
		}
	}
	return errors.Join(errs...)
}

func hasTTL(t *catalog.Table) bool {
	return t.IsMaterialized() && slices.ContainsFunc(t.Derived.Generations(), func(g *catalog.Generation) bool { return g.TTL > 0 })
}

// viewTasks returns a task for each running generation whose ttl is not in the wanted state.
func viewTasks(v *materializer.View, pause bool) (tasks []mutation.Mutation, _ error) {
	kind := matview.ResumeTTL
	if pause {
		kind = matview.PauseTTL
	}
	for _, t := range v.Catalog().AllTables() {
		if !hasTTL(t) {
			continue
		}
		for _, g := range t.Derived.Generations() {
			s, err := v.ViewStatus(t, g)
			if err != nil {
				return nil, err
			}
			if s.Started && !s.Stopped && s.Role != matview.Retired && s.PausedTTL != pause {
				task := matview.Task{Kind: kind, Generation: g.Number}
				tasks = append(tasks, task.Mutation(t))
			}
		}
	}
	return tasks, nil
}
