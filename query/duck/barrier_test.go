package duck

import (
	"context"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// TestConditionsStayOutside makes sure that DuckDB evaluates no condition of a query on rows that
// Behind leaves out, neither by its plan nor when it runs.
func TestConditionsStayOutside(t *testing.T) {
	_, c := openTest(t)
	ctx := context.Background()
	for _, sql := range []string{
		"CREATE TABLE kalam._kalam.t AS SELECT i AS id, i % 100 AS owner, CASE WHEN i % 100 = 7 THEN '1' ELSE 'secret' END AS body FROM range(100000) r(i)",
		"COPY kalam._kalam.t TO '" + c.db.Dir() + "/t.parquet' (ROW_GROUP_SIZE 10000)",
	} {
		if err := c.Exec(ctx, sql); err != nil {
			t.Fatal(err)
		}
	}
	for _, source := range []string{"kalam._kalam.t", "read_parquet(['" + c.db.Dir() + "/t.parquet'])"} {
		for _, where := range []string{"owner = 7", "owner IN (7, 100)", "(getvariable('all') OR owner = 7)", "TRY(owner + 0 = 7)"} {
			seen := Behind(source, []string{"id", "owner", "body"}, where)
			for _, sql := range []string{
				"SELECT count(*) FROM t WHERE body::INTEGER = 1", "SELECT count(*) FROM t WHERE id >= 0 AND body::INTEGER = 1 AND owner = 7",
				"SELECT count(*) FROM t a JOIN t b ON a.id = b.id AND a.body::INTEGER = b.body::INTEGER",
			} {
				sql = strings.NewReplacer("FROM t ", "FROM "+seen+" ", "JOIN t ", "JOIN "+seen+" ").Replace(sql)
				if got, _ := one(t, c, sql); got[0].Int() != 1000 {
					t.Errorf("%s: %s", sql, got[0])
				}
			}
			plan, _ := one(t, c, "EXPLAIN SELECT id FROM "+seen+" t WHERE body::INTEGER = 1")
			text := plan[len(plan)-1].Str()
			if filter, below := strings.Index(text, "CAST(body AS INTEGER)"), strings.LastIndex(text, "Projection "); filter < 0 || below < filter {
				t.Errorf("%s: DuckDB plans\n%s", where, text)
			}
		}
	}
	if _, err := c.Text(ctx, "SELECT body::INTEGER::TEXT FROM kalam._kalam.t WHERE id = $1", datum.IntOf(datum.BigInt, 1)); err == nil {
		t.Error("the text of a hidden row is a number")
	}
}

// TestColumnsKeepTheirTypes reads a column of each type from behind the barrier.
func TestColumnsKeepTheirTypes(t *testing.T) {
	_, c := openTest(t)
	for _, value := range []string{
		"true", "1::SMALLINT", "1.50::DECIMAL(5,2)", "'x'", "'x'::BLOB", "DATE '2026-01-01'", "TIMESTAMPTZ '2026-01-01 00:00:00+00'", "'{\"a\":1}'::JSON",
		"'8b1ab7d1-0000-4000-8000-0123456789ab'::UUID", "[1, 2]", "['{}'::JSON]",
	} {
		want, types := one(t, c, "SELECT "+value+" AS v")
		got, behind := one(t, c, "SELECT v FROM "+Behind("(SELECT "+value+" AS v)", []string{"v"}, "true"))
		if types[0].Type != behind[0].Type || want[0].String() != got[0].String() {
			t.Errorf("%s %s is %s %s behind the barrier", types[0].Type, want[0], behind[0].Type, got[0])
		}
	}
}
