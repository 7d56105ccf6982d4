package differential

import (
	"fmt"
	"testing"
)

var latenessViews = []string{
	`SELECT date_bin('5 hours', ts, '2020-01-01') AS w, count(DISTINCT k) AS n FROM e GROUP BY 1`,
	`SELECT date_trunc('day', ts, 'Europe/Berlin') AS w, count(*) AS n FROM e GROUP BY 1`,
	`SELECT (ts AT TIME ZONE 'America/New_York')::date AS w, count(*) AS n FROM e GROUP BY 1`,
	`SELECT w, count(*) AS n FROM e, generate_series(date_trunc('day', ts) - interval '1 day', ts, interval '1 day') w GROUP BY 1`,
	`SELECT a.k, b.ts FROM e a FULL JOIN e b ON a.k = b.k AND b.ts BETWEEN a.ts - interval '1 day' AND a.ts - interval '1 hour'`,
	`SELECT a.k, b.ts FROM e a JOIN e b ON a.k = b.k AND b.ts > a.ts AND b.ts - a.ts <= interval '1 day'`,
}

// TestLatenessViews covers the windows and intervals of PostgreSQL's dialect, across a change of summer time.
func TestLatenessViews(t *testing.T) {
	t.Parallel()
	v := startViewOracle(t)
	v.both(`CREATE TABLE e (k int, ts timestamptz PRIMARY KEY)`)
	for i, query := range latenessViews {
		v.kalam.MustExec(fmt.Sprintf("CREATE MATERIALIZED VIEW m%d WITH (lateness = '1 second') AS %s", i, query))
		v.views = append(v.views, query)
	}
	for i := range 20 {
		v.both(fmt.Sprintf(`INSERT INTO e SELECT i %% 2, timestamptz '2020-10-20 00:00Z' + i * interval '5 hours' FROM generate_series(%d, %d) i`, 3*i, 3*i+2))
	}
	v.both(`INSERT INTO e VALUES (2, '2021-01-01'), (3, '2021-01-02')`)
	v.compare()
	if large := v.exec("SELECT name, state_entries FROM system.materialized_views WHERE state_entries > 16").rows; len(large) > 0 {
		t.Errorf("state is not freed: %v", large)
	}
}
