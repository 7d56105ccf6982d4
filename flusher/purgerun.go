package flusher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// runPurges keeps one goroutine for each row of system.purges while this node leads.
func (f *Flusher) runPurges(life context.Context) {
	running := map[string]context.CancelCauseFunc{}
	tick := time.NewTicker(leadInterval)
	defer tick.Stop()
	for recovered := f.recovered; ; {
		select {
		case <-life.Done():
			return
		case <-recovered:
			recovered = nil
		case <-f.purgesChanged:
		case <-tick.C:
		}
		var due map[string]log.TableID
		if f.hasRecovered() && f.options.Leads() {
			due, _ = f.unfinishedPurges() // no purge can run while the state is unreadable
		}
		cause := errKilled // a purge that has ended otherwise waits for nothing
		if due == nil {
			cause = context.Canceled
		}
		for id, cancel := range running {
			if due[id] == 0 {
				cancel(cause)
				delete(running, id)
			}
		}
		for id := range due {
			if running[id] == nil {
				ctx, cancel := context.WithCancelCause(life)
				running[id] = cancel
				f.owned.Go(func() {
					(&purge{Flusher: f, marks: map[log.TableID]int64{}, settled: map[log.TableID]*settledView{}}).run(ctx, id)
				})
			}
		}
	}
}

// wakePurges makes runPurges read system.purges now.
func (f *Flusher) wakePurges() {
	select {
	case f.purgesChanged <- struct{}{}:
	default:
	}
}

// purge is the work of one leader on a purge. Every step can be repeated.
type purge struct {
	*Flusher
	*purgeRecord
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
		if r, failed := p.loadPurge(id); failed == nil && !errors.Is(err, errJobCancelled) && r.status.Error != describeObstacle(err) && p.options.Leads() {
			r.status.Error = describeObstacle(err)
			p.options.Logger.Info("a purge has to wait", "job", id, "step", r.step, "cause", errors.Join(err, p.savePurge(ctx, r)))
		}
		if !clock.Sleep(ctx, pause) {
			return
		}
	}
}

func describeObstacle(err error) string {
	if p := problem.As(err); p != nil {
		return strings.TrimSuffix(p.Message+"; "+p.Hint, "; ")
	}
	return err.Error()
}

// resume runs the remaining steps.
func (p *purge) resume(ctx context.Context, id string) (err error) {
	if _, err := p.options.Purges.Barrier(ctx); err != nil {
		return err
	}
	if p.purgeRecord, err = p.loadPurge(id); err != nil {
		return err
	}
	steps := purgeSteps()
	first := slices.IndexFunc(steps, func(s purgeAction) bool { return s.name == p.step })
	at, err := log.ParsePosition(p.Position)
	if err != nil || first < 0 {
		return fmt.Errorf("this release does not understand the step %q at %q", p.step, p.Position)
	}
	if p.options.Purges.Lost(at) != nil { // the offsets may now be those of other rows
		return p.end(ctx, Failed, "a restore or recovery has lost a part of the purge; run the statement again")
	}
	for i := first; i < len(steps); i++ {
		if i > first || p.status.State == Created || p.status.Node != p.options.Node {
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
	return p.end(ctx, Completed, "")
}

// save records the progress, with a position that includes it.
func (p *purge) save(ctx context.Context) error {
	at, err := p.options.Purges.Barrier(ctx)
	if err != nil {
		return err
	}
	s := &p.status
	s.State, s.Error, s.Node, s.Started = Running, "", p.options.Node, cmp.Or(s.Started, clock.Micros(p.options.Clock))
	p.Position = at.String()
	return p.savePurge(ctx, p.purgeRecord)
}

func (p *purge) end(ctx context.Context, state JobState, why string) error {
	p.status.State, p.status.Error, p.status.Finished = state, why, clock.Micros(p.options.Clock)
	err := p.savePurge(ctx, p.purgeRecord)
	if err == nil {
		p.options.Logger.Info("purge ended", "job", p.status.ID, "state", state, "rows", p.status.Rows)
	}
	return err
}

// lookUp returns nil for a table that was dropped. The last step erases the files of such tables.
func (f *Flusher) lookUp(id log.TableID) *catalog.Table {
	return f.options.Purges.Catalog().TableByID(id)
}

// runJob runs a flush or a compaction to its end. The job may have been running already.
func (p *purge) runJob(ctx context.Context, t *catalog.Table, kind string) error {
	// The reply must arrive, or the job would count this purge forever.
	j, err := p.submit(context.WithoutCancel(ctx), startJob{kind: kind, full: kind == kindCompact, table: t, purge: true})
	if err != nil {
		return err
	}
	s, err := p.Wait(ctx, j.id)
	select {
	case p.actor.mailbox <- leaveJob{j, errors.Is(context.Cause(ctx), errKilled)}:
	case <-p.ended:
	}
	if s.State == Cancelled {
		return errJobCancelled
	}
	if err == nil && s.State != Completed {
		err = fmt.Errorf("a %s job of %s has ended as %s: %s", s.Kind, t.QualifiedName(), s.State, s.Error)
	}
	return err
}
