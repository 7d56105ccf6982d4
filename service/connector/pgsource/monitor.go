package pgsource

import (
	"cmp"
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

const (
	lagInterval    = 500 * time.Millisecond
	surveyInterval = 2 * time.Second
	surveyShare    = 50 // surveys take at most the inverse of this of the time
)

// survey is what the publications had at some time before a position.
type survey struct {
	tables   tables
	before   pglogrepl.LSN
	basedOn  tables // the followed tables when it began
	regroups bool   // tables must be provided or released, and a snapshot can be had at once
}

// monitor measures the lag, and looks for the changes of the source that its WAL does not announce.
type monitor struct {
	survey  atomic.Pointer[survey] // the applier clears it when it has reached the position
	awaited uint64                 // a regrouping waits for the transactions of the source before this one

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
	defer context.AfterFunc(ctx, func() { time.AfterFunc(time.Second, end) })()
	var ahead []sample
	var surveyed time.Time
	for pause := time.Duration(0); ; {
		var s *survey
		if began := a.Clock.Now(); m.survey.Load() == nil && clock.Elapsed(surveyed, began, pause) {
			if s, err = m.look(lasting, a); err != nil {
				return err
			}
			surveyed = a.Clock.Now()
			pause = max(surveyInterval, surveyShare*clock.Between(began, surveyed))
		}
		end, err := a.source.end(lasting)
		if err != nil {
			return err
		}
		if s != nil {
			s.before = end
			m.survey.Store(s)
		}
		if len(ahead) == 0 || ahead[len(ahead)-1].end < end {
			ahead = append(ahead, sample{end, a.Clock.Now()})
		}
		if !clock.Sleep(ctx, lagInterval) {
			return nil
		}
		ahead = a.reportLag(ahead)
	}
}

// look surveys the source. The followed tables continue while a new one cannot be copied yet.
func (m *monitor) look(ctx context.Context, a *applier) (s *survey, err error) {
	s = &survey{basedOn: *a.known.Load()}
	if s.tables, err = a.source.survey(ctx, s.basedOn); err != nil {
		return nil, err
	}
	if unreadable := s.tables.omitUnreadable(s.basedOn); unreadable != nil {
		a.NoteError(unreadable)
	} else {
		a.Enter(connectordef.Running)
	}
	if !s.basedOn.regroups(s.tables, a.left) {
		m.awaited = 0
		return s, nil
	}
	oldest, next, err := a.source.transactions(ctx)
	m.awaited = cmp.Or(m.awaited, next)
	if s.regroups = oldest >= m.awaited; !s.regroups {
		a.reportf("the publications have other tables, which wait for the open transactions of the source")
	}
	return s, err
}

// reportLag compares the applied position with earlier ends of the source, and returns those that it has
// not reached. It needs no agreement of the clocks.
func (a *applier) reportLag(ahead []sample) []sample {
	applied := pglogrepl.LSN(a.applied.Load())
	ahead = slices.DeleteFunc(ahead, func(s sample) bool { return s.end <= applied })
	a.Report(func(s *connectordef.Status) {
		if s.Measured, s.Lag, s.LagSeconds = true, 0, 0; len(ahead) > 0 {
			s.Lag, s.LagSeconds = int64(ahead[len(ahead)-1].end-applied), clock.Between(ahead[0].at, a.Clock.Now()).Round(lagInterval/5).Seconds()
		}
	})
	return ahead
}
