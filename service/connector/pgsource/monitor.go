package pgsource

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

// The pause between two looks is lookShare times their cost, within these limits. A poke shortens it to pokeInterval.
const (
	lookInterval     = 500 * time.Millisecond
	longestLookPause = 3 * time.Second
	lookShare        = 20
	pokeInterval     = 50 * time.Millisecond
)

// monitor measures the lag, and looks for the changes of the source that its WAL does not announce.
type monitor struct {
	pending atomic.Pointer[goal] // the applier clears it when it has passed it

	cancel  context.CancelFunc
	running sync.WaitGroup
	err     atomic.Pointer[error]
}

// goal is a look that the stream has yet to pass.
type goal struct {
	*look
	// rested is a time of the source at which it had sent all that it could. It is zero unless the position of the look
	// may lie within a record, which the source can leave incomplete for many seconds.
	rested time.Time
}

// walPage is the size of the pages in which the source flushes the WAL of open transactions.
const walPage = 8192

func (a *applier) hasPassed(g *goal) bool {
	return !a.inTransaction && (a.reached >= g.before || !g.rested.IsZero() && a.keptAlive.After(g.rested))
}

// goalOf asks twice whether the sender waits for WAL, because it may not have woken up yet.
func (a *applier) goalOf(ctx context.Context, l *look) (*goal, error) {
	g := &goal{look: l}
	for i := 0; i < 2 && l.before%walPage == 0 && clock.Sleep(ctx, time.Duration(i)*pokeInterval); i++ {
		rows, err := a.surveyor.query(ctx, `SELECT (extract(epoch FROM clock_timestamp()) * 1e6)::int8 FROM pg_stat_activity
			WHERE pid = %d AND wait_event ILIKE 'WalSenderWaitForWAL'`, a.stream.sender.conn.PID())
		if len(rows) == 0 {
			return &goal{look: l}, err
		}
		micros, _ := strconv.ParseInt(rows[0][0], 10, 64) // the source has printed it
		g.rested = time.UnixMicro(micros)
	}
	return g, ctx.Err()
}

// startMonitor starts a monitor, which ends the stream of a if it fails. That also detects a source that
// has vanished without closing the connection.
func (f *follower) startMonitor(ctx context.Context, a *applier) *monitor {
	m := new(monitor)
	ctx, m.cancel = context.WithCancel(ctx)
	m.running.Go(func() {
		if err := m.run(ctx, a); err != nil && ctx.Err() == nil {
			m.err.Store(&err)
			a.stream.stop()
		}
	})
	return m
}

func (m *monitor) stop() {
	m.cancel()
	m.running.Wait()
}

func (m *monitor) failure() error {
	if err := m.err.Load(); err != nil {
		return *err
	}
	return nil
}

// sample is the end of the source's WAL at a time.
type sample struct {
	end pglogrepl.LSN
	at  time.Time
}

func (m *monitor) run(ctx context.Context, a *applier) (err error) {
	defer connector.Recover(&err)
	// The other goroutine needs the connection afterwards, and a canceled query would close it.
	lasting, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(5*time.Second, end) })()
	var ahead []sample
	for {
		l, err := a.surveyor.look(lasting)
		if err != nil {
			return err
		}
		if old := m.pending.Load(); old == nil || old.before == l.before { // a later one might never be reached
			g, err := a.goalOf(lasting, l)
			if err != nil {
				return err
			}
			m.pending.Store(g)
			_ = a.stream.reply(true) // its keepalive wakes the applier, and the stream reports a failure
		}
		if len(ahead) == 0 || ahead[len(ahead)-1].end < l.after {
			ahead = append(ahead, sample{l.after, a.Clock.Now()})
		}
		pause, cancel := context.WithTimeout(ctx, min(max(lookInterval, lookShare*l.cost), longestLookPause))
		clock.Sleep(pause, pokeInterval)
		select {
		case <-a.poked:
		case <-pause.Done():
		}
		cancel()
		if ctx.Err() != nil {
			return nil
		}
		ahead = a.reportLag(ahead, l)
	}
}

// reportLag compares the applied position with earlier ends of the source, and returns those that it has not
// reached. It needs no agreement of the clocks. A change of the catalog is lag until it has been compared.
func (a *applier) reportLag(ahead []sample, latest *look) []sample {
	checked := a.checked.Load()
	if checked == nil {
		return ahead
	}
	applied := checked.after
	if checked.survey == latest.survey || checked.serial >= latest.serial {
		applied = max(applied, pglogrepl.LSN(a.applied.Load()))
	}
	ahead = slices.DeleteFunc(ahead, func(s sample) bool { return s.end <= applied })
	a.Report(func(s *connectordef.Status) {
		if s.Measured, s.Lag, s.LagSeconds = true, 0, 0; len(ahead) > 0 {
			s.Lag, s.LagSeconds = int64(ahead[len(ahead)-1].end-applied), clock.Between(ahead[0].at, a.Clock.Now()).Round(lookInterval/5).Seconds()
		}
	})
	return ahead
}
