package pgsource

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query/connectordef"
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
	pending atomic.Pointer[look] // the applier clears it when it has passed its position

	cancel  context.CancelFunc
	running sync.WaitGroup
	err     atomic.Pointer[error]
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
		if m.pending.CompareAndSwap(nil, l) {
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
		if cancel(); ctx.Err() != nil {
			return nil
		}
		ahead = a.reportLag(ahead, l)
	}
}

// reportLag compares the applied position with earlier ends of the source, and returns those that it has not
// reached. It needs no agreement of the clocks. A change of the catalog is lag until it has been compared.
func (a *applier) reportLag(ahead []sample, latest *look) []sample {
	applied := pglogrepl.LSN(a.applied.Load())
	if checked := a.checked.Load(); checked == nil {
		return ahead
	} else if checked.survey != latest.survey && checked.serial < latest.serial {
		applied = min(applied, checked.after)
	}
	ahead = slices.DeleteFunc(ahead, func(s sample) bool { return s.end <= applied })
	a.Report(func(s *connectordef.Status) {
		if s.Measured, s.Lag, s.LagSeconds = true, 0, 0; len(ahead) > 0 {
			s.Lag, s.LagSeconds = int64(ahead[len(ahead)-1].end-applied), clock.Between(ahead[0].at, a.Clock.Now()).Round(lookInterval/5).Seconds()
		}
	})
	return ahead
}
