package expiry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/concurrent/leader"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Delay is how long expiry stays paused after the first start of a restored node.
const Delay = 24 * time.Hour

const (
	checkInterval = time.Second
	stepTimeout   = 30 * time.Second
)

// Options configures a Control. All fields are required.
type Options struct {
	Log    *log.Log
	State  *materializer.Materializer
	Writer *materializer.Writer
	// LateStart returns the period in which this node doubts its clock; see
	// timekeeper.Keeper.LateStart.
	LateStart func() (start, end time.Time, active bool)

	Clock      clock.Clock
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Control pauses and resumes expiry. It is safe for concurrent use.
type Control struct {
	o       Options
	stop    func()
	failing bool // the last step has failed; belongs to the goroutine that calls step
}

// Start returns a Control. After a restore, it first passes the pause on to the materialized views,
// so call it before anything writes to their sources.
func Start(ctx context.Context, o Options) *Control {
	c := &Control{o: o}
	metric.New(o.Registerer, "kalam_expiry_").GaugeFunc("paused", "1 while no data is deleted because of its age, as after a restore.", func() float64 {
		if c.Holds(0) {
			return 1
		}
		return 0
	})
	if r, err := readRecord(o.State); err == nil && r.isPaused() {
		o.Logger.Warn(`expiry is paused, so no data is deleted because of its age: "kalam cluster status" shows until when`)
		if r.mode == restored {
			c.step(ctx, log.AllGroups)
		}
	}
	p := o.Log.Placement()
	callUpdate.Handle(p, c.serveUpdate)
	c.stop = leader.Loop{
		Leads:    func() bool { return p.Duties() != 0 },
		Step:     func(ctx context.Context) bool { return c.step(ctx, p.Duties()) },
		Interval: checkInterval,
	}.Start(context.Background())
	return c
}

// Close stops the background work.
func (c *Control) Close() error {
	c.stop()
	return nil
}

// Holds reports whether the data of a table must not be deleted because of its age. created is the
// table's creation time in microseconds, or 0 for other data.
func (c *Control) Holds(created int64) bool {
	r, err := readRecord(c.o.State)
	if err != nil || r.isPaused() {
		return true
	}
	start, _, active := c.lateStart(r)
	return active && created < start.UnixMicro()
}

// lateStart is Options.LateStart, unless an operator has resumed expiry since that start.
func (c *Control) lateStart(r record) (start, end time.Time, active bool) {
	start, end, active = c.o.LateStart()
	return start, end, active && (r.mode != resumed || r.since.Before(start))
}

// Now returns the time from which ages are measured, in microseconds. It stands still during a
// pause.
func (c *Control) Now() int64 {
	now := clock.Micros(c.o.Clock)
	switch r, err := readRecord(c.o.State); {
	case err != nil:
		return 0
	case r.isPaused():
		return min(now, r.since.UnixMicro())
	}
	return now
}

// Status describes the pause, and returns nil if there is none.
func (c *Control) Status() (status *wire.ExpiryPause, _ error) {
	r, err := readRecord(c.o.State)
	_, end, late := c.lateStart(r)
	switch {
	case r.mode == delayed:
		status = &wire.ExpiryPause{Reason: "restore", Until: c.endOfDelay(r).UnixMicro()}
	case r.mode == restored:
		status = &wire.ExpiryPause{Reason: "restore"}
	case r.isPaused():
		status = &wire.ExpiryPause{Reason: "operator"}
	case late:
		status = &wire.ExpiryPause{Reason: "late_start", Until: end.UnixMicro()}
	}
	return status, err
}

func (c *Control) endOfDelay(r record) time.Time {
	return time.UnixMicro(c.o.Log.Corrected(r.written)).Add(Delay)
}

// PauseExpiry pauses expiry until ResumeExpiry is called.
func (c *Control) PauseExpiry(ctx context.Context) error {
	if err := c.o.Writer.Require(ctx, feature.Conversions, "pausing expiry"); err != nil {
		return err
	}
	return c.set(ctx, paused)
}

// ResumeExpiry ends any pause.
func (c *Control) ResumeExpiry(ctx context.Context) error { return c.set(ctx, resumed) }

func (c *Control) set(ctx context.Context, to mode) error {
	if _, err := c.o.Log.Barrier(ctx); err != nil {
		return err
	}
	r, err := readRecord(c.o.State)
	if err != nil {
		return err
	}
	m, err := r.change(c.o.State.Catalog(), to, c.o.Clock.Now())
	if err != nil {
		return err
	}
	if err := c.write(ctx, m); err != nil {
		return err
	}
	return c.updateAllViews(ctx, to == paused)
}

// write is also accepted on a full disk, which only expiry may be able to free.
func (c *Control) write(ctx context.Context, m mutation.Mutation) error {
	_, err := c.o.Writer.Write(ctx, &mutation.Batch{
		Caller: identity.Root.Name, Mutations: []mutation.Mutation{m}, Propose: log.ProposeOptions{FreesSpace: true},
	})
	return err
}

// step does the leader's work in some groups, and logs the first of consecutive failures.
func (c *Control) step(life context.Context, groups log.GroupSet) bool {
	ctx, cancel := context.WithTimeout(life, stepTimeout)
	defer cancel()
	r, err := readRecord(c.o.State)
	if err == nil {
		err = c.updateViews(ctx, groups, r.isPaused())
		if groups.Has(1) {
			err = errors.Join(err, c.advance(ctx, r))
		}
	}
	if _, moved := log.GroupsElsewhere(err); err != nil && !moved && !c.failing && life.Err() == nil {
		c.o.Logger.Warn("the pause of expiry was not updated, and will be retried", "error", err)
	}
	c.failing = err != nil
	return err == nil
}

// advance begins or ends the delay after a restore, unless an operator has changed r meanwhile.
func (c *Control) advance(ctx context.Context, r record) error {
	now, to := c.o.Clock.Now(), running
	if r.mode == restored {
		to = delayed
	} else if r.mode != delayed || now.Before(c.endOfDelay(r)) {
		return nil
	}
	m, err := r.change(c.o.State.Catalog(), to, now)
	if err != nil {
		return err
	}
	m.Version, m.Miss = int64(r.version), mutation.Skip
	if err := c.write(ctx, m); err != nil {
		return fmt.Errorf("record the delay after the restore: %w", err)
	}
	if to == running {
		c.o.Logger.Info("the delay after the restore has passed")
	}
	return nil
}
