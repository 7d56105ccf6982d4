package pgdialect

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/seed"
)

func randomNumber(rng *rand.Rand, whole, places int) string {
	digits := func(n int) string {
		return fmt.Sprintf("%018d%018d", rng.Int64N(1e18), rng.Int64N(1e18))[:n]
	}
	zeros := rng.IntN(places)
	return fmt.Sprintf("%s0%s.%s%s7", []string{"", "-"}[rng.IntN(2)], digits(rng.IntN(whole+1)*rng.IntN(2)),
		strings.Repeat("0", zeros), digits(rng.IntN(places-zeros)))
}

func randomArithmetic(rng *rand.Rand, depth int) string {
	if depth == 0 {
		return []string{"c", "a", "x", "i", "7", "3.30", "0.00007"}[rng.IntN(7)]
	}
	forms := []string{
		"(%s / %s)", "(%s / %s)", "(%s / %s)", "(%s * %s)", "(%s * %s)", "(%s + %s)", "(%s - %s)", "(%s %% %s)",
		"(sqrt(abs(%s)) - %s)", "(ln(abs(%s) + 0.5) * %s)", "(round(%s, 3) / %s)", "(power(%s, 2) + %s)",
	}
	return fmt.Sprintf(forms[rng.IntN(len(forms))], "("+randomArithmetic(rng, depth-1)+")::numeric", randomArithmetic(rng, rng.IntN(depth)))
}

// Each path has PostgreSQL's digits, or reports that a number is out of range.
func TestRandomArithmetic(t *testing.T) {
	t.Parallel()
	rng, kalam, postgres := seed.Rand(t), connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL())
	setup := "CREATE TABLE n (id int PRIMARY KEY, c numeric(12,2), a numeric(38,18), x numeric(65,30), i int, stored numeric(38,24));"
	for id := range 6 {
		setup += fmt.Sprintf("INSERT INTO n VALUES (%d, %s, %s, %s, %d);", id, randomNumber(rng, 6, 2), randomNumber(rng, 4, 18), randomNumber(rng, 4, 21), 1+rng.IntN(1e5))
	}
	expect(t, kalam, setup+"SELECT count(*) FROM n", "[[6]]")
	_, err := kalam.Exec(t.Context(), "FLUSH TABLE n").ReadAll()
	must(t, err)
	expect(t, postgres, setup+"SELECT count(*) FROM n", "[[6]]")
	paths := []string{
		"SELECT trim_scale(%s::numeric) FROM n WHERE id = 1",
		"SELECT id, trim_scale(v) FROM (SELECT id, %s::numeric AS v FROM n, unnest(ARRAY[1])) q ORDER BY v, id",
		"SELECT trim_scale(sum(v)), trim_scale(avg(v)), trim_scale(max(v)), count(*) FILTER (WHERE v > c) FROM (SELECT c, %s / 7 AS v FROM n) q",
		"UPDATE n SET stored = %s WHERE id = 2 RETURNING stored",
	}
	compared, rounds := 0, seed.Count(t, 400)
	for i := range rounds {
		sql := fmt.Sprintf(paths[i%len(paths)], randomArithmetic(rng, 1+rng.IntN(3)))
		want, wantErr := respond(t.Context(), postgres, sql, nil)
		got, err := respond(t.Context(), kalam, sql, nil)
		if wantErr == nil && got == want {
			compared++
		} else if got != want && got != "22003" {
			t.Errorf("%s\n got %s %v\nwant %s %v", sql, got, err, want, wantErr)
		}
	}
	if compared < rounds*3/4 {
		t.Errorf("only %d of %d statements have results", compared, rounds)
	}
}

func TestLongNumbersInBinary(t *testing.T) {
	t.Parallel()
	const sql = "SELECT trim_scale(1 / 7.0 * (-1e30 / 3.0)), exp(-200.0), trim_scale(2.0 ^ 200), trim_scale(1 / 70001.0), trim_scale(1 / 4.0)"
	var rows [][]byte
	for _, c := range []*pgconn.PgConn{connect(t, startKalam(t)), connect(t, pgtest.Start(t).URL())} {
		r := c.ExecParams(t.Context(), sql, nil, nil, nil, []int16{1}).Read()
		must(t, r.Err)
		rows = append(rows, bytes.Join(r.Rows[0], []byte("|")))
	}
	if !bytes.Equal(rows[0], rows[1]) {
		t.Errorf("got  %x\nwant %x", rows[0], rows[1])
	}
}

func TestQuotientIsNotStoredRounded(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, wide numeric(65,30), plain numeric); INSERT INTO t VALUES (1, 2, 1)", "[]")
	for _, write := range []string{
		"UPDATE t SET wide = wide / 3",
		"UPDATE t SET wide = (SELECT avg(wide) / 3 FROM t)",
		"INSERT INTO t SELECT 2, max(v) FROM (SELECT wide / 3 AS v FROM t) q",
		"INSERT INTO t VALUES (1) ON CONFLICT (id) DO UPDATE SET wide = t.wide / 3",
		"DO $$ BEGIN UPDATE t SET wide = wide / 3; END $$",
	} {
		expect(t, c, write, "22003")
	}
	expect(t, c, "UPDATE t SET wide = round(wide / 3, 21), plain = plain / 8 RETURNING wide, plain", "[[0.666666666666666666667000000000 0.125]]")
	expect(t, c, "UPDATE t SET plain = (plain + 1e-10) * 1.0000000001 * 1.0000000001 RETURNING plain", "[[0.125000000125000000021250000001]]")
}

