package maintain

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
)

// errSourceUnbuilt delays a view that one transaction has created or refreshed together with its source.
var errSourceUnbuilt = problem.New(problem.VersionConflict, "a source is still being built")

// start proposes the first task.
func (r *round) start(ctx context.Context) error {
	c := r.view.Catalog()
	if r.initial == nil {
		r.initial = c
	}
	for _, t := range c.DerivedTables() {
		if (t.Derived.Active == nil || r.followsRefresh(t)) && slices.ContainsFunc(c.DerivedFrom(t), func(d *catalog.Table) bool { return d.ID == r.table.ID }) {
			return errSourceUnbuilt
		}
	}
	r.initial = nil
	if matview.IsFollowed(c, r.table, r.generation) { // before the backfill passes any row to the ttl
		return r.propose(ctx, matview.Task{Kind: matview.Follow})
	}
	return r.work(ctx)
}

// followsRefresh reports whether a manual refresh must wait for that of t, if t is one of its sources.
// It ignores the refreshes that began later, which could delay it forever.
func (r *round) followsRefresh(t *catalog.Table) bool {
	old := r.initial.TableByID(t.ID)
	if r.generation.Refresh != catalog.ManualRefresh || old == nil || old.Derived == nil {
		return false
	}
	g := t.Derived.Generation(old.Derived.Last)
	if g == nil || g == t.Derived.Previous || g.Refresh != catalog.ManualRefresh {
		return false
	}
	s, err := r.view.ViewStatus(t, g)
	return err != nil || !s.Stopped && (g == t.Derived.Next || !s.Serves())
}

// skipsHistory reports whether the existing rows of streams cannot affect what the generation writes.
func (r *round) skipsHistory() bool {
	g := r.generation
	return g.Start != catalog.FromScratch && (dataflow.IsStateless(g.Plan) || dataflow.IsExtension(g.Plan))
}

// discardsFirstResult reports whether a stream or a queue is still passing its existing rows to a muted
// sink. Readers would have to wait for that after the activation.
func (r *round) discardsFirstResult() bool {
	return r.status.Role == matview.Waiting && (r.table.AppendsResults() || r.generation.KeepsRows) && r.status.Published == 0
}

// handoverBudget returns the least work for a task. Before a handover, a generation must not merely keep
// up with its writers but become idle.
func (r *round) handoverBudget() int64 {
	d := r.table.Derived
	awaited := d.Previous != nil || d.Next != nil && d.Next.Start == catalog.FromPrevious || r.status.Role == matview.Waiting
	if !awaited || !r.status.Filled(r.generation) {
		return 0
	}
	return matview.CatchUpBudgets * r.generation.Budget
}

// followHandover does the leader's part of a handover, and reports whether that ends the round. Apply
// attempts the handover whenever it updates the view, so one task after the activation is enough.
func (r *round) followHandover(ctx context.Context) (done bool, err error) {
	d := r.table.Derived
	if r.generation == d.Active && r.status.Role == matview.Waiting && !r.prompted {
		err = r.work(ctx)
		r.prompted = err == nil
		return true, err
	}
	if r.generation == d.Active && d.Frozen != nil && (r.status.Stopped || r.status.Serves()) {
		if r.status.Busy() { // a change of the catalog may have to wait
			return false, nil
		}
		return true, r.redefine(ctx, ddl.WithoutPrevious(r.table))
	}
	if r.generation != d.Previous {
		return false, nil
	}
	active, err := r.view.ViewStatus(r.table, d.Active)
	if err == nil && (active.Stopped || active.Serves()) {
		return true, r.redefine(ctx, ddl.WithoutPrevious(r.table))
	}
	if r.status.Role != matview.Retired {
		return false, err
	}
	r.status = matview.Status{} // nothing is due
	return true, err
}

// meet lowers the ends of a source to the offsets of the other generation of a handover. The one that is
// ahead thus waits for the other, although the source keeps growing.
func (f *feeder) meet(source *catalog.Table, own, ends []log.Offset) error {
	d := f.table.Derived
	other := d.Previous
	if f.generation == other {
		other = d.Active
	}
	if other == nil || f.status.Feeding { // an interrupted feed must reach one position of all sources
		return nil
	}
	s, err := f.view.ViewStatus(f.table, other)
	if err != nil || s.Role == matview.Retired {
		return err
	}
	for p, at := range s.Fed(other, source.ID) {
		f.meeting, f.delayed = true, f.delayed || s.Feeding || at > ends[p]
		ends[p] = min(ends[p], max(at, own[p]))
	}
	return nil
}

// redefine replaces the definition of the table.
func (r *round) redefine(ctx context.Context, t *catalog.Table) error {
	ms, err := ddl.Edit(r.view.Catalog()).ReplaceTable(t, clock.Micros(r.Clock)).Result()
	if err == nil {
		_, err = r.Writer.Write(ctx, &mutation.Batch{Mutations: ms})
	}
	r.proposed = true
	return err
}
