package expiry

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
)

// callUpdate makes a group apply the current state of expiry to its views.
const callUpdate groupcall.Name[groupcall.None, groupcall.None] = "update the ttl of views"

func (c *Control) serveUpdate(ctx context.Context, g log.GroupID, none groupcall.None) (groupcall.None, error) {
	r, err := readRecord(c.o.State)
	if err != nil {
		return none, err
	}
	return none, c.updateViews(ctx, log.GroupSet(0).With(g), r.isPaused())
}

// updateAllViews is updateViews for all groups.
func (c *Control) updateAllViews(ctx context.Context, pause bool) error {
	cat, elsewhere := c.o.State.Catalog(), log.GroupSet(0)
	for _, t := range cat.DerivedTables() {
		if hasTTL(t) && !cat.Serves(t.ID) {
			elsewhere = elsewhere.With(cat.GroupOf(log.Partition{Table: t.ID}))
		}
	}
	errs := []error{c.updateViews(ctx, cat.Served(), pause)}
	for g := range elsewhere.All() {
		_, err := callUpdate.Call(ctx, c.o.Log.Placement(), g, groupcall.None{})
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// updateViews pauses or resumes the ttl of the materialized views in the served ones of some Raft groups.
func (c *Control) updateViews(ctx context.Context, groups log.GroupSet, pause bool) error {
	if !slices.ContainsFunc(c.o.State.Catalog().AllTables(), hasTTL) {
		return nil
	}
	tasks, err := manifest.InView(c.o.State, func(v *materializer.View) ([]mutation.Mutation, error) { return viewTasks(v, groups, pause) })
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
func viewTasks(v *materializer.View, groups log.GroupSet, pause bool) (tasks []mutation.Mutation, _ error) {
	kind := matview.ResumeTTL
	if pause {
		kind = matview.PauseTTL
	}
	for _, t := range v.Catalog().AllTables() {
		if !hasTTL(t) || !(groups & v.Served()).Has(v.Catalog().GroupOf(log.Partition{Table: t.ID})) {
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
