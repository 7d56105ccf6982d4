package query

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/describe"
)

// past are the counts of a cache that there is no more. Its metric and its row in system.caches
// stay for those who name them.
var past cache.Counts

// register adds the metrics that are read from the engine's parts.
func (e *Engine) register(f metric.Factory) {
	f.GaugeFunc("transaction_bytes", "Estimated memory of the open transactions.", func() float64 { return float64(e.budget.Used()) })
	f.CounterFunc("slow_statements_total", "Statements that took at least log.slow_statement.", func() float64 { return float64(e.activity.Logged()) })
	e.reads.Plans.Counts.Register(f, "plan_cache_total", "Look-ups and evictions of the plan cache.")
	e.translations.Register(f, "translation_cache_total", "Look-ups of statements in PostgreSQL's dialect that no connection had prepared.")
	e.sessions.Counts.Register(f, "session_cache_total", "Look-ups and evictions of the tables that sessions remember.")
	past.Register(f, "past_cache_total", "Always 0: answers of the past are not kept.")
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
	e.postgres.ClearCache()
	e.sessions.Clear()
	e.routines.ClearCache()
	return nil
}
