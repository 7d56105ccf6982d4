// Package purge erases rows from a table, its history and its views, and from the files of all nodes.
// A purge is recorded in system.purges, and any leader can repeat or continue its steps.
package purge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/flusher/compact"
	"kalamlog.dev/kalam/flusher/garbage"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/readable"
)

// Cluster is what purges need of the server and its cluster.
type Cluster interface {
	// Barrier waits until this node has applied all acknowledged writes.
	Barrier(ctx context.Context) (log.Position, error)
	// Lost returns an error if a restore or a recovery has lost a position.
	Lost(at log.Position) error
	// Placement may return nil if no group can be placed.
	Placement() *log.Placement
	Catalog() *catalog.Catalog
	Readiness() *readable.Tracker
	// EraseEverywhere calls Purger.Erase on every node. Its error names those that have not finished.
	EraseEverywhere(ctx context.Context, e Erasure) error
	// EraseHere erases this node's files. It calls dataFiles when queries no longer read old ones.
	EraseHere(ctx context.Context, e Erasure, dataFiles func() error) error
}

// Options are the dependencies of a Purger.
type Options struct {
	Cluster   Cluster // nil: Start fails
	Jobs      *job.Actor
	Locks     *job.TableLocks
	Garbage   *garbage.Collector
	Compactor *compact.Compactor
	Retention *retention.Enforcer
	Ended     func(job.State, error) // is told the outcome of each purge
	Queue     int                    // erasures that may wait
}

// Purger starts and runs purges. It is safe for concurrent use.
type Purger struct {
	node     *host.Node
	options  Options
	changed  chan struct{} // wakes Run
	erasures erasures
}

// New returns a Purger. The caller calls its Run.
func New(n *host.Node, o Options) *Purger {
	pg := &Purger{
		node: n, options: o, changed: make(chan struct{}, 1),
		erasures: erasures{queue: make(chan *erasureRun, o.Queue), runs: map[string]*erasureRun{}},
	}
	if o.Cluster != nil && pg.placement() != nil {
		pg.serveGroups(pg.placement())
	}
	return pg
}

// Start selects versions of rows, and records a job that erases them. The leader runs the job, but any
// node can start it.
func (pg *Purger) Start(ctx context.Context, q manifest.PurgeRequest) (report manifest.PurgeReport, err error) {
	if pg.options.Cluster == nil {
		return report, problem.New(problem.Unsupported, "this server runs no purges")
	}
	if _, err := pg.options.Cluster.Barrier(ctx); err != nil {
		return report, err
	}
	earlier, err := pg.searchPredecessors(ctx, q)
	if err != nil {
		return report, err
	}
	r, warnings, err := pg.selectRows(ctx, q, earlier)
	if err != nil {
		return report, err
	}
	if earlier.clean && r.KeepHistory && q.NothingToErase != nil {
		q.NothingToErase()
	}
	report = manifest.PurgeReport{Rows: r.status.Rows + earlier.rows, Changes: manifest.Offsets(r.Changes).Count() + earlier.changes, Warnings: warnings}
	if q.Commit == nil {
		return pg.preview(ctx, q, r, report)
	}
	r.step, r.version = purgeSteps()[0].name, mutation.AnyVersion
	r.status = job.NewStatus(pg.node, job.Purge, q.Table)
	r.status.Rows = report.Rows
	ms, err := host.ReadTable(pg.node, catalog.SystemPurges, r.mutations)
	if err == nil {
		err = q.Commit(ms)
	}
	if err != nil {
		return report, err
	}
	pg.wake()
	report.Job = r.status.ID
	return report, nil
}

// Kill ends a purge. What it has removed stays removed.
func (pg *Purger) Kill(ctx context.Context, id string) error {
	r, err := pg.loadPurge(id)
	if err != nil {
		return err
	}
	r.status.State, r.status.Error, r.status.Finished = job.Cancelled, job.ErrKilled.Error(), pg.node.Now()
	r.version = mutation.AnyVersion
	if err = pg.savePurge(ctx, r); problem.Is(err, problem.KeyNotFound) {
		return job.Unknown(id)
	}
	pg.wake()
	return err
}

// Run serves Erase until life ends. Once recovered is closed, it also keeps one goroutine for each row
// of system.purges while this node has its turn.
func (pg *Purger) Run(life context.Context, recovered <-chan struct{}) {
	var owned sync.WaitGroup
	defer owned.Wait()
	owned.Go(func() { pg.runErasures(life) })
	running := map[string]context.CancelCauseFunc{}
	tick := time.NewTicker(host.LeadInterval)
	defer tick.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-recovered:
			recovered = nil
		case <-pg.changed:
		case <-tick.C:
		}
		var all map[string]log.TableID
		if recovered == nil {
			all, _ = job.Purges(pg.node) // no purge can run while the state is unreadable
		}
		for id, cancel := range running {
			switch {
			case all != nil && all[id] == 0: // a purge that has ended otherwise waits for nothing
				cancel(job.ErrKilled)
			case all == nil || !pg.hasTurn(id):
				cancel(context.Canceled)
			default:
				continue
			}
			delete(running, id)
		}
		for id := range all {
			if running[id] == nil && pg.hasTurn(id) {
				ctx, cancel := context.WithCancelCause(life)
				running[id] = cancel
				owned.Go(func() {
					(&purge{Purger: pg, marks: map[log.TableID]int64{}, settled: map[log.TableID]*settledView{}}).run(ctx, id)
				})
			}
		}
	}
}

