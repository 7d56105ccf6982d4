package schedule

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Options configures the scheduler. Only Registerer may be nil.
type Options struct {
	Log          *log.Log
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Clock        clock.Clock
	Logger       *slog.Logger
	Registerer   prometheus.Registerer
	// Execute runs the command of a job as its owner, with an idempotency key, and describes the result.
	Execute func(ctx context.Context, j Job, key string) (message string, _ error)
}

const (
	pollInterval = 200 * time.Millisecond
	maxWorkers   = 32 // one owner can have half of them
)

// scheduler starts and cancels runs. Its maps and times belong to the goroutine of its loop.
type scheduler struct {
	Options
	runs   *prometheus.CounterVec
	active prometheus.Gauge

	began     time.Time // the start of the server
	changed   chan struct{}
	started   sync.WaitGroup
	workers   map[int64]*worker         // by job
	notBefore map[*catalog.Object]int64 // saves reading the last run
	lastStart int64
	swept     time.Time
}

type worker struct {
	owner  string
	cancel context.CancelCauseFunc
	done   atomic.Bool
}

// Start runs the schedules whenever this node leads. stop cancels the runs and waits for them.
func Start(o Options) (stop func()) {
	f := metric.New(o.Registerer, "kalam_schedule_")
	s := &scheduler{
		Options: o, began: o.Clock.Now(), changed: make(chan struct{}, 1), workers: map[int64]*worker{}, notBefore: map[*catalog.Object]int64{},
		runs:   f.Counters("runs_total", "Runs of schedules that this node has finished, by status.", "status"),
		active: f.Gauge("running", "Runs of schedules that are in progress on this node."),
	}
	s.runs.WithLabelValues(succeeded)
	s.runs.WithLabelValues(failed)
	o.Materializer.OnCatalogChange(func(c *catalog.Catalog) {
		if c.Objects().Any() {
			select {
			case s.changed <- struct{}{}:
			default:
			}
		}
	})
	end := leader.Loop{Await: s.await, Step: s.step, Interval: pollInterval}.Start(identity.NewContext(context.Background(), identity.Root))
	return func() {
		end()
		s.started.Wait()
	}
}

// await keeps a node without schedules idle, except for an hourly sweep.
func (s *scheduler) await(ctx context.Context) {
	if len(s.workers) == 0 && s.Materializer.Catalog().Objects().OfKind(catalog.ScheduleObject) == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Hour)
		defer cancel()
		leader.Receive(s.changed)(ctx)
	}
}

func (s *scheduler) step(ctx context.Context) bool {
	maps.DeleteFunc(s.workers, func(_ int64, w *worker) bool { return w.done.Load() }) // before the view, which then has their results
	if !s.Log.Leads() {
		for _, w := range s.workers {
			w.cancel(nil)
		}
		return false
	}
	err := s.lead(ctx)
	if err != nil && ctx.Err() == nil {
		s.Logger.Warn("cannot start the runs of schedules", "error", err)
	}
	return err == nil
}

func (s *scheduler) lead(ctx context.Context) error {
	v, err := s.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	jobs, err := Jobs(v.Catalog(), v)
	if err != nil {
		return err
	}
	slices.SortStableFunc(jobs, func(a, b Job) int { return cmp.Compare(s.notBefore[a.Object], s.notBefore[b.Object]) })
	byID := map[int64]Job{}
	for _, j := range jobs {
		byID[j.JobID], err = j, cmp.Or(err, s.startIfDue(ctx, v, j))
	}
	for id, w := range s.workers {
		if !byID[id].Active {
			w.cancel(errCanceled)
		}
	}
	if now := s.Clock.Now(); err == nil && clock.Elapsed(s.swept, now, time.Minute) {
		s.swept = now
		maps.DeleteFunc(s.notBefore, func(o *catalog.Object, at int64) bool {
			return v.Catalog().Objects().ByID(o.ID) != o || at > now.UnixMicro()
		})
		return s.sweep(ctx, v, byID)
	}
	return err
}

// startIfDue continues the unfinished run of a job, or starts one run for all times that have passed.
func (s *scheduler) startIfDue(ctx context.Context, v *materializer.View, j Job) error {
	now := clock.Micros(s.Clock)
	if s.workers[j.JobID] != nil || now < s.notBefore[j.Object] || !s.hasRoomFor(j.Owner) {
		return nil
	}
	last, err := LastRun(v, j.JobID)
	switch {
	case err != nil:
		return err
	case last.JobID != j.JobID:
		last = Run{}
	case last.Status == running:
		s.start(ctx, j, last)
		return nil
	}
	due, err := Next(j.Schedule, time.UnixMicro(max(s.Log.Corrected(last.Start), s.Log.Corrected(j.Since))), s.began)
	if s.notBefore[j.Object] = due.UnixMicro(); err == nil && j.Active && due.UnixMicro() <= now {
		s.lastStart = max(now, s.Log.Corrected(s.lastStart)+1)
		s.start(ctx, j, Run{JobID: j.JobID, Number: last.Number + 1, Revision: j.Revision, Owner: j.Owner, Command: j.Command, Status: running, Start: s.lastStart})
	}
	return err
}

func (s *scheduler) hasRoomFor(owner string) bool {
	own := 0
	for _, w := range s.workers {
		if w.owner == owner {
			own++
		}
	}
	return len(s.workers) < maxWorkers && own < maxWorkers/2
}

func (s *scheduler) start(ctx context.Context, j Job, r Run) {
	own, cancel := context.WithCancelCause(ctx)
	w := &worker{owner: j.Owner, cancel: cancel}
	s.workers[j.JobID] = w
	s.active.Inc()
	s.started.Go(func() {
		if message, err := s.attempt(own, j, &r); errors.Is(err, errPostponed) {
			clock.Sleep(own, time.Second)
		} else {
			s.finish(ctx, r, message, err)
		}
		cancel(nil)
		s.active.Dec()
		w.done.Store(true)
	})
}
