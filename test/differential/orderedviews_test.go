package differential

import (
	"testing"

	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

var orderedViews = []string{
	`SELECT a, array_agg(b ORDER BY k DESC) AS l, string_agg(DISTINCT b::text, '-') AS s, string_agg(k::text, b::text ORDER BY k) AS t,
		array_agg(k + 1 ORDER BY b, k) FILTER (WHERE k > 2) AS f, stddev(b) AS d, var_pop(b::float8) AS v FROM t1 GROUP BY a`,
	`SELECT json_agg(b ORDER BY k) AS j, jsonb_agg(t0 ORDER BY k) AS r, jsonb_agg(DISTINCT a) AS d, json_object_agg(k, b ORDER BY k) AS o,
		jsonb_object_agg(k, a) AS p, coalesce(jsonb_agg(jsonb_build_object('k', k) ORDER BY k) FILTER (WHERE a > 3), '[]') AS f FROM t0`,
	`SELECT k, lag(b, 2, 0::bigint) OVER w AS l, lead(b) OVER w AS m, sum(b) OVER w AS s, avg(b) OVER (w ROWS 2 PRECEDING) AS v,
		first_value(b) OVER w AS f, rank() OVER (ORDER BY b DESC) AS r, max(b) OVER () AS top FROM t1 WINDOW w AS (PARTITION BY a ORDER BY k)`,
	`SELECT k, count(*) OVER (ORDER BY ts RANGE interval '2 hours' PRECEDING) AS n, sum(a) OVER (ORDER BY a RANGE 1 PRECEDING) AS s FROM timed`,
	`SELECT a, opens, max(ts) AS closes FROM (
		SELECT a, ts, max(ts) FILTER (WHERE near IS NOT TRUE) OVER (PARTITION BY a ORDER BY ts) AS opens FROM (
			SELECT a, ts, ts - lag(ts) OVER (PARTITION BY a ORDER BY ts) <= interval '1 hour' AS near FROM timed) x) y GROUP BY a, opens`,
	`SELECT t0.k, x.* FROM t0, LATERAL (SELECT sum(b) OVER (ORDER BY b) AS s, lead(k) OVER (ORDER BY k) AS l FROM t1 WHERE t1.a = t0.a) x`,
}

var asOfViews = []string{
	`SELECT t0.k, x.b FROM t0 JOIN LATERAL (SELECT b FROM t1 WHERE a = t0.a AND k <= t0.b ORDER BY k DESC LIMIT 1) x ON true`,
	`SELECT t0.k, x.* FROM t0 LEFT JOIN LATERAL (SELECT b, 1 AS one FROM t1 WHERE a = t0.a AND k > t0.k ORDER BY k LIMIT 1) x ON x.b > 1`,
	`SELECT o.k, x.ts FROM timed o LEFT JOIN LATERAL (
		SELECT * FROM timed WHERE ts < o.ts AND ts >= o.ts - interval '1 hour' ORDER BY ts DESC LIMIT 1) x ON true`,
	`SELECT k, (SELECT sum((SELECT b FROM t2 WHERE a = t1.a AND k < t1.k ORDER BY k DESC LIMIT 1)) FROM t1 WHERE a = t0.a) AS s FROM t0`,
}

// TestOrderedViews covers ordered aggregates, window functions and ASOF joins in PostgreSQL's dialect.
func TestOrderedViews(t *testing.T) {
	t.Parallel()
	v, g := startJoinViews(t)
	v.both(`CREATE VIEW timed AS SELECT k, a, timestamp '2026-01-01 10:00' + b * interval '1 hour' AS ts FROM t1`)
	for joins, queries := range [][]string{orderedViews, asOfViews} {
		for _, query := range queries {
			if err := v.define("postgres", 200, query); err != nil {
				t.Errorf("%s: %v", query, err)
			} else if got := countNodes(v.lastPlan(), func(n *flowplan.Node) bool { return n.Op == flowplan.AsOf }); got != joins {
				t.Errorf("%s has %d ASOF joins, not %d", query, got, joins)
			}
		}
	}
	v.churn(g)
}
