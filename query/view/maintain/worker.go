package maintain

import (
	"context"
	"errors"
	"time"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/read/groupscope"
)

// worker maintains one generation.
type worker struct {
	*Options
	id generationID

	initial *catalog.Catalog // at the first attempt to start, while that is delayed

	pacer    pacer
	pursuit  pursuit
	failure  string // the last logged error
	reported bool   // the stop of the generation is logged
	prompted bool   // apply has had a task since the activation; see followHandover
}

// round is one decision of a worker, based on one snapshot.
type round struct {
	*worker
	view       *materializer.View
	table      *catalog.Table
	generation *catalog.Generation
	inputs     []matview.Input
	status     matview.Status
	proposed   bool
	delayed    bool // a source cannot be fed yet
}

func (w *worker) now() int64 { return max(clock.Micros(w.Clock), w.Log.Time()) }

// leads reports whether this node maintains the view. Earlier releases leave all views to the leader of
// the first group.
func (w *worker) leads() bool {
	if !w.Writer.Has(feature.Routines) {
		return w.Log.Leads()
	}
	return w.Log.LeadsGroup(w.Log.GroupOf(log.Partition{Table: w.id.table}))
}

// catchUp precedes the first step as a leader. A generation must start from everything that was written
// before its creation, in the groups of its sources: a purge relies on that to rebuild a view without its rows.
func (w *worker) catchUp(ctx context.Context) bool {
	c := w.Log.NewCatchUp()
	c.Limit(groupscope.OfBuild(w.Materializer, w.id.table))
	return w.Log.Groups() == 1 || c.Wait(ctx) == nil
}

// step proposes what is due, or waits until something may be.
func (w *worker) step(ctx context.Context) bool {
	if !w.Log.Leads() && w.Log.RenewLease(ctx) != nil { // its decisions depend on the catalog
		return false
	}
	changed := w.Materializer.Readiness().ViewChanged(w.id.table)
	v, err := w.Materializer.View()
	if err != nil {
		return false
	}
	r := &round{worker: w, view: v, table: v.Catalog().TableByID(w.id.table)}
	if r.table != nil && !v.IsAheadOfCatalog(r.table) {
		r.generation = r.table.Derived.Generation(w.id.number)
	}
	if r.generation != nil {
		err = r.run(ctx)
	}
	if err = errors.Join(err, v.Close()); err != nil || r.generation == nil {
		_, unserved := log.GroupsElsewhere(err) // a group is moving, or this node has yet to get a replica of a source
		outdated := unserved || problem.Is(err, problem.VersionConflict) || errors.Is(err, restart.ErrCatalogChanged)
		if err != nil && ctx.Err() == nil && !outdated && err.Error() != w.failure {
			w.failure = err.Error()
			w.Logger.Warn("the maintenance of a materialized view or queue will be retried", "table_id", w.id.table, "error", err)
		}
		return false
	}
	if w.failure = ""; !r.proposed {
		w.pacer.rest()
		r.wait(ctx, changed)
	}
	return true
}

func (r *round) run(ctx context.Context) (err error) {
	g, s := r.generation, &r.status
	if *s, err = r.view.ViewStatus(r.table, g); err != nil {
		return err
	}
	if done, err := r.followHandover(ctx); done || err != nil || s.Stopped {
		if s.Stopped && !r.reported && g == r.table.Derived.Active {
			r.reported = true
			r.Logger.Error("a materialized view or queue is stopped", "table", r.table.QualifiedName(), "cause", s.Message)
		}
		return err
	}
	r.pursue(s)
	r.inputs = matview.Inputs(r.view.Catalog(), r.table, g)
	if r.awaitsCommit() {
		return nil
	}
	if !s.Started {
		return r.start(ctx)
	}
	if r.Log.Corrected(s.Now) != s.Now && dataflow.UsesTime(g.Plan) {
		return r.stop(ctx, "it uses now() or lateness, and the time of the log was reset")
	}
	if g == r.table.Derived.Next && s.Filled(g) && !s.Feeding && s.Settled() && s.Backlog <= g.Budget && !r.discardsFirstResult() {
		return r.activate(ctx)
	}
	if r.lacksSpans() {
		return r.enableSpans(ctx)
	}
	return r.advance(ctx)
}

// advance proposes the tasks of a running generation.
func (r *round) advance(ctx context.Context) error {
	g, s := r.generation, &r.status
	if s.Followed != matview.IsFollowed(r.view.Catalog(), r.table, g) {
		return r.propose(ctx, matview.Task{Kind: matview.Follow, More: s.Feeding})
	}
	needed, err := r.needsWork()
	if err == nil && needed {
		err = r.work(ctx)
	}
	switch {
	case err != nil:
		return err
	case g.Refresh == 0:
		return r.feed(ctx)
	case !needed && r.due() <= r.now():
		return r.refresh(ctx)
	}
	return nil
}

