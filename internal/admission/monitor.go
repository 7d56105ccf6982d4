package admission

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
)

const (
	noticeable = 100 * time.Millisecond // a shorter wait is no slowdown
	serious    = time.Second            // a wait of this length is logged
	logPause   = time.Minute            // between two log lines about one cause
	period     = 5 * time.Second        // a slowdown describes the last one to two periods
)

// now returns the time for measuring durations, which the server's checked clock cannot do.
func now() time.Time { return clock.System{}.Now() }

// Monitor records the waits of a node. A nil Monitor records nothing. It is safe for concurrent use.
type Monitor struct {
	logger  *slog.Logger
	waited  *prometheus.CounterVec
	refused *prometheus.CounterVec
	writes  atomic.Int64 // that wait for a Window

	mu     sync.Mutex
	causes map[Cause]*record
	turned time.Time // when the current period began
}

// record has the waits for one cause.
type record struct {
	waiting           map[*Wait]struct{}
	current, previous summary
	logged            time.Time
}

// summary describes the waits that have ended in one period.
type summary struct {
	longest time.Duration
	refused int
	byUser  map[string]time.Duration
}

// NewMonitor returns a Monitor that registers the metrics kalam_admission_* with r, unless r is nil.
func NewMonitor(logger *slog.Logger, r prometheus.Registerer) *Monitor {
	f := metric.New(r, "kalam_admission_")
	m := &Monitor{
		logger: logger, causes: map[Cause]*record{}, turned: now(),
		waited:  f.Counters("wait_seconds_total", "Time that requests have waited for admission.", "resource"),
		refused: f.Counters("refused_total", "Requests that were not admitted in time.", "resource"),
	}
	for resource := range explanations {
		m.waited.WithLabelValues(string(resource))
		m.refused.WithLabelValues(string(resource))
	}
	f.Register(delayCollector{m})
	return m
}

// writesWait reports whether a Raft group has more writes than it can take.
func (m *Monitor) writesWait() bool { return m != nil && m.writes.Load() > 0 }

// Wait is a wait in progress. Either End or Refuse must be called once.
type Wait struct {
	monitor *Monitor
	cause   Cause
	user    string
	start   time.Time
}