// wake makes Run read system.purges now.
func (pg *Purger) wake() {
	select {
	case pg.changed <- struct{}{}:
	default:
	}
}

// purge is the work of one leader on a purge. Every step can be repeated.
type purge struct {
	*Purger
	*record
	marks   map[log.TableID]int64 // see mark
	settled map[log.TableID]*settledView
}

type purgeAction struct {
	name string // in system.purges
	run  func(*purge, context.Context) error
}

func purgeSteps() []purgeAction {
	return []purgeAction{
		{"delete", (*purge).cleanState},
		{"history", (*purge).removeChanges},
		{"views", (*purge).cleanViews},
		{"rewrite", (*purge).rewriteFiles},
		{"erase", (*purge).eraseNodes},
	}
}

// errJobCancelled is not shown as an obstacle, because the next attempt replaces the job.
var errJobCancelled = errors.New("a job of the purge was cancelled")

// run retries until the purge has ended. system.jobs shows the last obstacle.
func (p *purge) run(ctx context.Context, id string) {
	const shortest, longest = 50 * time.Millisecond, 5 * time.Second
	for pause := shortest; ; pause = min(pause*3/2, longest) {
		err := p.resume(ctx, id)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !errors.Is(err, errJobCancelled) && !errors.Is(err, errHandedOver) && p.hasTurn(id) {
			p.showObstacle(ctx, id, err)
		}
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}

func (p *purge) showObstacle(ctx context.Context, id string, err error) {
	if r, failed := p.loadPurge(id); failed == nil && r.status.Error != describeObstacle(err) {
		r.status.Error = describeObstacle(err)
		p.node.Logger.Info("a purge has to wait", "job", id, "step", r.step, "cause", errors.Join(err, p.savePurge(ctx, r)))
	}
}

// tableError is an obstacle that only those who see a table may read.
type tableError struct {
	error
	table log.TableID
}

func (e tableError) Unwrap() error { return e.error }

// about must wrap all work on tables other than the purged one. err may be nil.
func (p *purge) about(id log.TableID, err error) error {
	if _, marked := errors.AsType[tableError](err); marked || err == nil || id == p.table {
		return err
	}
	return tableError{err, id}
}

func describeObstacle(err error) string {
	if e, ok := errors.AsType[tableError](err); ok {
		return manifest.Concerning(describeObstacle(e.error), e.table)
	}
	if p := problem.As(err); p != nil {
		return strings.TrimSuffix(p.Message+"; "+p.Hint, "; ")
	}
	return err.Error()
}

// resume runs the remaining steps.
func (p *purge) resume(ctx context.Context, id string) (err error) {
	if _, err := p.options.Cluster.Barrier(ctx); err != nil {
		return err
	}
	if p.record, err = p.loadPurge(id); err != nil {
		return err
	}
	if p.Turn != 0 && !p.node.Duties().Has(p.Turn) {
		return errHandedOver
	}
	steps := purgeSteps()
	first := slices.IndexFunc(steps, func(s purgeAction) bool { return s.name == p.step })
	at, err := log.ParsePosition(p.Position)
	if err != nil || first < 0 {
		return fmt.Errorf("this release does not understand the step %q at %q", p.step, p.Position)
	}
	if lost, err := p.isLost(ctx, at); err != nil {
		return err
	} else if lost { // the offsets may now be those of other rows
		return p.end(ctx, job.Failed, "a restore or recovery has lost a part of the purge; run the statement again")
	}
	for i := first; i < len(steps); i++ {
		if p.wasCopied() {
			return p.end(ctx, job.Failed, "the primary key of the table has changed meanwhile; run the statement again")
		}
		if i > first || p.status.State == job.Created || p.status.Node != p.node.ID {
			p.step, p.status.Progress = steps[i].name, float64(i)/float64(len(steps))
			if err := p.save(ctx); err != nil {
				return err
			}
		}
		if err := steps[i].run(p, ctx); err != nil {
			return err
		}
	}
	p.status.Progress = 1
	return p.end(ctx, job.Completed, "")
}

// save records the progress, with a position that includes it.
func (p *purge) save(ctx context.Context) error {
	at, err := p.position(ctx)
	if err != nil {
		return err
	}
	s := &p.status
	s.State, s.Error, s.Node, s.Started = job.Running, "", p.node.ID, cmp.Or(s.Started, p.node.Now())
	p.Position = at.String()
	return p.savePurge(ctx, p.record)
}

func (p *purge) end(ctx context.Context, state job.State, why string) error {
	p.status.State, p.status.Error, p.status.Finished = state, why, p.node.Now()
	err := p.savePurge(ctx, p.record)
	if err == nil {
		p.node.Logger.Info("purge ended", "job", p.status.ID, "state", state, "rows", p.status.Rows)
	}
	return err
}

// lookUp returns nil for a table that was dropped. The last step erases the files of such tables.
func (pg *Purger) lookUp(id log.TableID) *catalog.Table {
	return pg.options.Cluster.Catalog().TableByID(id)
}

// runJob runs a flush or a compaction to its end. The job may have been running already.
func (p *purge) runJob(ctx context.Context, t *catalog.Table, kind string) error {
	s, err := p.options.Jobs.RunForPurge(ctx, job.Request{Kind: kind, Full: kind == job.Compact, Table: t})
	if s.State == job.Cancelled {
		return errJobCancelled
	}
	if err == nil && s.State != job.Completed {
		err = fmt.Errorf("a %s job of %s has ended as %s: %s", s.Kind, t.QualifiedName(), s.State, s.Error)
	}
	return err
}
