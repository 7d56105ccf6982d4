package timekeeper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/readiness"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
)

const (
	checkEvery  = 5 * time.Second
	retryEvery  = 100 * time.Millisecond // until the first check succeeds
	recordEvery = time.Hour
	resetWindow = time.Minute // after the start, in which a confirmed date resets the log's time
	unlimited   = time.Duration(math.MaxInt64)
)

// Options configures a Keeper.
type Options struct {
	System     clock.Clock // required: the clock that may be wrong
	Dir        string      // required: the data directory
	Node       log.NodeID
	Net        *peer.Net     // nil: the node is alone
	MaxJump    time.Duration // that a single node accepts from its clock; 0: no limit
	Confirmed  string        // the date, YYYY-MM-DD, that the operator states; may be empty
	NotReady   *readiness.Reasons
	Logger     *slog.Logger          // required
	Registerer prometheus.Registerer // required
}

// Keeper maintains the clock of a server.
type Keeper struct {
	o       Options
	clock   *clock.Guarded
	client  *http.Client // nil without Net
	settled atomic.Bool
	log     atomic.Pointer[log.Log] // nil until Start
	stop    context.CancelFunc
	running sync.WaitGroup
	late    time.Time // see lateFile; constant after Start

	// The rest belongs to Start, and then to the goroutine that it starts.
	voters   []log.Member
	latest   time.Time // the highest time that the node has used; zero if unknown
	recorded time.Time
	disputed bool // a majority has answered the last vote, but no majority agrees

	// These conditions were reported last.
	wrong, wasDisputed, frozen bool
}

// New returns a Keeper that answers its peers. Its clock is the system clock until Start.
func New(o Options) *Keeper {
	k := &Keeper{o: o, clock: clock.NewGuarded(o.System), stop: func() {}}
	if o.Net != nil {
		k.client = o.Net.Client()
		o.Net.Route(pathClock, k)
	}
	f := metric.New(o.Registerer, "kalam_clock_")
	f.GaugeFunc("offset_seconds", "How far the system clock is ahead of the time that the node uses; 0 while it is trusted.",
		func() float64 { return k.offset().Seconds() })
	f.GaugeFunc("log_ahead_seconds", "How far the log's time is in the future, so that timestamps stand still; normally 0.",
		func() float64 { return k.logAhead().Seconds() })
	return k
}

// Clock returns the clock that the server uses.
func (k *Keeper) Clock() clock.Clock { return k.clock }

// Start checks the clock, and keeps checking it until Close. Nothing may be proposed to l before
// Start has returned nil.
func (k *Keeper) Start(ctx context.Context, l *log.Log) error {
	k.log.Store(l)
	// Earlier releases keep no record, and a clock that was behind leaves one that is too early.
	k.latest = readRecord(k.o.Dir, recordFile)
	written := time.UnixMicro(l.Time())
	if l.Time() > 0 && (k.latest.IsZero() || written.After(k.latest) && !written.After(k.o.System.Now())) {
		k.latest = written
	}
	if err := k.settle(ctx); err != nil {
		return err
	}
	callReset.Handle(l.Placement(), func(ctx context.Context, _ log.GroupID, date string) (none groupcall.None, _ error) {
		return none, k.resetLogTime(ctx, date)
	})
	if err := k.resetLogTime(ctx, k.o.Confirmed); err != nil {
		return err
	}
	k.report()
	k.record()
	life, stop := context.WithCancel(context.Background())
	k.stop = stop
	k.running.Go(func() { k.watch(life) })
	return nil
}

// watch repeats the checks until life ends.
func (k *Keeper) watch(life context.Context) {
	// Another node may write once more with the old time before its next check, which undoes a reset.
	window, cancel := context.WithTimeout(life, resetWindow)
	defer cancel()
	for clock.Sleep(life, checkEvery) {
		if k.alone(life) {
			k.trustOwn(k.clock.Now())
		} else {
			k.compare(life)
		}
		if window.Err() == nil {
			if err := errors.Join(k.resetLogTime(window, k.o.Confirmed), k.resetElsewhere(window)); err != nil && life.Err() == nil {
				k.o.Logger.Warn("the log's time is not reset", "error", err)
			}
		}
		k.report()
		k.record()
	}
}

// Close ends the checks. It is idempotent.
func (k *Keeper) Close() error {
	k.stop()
	k.running.Wait()
	if k.client != nil {
		k.client.CloseIdleConnections()
	}
	return nil
}

