package differential

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// startJoinViews creates the relations that a queryMaker reads.
func startJoinViews(t *testing.T) (*viewOracle, *queryMaker) {
	v, g := startViewOracle(t), &queryMaker{Rand: seed.Rand(t)}
	v.both(`CREATE TABLE t0 (k int PRIMARY KEY, a int, b bigint); CREATE TABLE t1 (k bigint, a int, b int, PRIMARY KEY (a, k));
		CREATE TABLE t2 (k int NOT NULL, a smallint NOT NULL, b int, UNIQUE (k, a)); CREATE INDEX ON t1 (b);
		CREATE VIEW t3 AS SELECT t0.k, t1.a, t1.b FROM t0 LEFT JOIN t1 ON t1.a = t0.a AND t1.k > 3`)
	v.both(g.changes())
	return v, g
}

// churn compares the views after some changes, of which one empties a table, and then drops them.
func (v *viewOracle) churn(g *queryMaker) {
	for _, change := range []string{g.changes(), "DELETE FROM " + g.pick("t1", "t2"), g.changes()} {
		v.both(change)
		v.compare()
	}
	v.dropViews()
}

// TestSubqueryViews checks the results and the plans of the views in subqueryviews.txt.
func TestSubqueryViews(t *testing.T) {
	t.Parallel()
	v, g := startJoinViews(t)
	v.both(`CREATE VIEW docs AS SELECT k, CASE WHEN a > 1 THEN ARRAY[a, b, k] END AS list, a * interval '1 day' AS span,
			CASE WHEN a > 2 THEN '[{"n": 1.50}, {"n": 2}]'::jsonb WHEN a > 0 THEN '[{"n": 1.5}, {"n": 2}]' ELSE '[]' END AS doc,
			timestamptz '2026-01-01 10:00Z' + b * interval '1 hour' AS ts FROM t0;
		CREATE VIEW branches AS SELECT k, CASE WHEN a > 2 THEN (SELECT b FROM t2 WHERE t2.k = t0.k AND t2.a = t0.a) END AS b FROM t0`)
	for lines := range slices.Chunk(readLines(t, "subqueryviews.txt"), 16) {
		for _, line := range lines {
			head, query, _ := strings.Cut(line, ": ")
			want, onlyPostgres := strings.CutSuffix(head, " pg")
			for _, dialect := range viewDialects {
				if onlyPostgres && dialect != "postgres" {
					continue
				}
				if err := v.define(dialect, 20+1980*g.IntN(2), query); err != nil {
					t.Errorf("%s in %s: %v", query, dialect, err)
				} else if got := fmt.Sprint(countNodes(v.lastPlan(), isSource), countNodes(v.lastPlan(), isKeyless)); got != want {
					t.Errorf("%s in %s: the numbers of sources and keyless joins are %s, not %s", query, dialect, got, want)
				}
			}
		}
		v.churn(g)
	}
}

// TestRandomSubqueryViews maintains random joins, set operations and correlated subqueries.
func TestRandomSubqueryViews(t *testing.T) {
	t.Parallel()
	v, g := startJoinViews(t)
	skipped, count := 0, seed.Count(t, 60)
	for i := range count {
		query := g.query(1+i%2, nil, false)
		if err := v.define("postgres", 2000, query); err != nil {
			// DuckDB names the columns of every view, and rejects some lateral outer joins.
			if !strings.Contains(err.Error(), "more than 32 times") && v.runIn("postgres", fmt.Sprintf("CREATE VIEW p%d AS %s", i, query)) == nil {
				t.Errorf("%s: %v", query, err)
			}
			t.Log(err)
			skipped++
		}
		if i%20 == 19 || i == count-1 {
			v.churn(g)
		}
	}
	if skipped > count/3 {
		t.Errorf("%d of %d queries were refused", skipped, count)
	}
}