func (r *round) statusOf(t *catalog.Table) (matview.Status, error) {
	return r.view.ViewStatus(t, t.Derived.Generations()[0])
}

// needsWork reports whether a Work task would make progress.
func (r *round) needsWork() (bool, error) {
	s := &r.status
	if busy, err := r.Materializer.Readiness().IsRescheduling(r.table); busy || err != nil {
		return busy, err
	}
	for i, in := range r.inputs {
		if c := &s.Cursors[i]; in.Scans() && !in.Replays(c) && !c.Done {
			return true, nil
		}
	}
	more, err := s.Incomplete(r.generation, r.inputs, r.view, r.statusOf)
	return s.Busy() || !more && (s.Resumption != nil || s.Unfinished(r.table, r.generation)) || s.Due() != 0 && r.due() <= r.now(), err
}

// tick is the minimum time between two tasks that only advance the time.
const tick = 100 * time.Millisecond

// due returns the time of the next refresh or tick, or 0 if there is none.
func (r *round) due() int64 {
	if r.generation.Refresh == catalog.ManualRefresh && r.status.Refreshed == 0 {
		return 1 // the first result is due at once
	}
	if interval := time.Duration(r.generation.Refresh); interval > 0 {
		return r.Log.Corrected(r.status.Refreshed) + interval.Microseconds()
	}
	if due := r.status.Due(); due != 0 {
		if due <= r.status.Now && r.status.Current() { // the last task has left state to free
			return due
		}
		return max(due, r.status.Now+tick.Microseconds())
	}
	return 0
}

// wait blocks until the status changes, a fed source grows, or some time has passed.
func (r *round) wait(ctx context.Context, changed <-chan struct{}) {
	pause, grown := time.Second, make(chan struct{}, 1)
	if r.awaitsCommit() {
		r.inputs = nil
	} else if due := r.due(); due != 0 && !r.status.Stopped {
		pause = time.Duration(min(due-r.now(), pause.Microseconds())) * time.Microsecond
	}
	for i, in := range r.inputs {
		if in.Direct || in.Table == nil || r.view.IsCommitting(in.Table.ID) {
			continue
		}
		if next := r.status.Cursors[i].Next; r.delayed || len(next) == 0 {
			pause = min(pause, tick/10)
		} else {
			for p, offset := range next {
				if stop, err := r.Log.AfterEnd(log.Partition{Table: in.Table.ID, ID: log.PartitionID(p)}, offset, func() { signal(grown) }); err == nil {
					defer stop()
				}
			}
		}
	}
	select {
	case <-changed:
	case <-grown:
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// pursue applies until a build is complete. Its last step, the switch, needs idle generations.
func (r *round) pursue(s *matview.Status) {
	if d := r.table.Derived; r.generation == d.Next || d.IsSwitching() {
		r.pursuit.observe(s, r.generation.Budget)
	} else {
		r.pursuit = pursuit{}
	}
}

// budget returns the work for one task.
func (r *round) budget() int64 {
	return max(r.pacer.budget(r.Clock.Now(), r.generation.Budget, r.status.Backlog), r.handoverBudget(), r.pursuit.budget)
}

func (r *round) work(ctx context.Context) error {
	return r.propose(ctx, matview.Task{Kind: matview.Work})
}

// propose completes a task and waits until it is applied.
func (r *round) propose(ctx context.Context, k matview.Task) error {
	k.Generation, k.Sequence, k.Budget = r.id.number, r.status.Sequence, r.budget()
	began := r.Clock.Now()
	// The commit fence keeps a backup from having the rows without their sources.
	receipt, err := r.Writer.Write(ctx, &mutation.Batch{Mutations: []mutation.Mutation{k.Mutation(r.table)}, Commits: k.Kind == matview.Feed})
	if err != nil {
		return err
	}
	if k.Kind != matview.Work {
		r.status.Sequence++
	}
	r.proposed = true
	pause := r.pacer.record(k.Budget, receipt.Index, began, r.Clock.Now())
	if k.Kind == matview.Work || !r.status.Filled(r.generation) { // other tasks have to keep up with writers
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return nil
}

func (r *round) stop(ctx context.Context, why string) error {
	return r.propose(ctx, matview.Task{Kind: matview.Stop, Message: why})
}

// activate makes the generation the one that writes the table.
func (r *round) activate(ctx context.Context) error {
	if p := authorize.CheckReplaceable(r.view.Catalog(), r.table); p != nil {
		return r.stop(ctx, p.Message)
	}
	if r.generation.Start == catalog.FromPrevious {
		switch s, err := r.statusOf(r.table); {
		case err != nil:
			return err
		case s.Stopped:
			return r.stop(ctx, matview.PreviousStopped)
		}
	}
	return r.redefine(ctx, ddl.Activated(r.table))
}