const undecided = "the clocks of the nodes differ by more than an hour: correct the wrong one, " +
	"start the other nodes, or restart the right one with server.confirm_date"

func (k *Keeper) settle(ctx context.Context) error {
	defer k.o.NotReady.Clear("clock")
	for !k.alone(ctx) {
		if k.compare(ctx) {
			return nil
		}
		reason := "waiting for a majority of the nodes to compare clocks"
		if k.disputed {
			reason = undecided
			if !k.wasDisputed {
				k.o.Logger.Error(undecided, "system_time", k.o.System.Now().UTC())
			}
		}
		k.wasDisputed = k.disputed
		k.o.NotReady.Set("clock", "%s", reason)
		if !clock.Sleep(ctx, retryEvery) {
			return context.Cause(ctx)
		}
	}
	now := k.o.System.Now()
	if isDateOf(k.o.Confirmed, now) {
		k.latest = now
	}
	if err := k.checkLateStart(now); err != nil {
		return fmt.Errorf("check the time since the last run: %w", err)
	}
	k.trustOwn(now)
	return nil
}

// alone reports whether this node is the only voter.
func (k *Keeper) alone(ctx context.Context) bool {
	if k.o.Net == nil {
		return true
	}
	k.refreshVoters(ctx)
	return len(k.voters) == 1 && k.voters[0].Replica.Node() == k.o.Node
}

// trustOwn accepts every time of the system clock up to MaxJump after the latest one in use.
func (k *Keeper) trustOwn(now time.Time) {
	lead := max(0, clock.Between(now, k.latest))
	ahead := unlimited
	if k.o.MaxJump > 0 && lead < unlimited-k.o.MaxJump {
		ahead = lead + k.o.MaxJump
	}
	if lead == 0 {
		k.latest = now
	}
	k.clock.Set(now, unlimited, ahead)
	k.disputed = false
	k.settled.Store(true)
}

// compare sets the clock by a vote, and returns false if that has no result.
func (k *Keeper) compare(ctx context.Context) bool {
	v, start := k.collect(ctx)
	k.disputed = v.disputed()
	micros, ok := v.result()
	if !ok {
		return false
	}
	agreed := time.UnixMicro(micros).Add(time.Since(start))
	// Keep the present time if it is close enough, so that errors of readings cause no steps.
	now := k.clock.Now()
	if d := clock.Between(now, agreed); d.Abs() > tolerance {
		now = now.Add(d).Round(0) // Add has also shifted the monotonic reading
	}
	k.clock.Set(now, tolerance, tolerance)
	k.latest = now
	k.settled.Store(true)
	return true
}

// isDateOf reports whether an operator's date is that of now, in some time zone.
func isDateOf(date string, now time.Time) bool {
	day, err := time.Parse(time.DateOnly, date)
	return err == nil && now.Sub(day.Add(12*time.Hour)).Abs() <= 26*time.Hour
}

// resetLogTime resets the served groups whose time is in the future, if the confirmed date is today.
func (k *Keeper) resetLogTime(ctx context.Context, confirmed string) error {
	ahead := k.logAhead()
	if ahead == 0 || !isDateOf(confirmed, k.clock.Now()) {
		return nil
	}
	k.o.Logger.Warn("taking the log's time back to the clock", "ahead_by", ahead)
	return k.log.Load().ResetTime(ctx)
}

// callReset runs resetLogTime with a date.
const callReset groupcall.Name[string, groupcall.None] = "reset the time"

// resetElsewhere passes a confirmed date to the nodes of the groups that this one does not serve.
func (k *Keeper) resetElsewhere(ctx context.Context) (err error) {
	if !isDateOf(k.o.Confirmed, k.clock.Now()) {
		return nil
	}
	p := k.log.Load().Placement()
	for g := range (p.Placed() &^ p.Served()).All() {
		_, failed := callReset.Call(ctx, p, g, k.o.Confirmed)
		err = errors.Join(err, failed)
	}
	return err
}

// record keeps the file with the time of the last run up to date.
func (k *Keeper) record() {
	if clock.Between(k.recorded, k.latest).Abs() < recordEvery {
		return
	}
	k.recorded = k.latest
	if err := Record(k.o.Dir, k.latest); err != nil {
		k.o.Logger.Warn("record the time of this run", "error", err)
	}
}

func dateOf(t time.Time) string { return t.UTC().Format(time.DateOnly) }