func TestPlainColumnTakesASmallQuotient(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, v numeric); INSERT INTO t VALUES (0, 1), (1, 1)", "[]")
	for _, write := range []string{
		"UPDATE t SET v = v / 70001 WHERE id = 1",
		"INSERT INTO t VALUES (2, 1.0 / 70001)",
		"INSERT INTO t SELECT 3, max(q) FROM (SELECT v / 70001 AS q FROM t) s",
		"INSERT INTO t SELECT 4, avg(v) FROM t WHERE id > 0",
		"INSERT INTO t VALUES (4) ON CONFLICT (id) DO UPDATE SET v = (SELECT v / 70001 FROM t WHERE id = 0)",
		"WITH s AS (SELECT v / 70001 AS q FROM t WHERE id = 0) UPDATE t SET v = q FROM s WHERE id = 3",
		"MERGE INTO t USING (SELECT v / 70001 AS q FROM t WHERE id = 0) s ON id = 2 WHEN MATCHED THEN UPDATE SET v = q",
	} {
		expect(t, c, write, "[]")
		expect(t, c, "SELECT DISTINCT v FROM t WHERE id > 0 AND v < 1", "[[0.000014285510206997042899]]")
	}
	expect(t, c, "SELECT count(*) FROM t WHERE v < 1", "[[4]]")
}

// The replicas of release 0.4 cannot compute long numbers, which only writes would ask of them.
func TestArithmeticBeforeUpgrade(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t, "KALAM_CLUSTER_MAX_FEATURE_VERSION=11"))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, v numeric(38,24)); INSERT INTO t VALUES (1, 0.00000000001)", "[]")
	expect(t, c, "SELECT v * v FROM t", "[[0.0000000000000000000001]]")
	expect(t, c, "UPDATE t SET v = v / 4 WHERE v / 3 > 0 RETURNING v", "[[0.000000000002500000000000]]")
}

func TestRejectedLongValueHasNoEffect(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, v numeric CHECK (v > 0)); INSERT INTO t VALUES (1, 1);
		CREATE ROLE writer; GRANT ALL ON t TO writer; ALTER TABLE t ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON t USING (id > 0)`, "[]")
	expect(t, c, "SET ROLE writer", "[]")
	expect(t, c, "INSERT INTO t VALUES (0, "+tiny+")", "42501")
	expect(t, c, "INSERT INTO t VALUES (1, "+tiny+")", "23505")
	expect(t, c, "UPDATE t SET v = -"+tiny, "23514")
	expect(t, c, "INSERT INTO t VALUES (2, 1e27) RETURNING v", "[[1000000000000000000000000000]]")
}

func TestIndexOfAQuotientIsUsed(t *testing.T) {
	t.Parallel()
	c := connect(t, startKalam(t))
	expect(t, c, "CREATE TABLE t (id int PRIMARY KEY, a numeric(10), b numeric(10)); CREATE INDEX by_ratio ON t ((a / b))", "[]")
	expect(t, c, "INSERT INTO t SELECT i, 1, i FROM generate_series(1, 100) i", "[]")
	expect(t, c, "CREATE INDEX partial ON t (b) WHERE b / a > 2; CREATE TABLE p (v numeric, n int); CREATE INDEX by_value ON p (v)", "[]")
	expectIndex(t, c, "SELECT id, a / b FROM t WHERE a / b = 0.25", "by_ratio")
	expectIndex(t, c, "SELECT id FROM t WHERE a / b BETWEEN 0.25 AND 0.3", "by_ratio")
	expectIndex(t, c, "SELECT id, a / b FROM t ORDER BY a / b LIMIT 3", "by_ratio")
	expectIndex(t, c, "DELETE FROM t WHERE a / b = 0.25", "by_ratio")
	expectIndex(t, c, "SELECT id FROM t WHERE a / b = $1", "by_ratio", "0.000014285714285714285714")
	expectIndex(t, c, "SELECT id FROM t WHERE b = 7 AND b / a > 2", "partial")
	expectIndex(t, c, "SELECT n FROM p WHERE v IN ($1, $2)", "by_value", "0.12345678901", "5")
	expect(t, c, "CREATE TYPE pair AS (i int, v numeric); CREATE TABLE f (p pair); CREATE INDEX by_field ON f (((p).v))", "[]")
	expectIndex(t, c, "SELECT p FROM f WHERE (p).v = 1.5", "by_field")
}

func expectIndex(t *testing.T, c *pgconn.PgConn, sql, index string, params ...string) {
	t.Helper()
	plan, err := respond(t.Context(), c, "EXPLAIN "+sql, params)
	if !strings.Contains(plan, index) {
		t.Errorf("%s\nthe plan lacks the index: %s %v", sql, plan, err)
	}
}
