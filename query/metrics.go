package query

import (
	"errors"
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/cache"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/describe"
)

// past are the counts of a cache that there is no more. Its metric and its row in system.caches
// stay for those who name them.
var past cache.Counts

// register shows the engine's metrics.
func (e *Engine) register() error {
	if e.Registerer == nil {
		return nil
	}
	memory := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "kalam_query_transaction_bytes", Help: "Estimated memory of the open transactions."},
		func() float64 { return float64(e.budget.Used()) })
	slow := prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "kalam_query_slow_statements_total", Help: "Statements that took at least log.slow_statement."},
		func() float64 { return float64(e.activity.Logged()) })
	if err := errors.Join(e.Registerer.Register(slow), e.Registerer.Register(memory), e.Registerer.Register(e.statements), e.Registerer.Register(e.unflushed)); err != nil {
		return fmt.Errorf("register metrics: %w", err)
	}
	return errors.Join(
		e.reads.Plans.Counts.Register(e.Registerer, "kalam_query_plan_cache_total", "Look-ups and evictions of the plan cache."),
		e.sessions.Counts.Register(e.Registerer, "kalam_query_session_cache_total", "Look-ups and evictions of the tables that sessions remember."),
		past.Register(e.Registerer, "kalam_query_past_cache_total", "Always 0: answers of the past are not kept."),
	)
}

func (e *Engine) countBatched(ahead bool, changes int) {
	when := "late"
	if ahead {
		when = "ahead"
	}
	e.unflushed.WithLabelValues(when).Add(float64(changes))
}

// caches gives the rows of system.caches.
func (e *Engine) caches(c *catalog.Catalog) []describe.Cache {
	return []describe.Cache{
		{Name: "plans", Entries: e.reads.Plans.Len(), Capacity: e.MaxPlans, Counts: &e.reads.Plans.Counts},
		{Name: "past results", Counts: &past},
		{Name: "sessions", Entries: e.sessions.Len(c, clock.Micros(e.Clock)), Capacity: e.MaxRegistrations, Counts: &e.sessions.Counts},
	}
}

// clearCache forgets all plans and registrations. What runs is not disturbed.
func (e *Engine) clearCache(st call.Statement) error {
	if !st.Caller.Admin {
		return problem.New(problem.Forbidden, "only administrators clear the caches")
	}
	e.reads.Plans.Clear()
	e.sessions.Clear()
	return nil
}