// Begin records that the request in ctx starts to wait.
func (m *Monitor) Begin(ctx context.Context, c Cause) *Wait {
	w := &Wait{monitor: m, cause: c}
	if m == nil {
		return w
	}
	w.user, w.start = userOf(ctx).name, now()
	if c.Resource == Apply {
		m.writes.Add(1)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.causes[c] == nil {
		m.causes[c] = &record{waiting: map[*Wait]struct{}{}}
	}
	m.causes[c].waiting[w] = struct{}{}
	return w
}

// End records that the request was admitted.
func (w *Wait) End() { w.monitor.end(w, false) }

// Refuse records that ctx has ended, and returns the error for the request.
func (w *Wait) Refuse(ctx context.Context) error {
	err := w.cause.refusal(ctx)
	w.monitor.end(w, err.Code == problem.Overloaded)
	return err
}

// Refuse records a request that is refused without a wait, and returns its error.
func (m *Monitor) Refuse(ctx context.Context, c Cause) error {
	m.end(m.Begin(ctx, c), true)
	return c.Overloaded()
}

func (m *Monitor) end(w *Wait, refused bool) {
	if m == nil {
		return
	}
	if w.cause.Resource == Apply {
		m.writes.Add(-1)
	}
	at := now()
	waited := at.Sub(w.start)
	m.waited.WithLabelValues(string(w.cause.Resource)).Add(waited.Seconds())
	if refused {
		m.refused.WithLabelValues(string(w.cause.Resource)).Inc()
	}

	m.mu.Lock()
	m.turnLocked(at)
	r := m.causes[w.cause]
	delete(r.waiting, w)
	r.current.add(w.user, waited, refused)
	var toLog *Slowdown
	if (refused || waited >= serious) && at.Sub(r.logged) >= logPause {
		r.logged, toLog = at, new(r.slowdown(w.cause, at))
	}
	m.mu.Unlock()

	if toLog != nil {
		m.logger.Warn("requests are being slowed", "reason", w.cause.Reason(), "delay", toLog.Delay.Round(time.Millisecond),
			"waiting", toLog.Waiting, "refused", toLog.Refused, "user", toLog.User, "hint", explanations[w.cause.Resource].remedy)
	}
}

func (s *summary) add(user string, waited time.Duration, refused bool) {
	if s.byUser == nil {
		s.byUser = map[string]time.Duration{}
	}
	s.byUser[user] += waited
	s.longest = max(s.longest, waited)
	if refused {
		s.refused++
	}
}

// turnLocked starts a new period if the current one is over, and forgets the causes that have ended.
func (m *Monitor) turnLocked(at time.Time) {
	age := at.Sub(m.turned)
	if age < period {
		return
	}
	m.turned = at.Add(-age % period)
	for cause, r := range m.causes {
		r.previous, r.current = r.current, summary{}
		if age >= 2*period {
			r.previous = summary{}
		}
		if len(r.waiting) == 0 && r.previous.byUser == nil && at.Sub(r.logged) >= logPause {
			delete(m.causes, cause)
		}
	}
}

// Slowdown describes the current and the recent waits for one cause.
type Slowdown struct {
	Cause
	Waiting int           // requests that wait now
	Delay   time.Duration // the longest wait
	Refused int
	User    string // whose requests have waited longest in total; usually the source of the load
}

// Slowdowns returns what has been slowed noticeably in the last ten seconds, the longest delay first.
func (m *Monitor) Slowdowns() []Slowdown {
	if m == nil {
		return nil
	}
	at := now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.turnLocked(at)
	var all []Slowdown
	for cause, r := range m.causes {
		if s := r.slowdown(cause, at); s.Delay >= noticeable || s.Refused > 0 {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b Slowdown) int {
		return cmp.Or(cmp.Compare(b.Delay, a.Delay), cmp.Compare(a.Reason(), b.Reason()))
	})
	return all
}

func (r *record) slowdown(c Cause, at time.Time) Slowdown {
	all := summary{longest: max(r.current.longest, r.previous.longest), byUser: maps.Clone(r.current.byUser)}
	for user, waited := range r.previous.byUser {
		if all.byUser == nil {
			all.byUser = map[string]time.Duration{}
		}
		all.byUser[user] += waited
	}
	for w := range r.waiting {
		all.add(w.user, at.Sub(w.start), false)
	}
	s := Slowdown{Cause: c, Waiting: len(r.waiting), Delay: all.longest, Refused: r.current.refused + r.previous.refused}
	longest := time.Duration(-1)
	for user, waited := range all.byUser {
		if waited > longest {
			s.User, longest = user, waited
		}
	}
	return s
}

// delayCollector exports the delays of the current slowdowns. Their number is small, so the subject
// can be a label.
type delayCollector struct{ monitor *Monitor }

var delayDescription = prometheus.NewDesc("kalam_admission_delay_seconds",
	"Longest wait for admission in the last ten seconds, for each table or Raft group that is being slowed.", []string{"resource", "subject"}, nil)

func (delayCollector) Describe(to chan<- *prometheus.Desc) { to <- delayDescription }

func (c delayCollector) Collect(to chan<- prometheus.Metric) {
	delays := map[Cause]time.Duration{}
	for resource := range explanations {
		delays[Cause{Resource: resource}] = 0
	}
	for _, s := range c.monitor.Slowdowns() {
		delays[s.Cause] = s.Delay
	}
	for cause, delay := range delays {
		to <- prometheus.MustNewConstMetric(delayDescription, prometheus.GaugeValue, delay.Seconds(), string(cause.Resource), cause.Subject)
	}
}
