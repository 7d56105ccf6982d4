package differential

import (
	"maps"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// plans checks that each path's statement uses the plan that the path is named after.
func (c *comparer) plans(t *testing.T) {
	params := []datum.Value{datum.TextOf("2024-05-01 10:00:01"), datum.IntOf(datum.BigInt, 3)}
	for sql, want := range map[string]string{
		"SELECT id, s || 'a' AS v FROM fresh":                                "duckdb",
		scanIDs + " FROM fresh WHERE i = 1":                                  "duckdb",
		"SELECT id, s || 'a' AS v FROM fresh WHERE id IN " + allIDs:          "key",
		"SELECT id FROM fresh WHERE g IN (0, 1) AND (s ~ 'a')":               "index",
		"SELECT id FROM fresh WHERE (ts, id) < ($1, $2) ORDER BY ts LIMIT 2": "index",
	} {
		out, err := c.run("EXPLAIN "+sql, params...)
		if err != nil || !strings.HasPrefix(strings.ToLower(out.rows[0][1].String()), want) {
			t.Errorf("%s has the plan %v, %v; want %s", sql, out.rows, err, want)
		}
	}
}

// exactWrites stores values that a SELECT computes differently from PostgreSQL.
func (c *comparer) exactWrites(t *testing.T) {
	c.both("CREATE TABLE exact (id INT PRIMARY KEY, n NUMERIC(30,2), b BYTEA DEFAULT '\\x4142')")
	for _, sql := range []string{
		"INSERT INTO exact (id, n) VALUES (1, 246913578024691357801.15 / 2), (2, -1.15)",
		"UPDATE exact SET n = n / 2, b = '\\x00' || b",
		"UPDATE exact SET n = -(n * 7 / 3) + 1, b = b || '\\x4344' || 'EF' WHERE id = 1",
		"INSERT INTO exact VALUES (1, 8, '\\x45') ON CONFLICT (id) DO UPDATE SET n = exact.n / excluded.n, b = 'a' || excluded.b",
		"INSERT INTO exact VALUES (3, coalesce('19.99', 0::numeric), '\\x01'::bytea || '1234'), (4, 1, '\\x01'), (5, 1, '\\x01')",
		"UPDATE exact SET n = greatest(0::numeric, '0.125'), b = coalesce(b || '1234', '') WHERE id = 4",
		"UPDATE exact SET b = CASE WHEN n = 1 THEN b || '1234' ELSE b END WHERE id = 5",
		"INSERT INTO exact SELECT 6, 1, '\\x00'::bytea || '1234' UNION ALL SELECT 7, 1, '\\x01'::bytea || '' || '\\x4344'",
		"INSERT INTO exact (b, id) SELECT x, k FROM (SELECT 8 AS k, '\\x02'::bytea || '12' AS x) s",
		"WITH s (k, n, x) AS (VALUES (9, 1, '\\x03'::bytea||'12')) INSERT INTO exact SELECT * FROM s",
		"INSERT INTO exact VALUES (10, (SELECT 1), '\\x00' || 'AB'::bytea), (11, 1, ('\\x' || '04')::bytea)",
		"UPDATE exact SET b = b || '1234' FROM (SELECT 11 AS k) s WHERE id = k",
		"UPDATE exact SET (n, b) = (SELECT 2, '\\x05'::bytea || '12') WHERE id = 9",
		"MERGE INTO exact e USING (VALUES (11), (12)) s (k) ON id = k WHEN MATCHED THEN UPDATE SET b = e.b || '12' || '\\x4344' " +
			"WHEN NOT MATCHED THEN INSERT VALUES (k, 1, '\\x06'::bytea || 'cafe')",
		"INSERT INTO exact VALUES (13, 1234567890123456789.89, DEFAULT), (14, '12.75', 'a'), ((SELECT 15), (SELECT 0.5::real), NULL)",
		"INSERT INTO exact (id, n) VALUES (16, (SELECT 246913578024691357801.15) / 2), (pow(17, 1), 246913578024691357801.15 / 2)",
		"UPDATE exact SET n = -(n * 7 / s.d) + 1 FROM (SELECT 3 AS d) s WHERE id = 13",
		"UPDATE exact SET n = CASE WHEN id = 16 THEN n ELSE coalesce(n / 2, 0) END WHERE id > 12",
		"UPDATE exact SET n = CASE WHEN id = k THEN n ELSE coalesce((n - 1) / 2, 0) END FROM (SELECT 16 AS k) s WHERE id > 7",
		"MERGE INTO exact e USING (VALUES (16), (18)) s (k) ON id = k WHEN MATCHED THEN UPDATE SET n = e.n * -3 / 4 " +
			"WHEN NOT MATCHED THEN INSERT (id, n) VALUES (k, 246913578024691357801.15 / k)",
		"INSERT INTO exact SELECT 19, a * b * c * d, coalesce(NULL || 'a', lower('B'))::bytea " +
			"FROM (SELECT id::numeric a, id::numeric b, CAST(id AS numeric) AS c, n::numeric d FROM exact WHERE id = 3) s",
		"DELETE FROM exact WHERE (nullif(id, 1), id) > ANY (SELECT 17, 0) OR (id, n) < ALL (SELECT NULL::int, 0)",
		"DELETE FROM exact WHERE NOT (nullif(id, 2), id) <= ALL (VALUES (16, 16), (20, 0))",
	} {
		c.both(sql)
		for symbol, column := range map[string]string{"dec": "n", "blob": "b"} {
			read := "SELECT id, " + column + " FROM exact"
			got, want := answerOf(symbol, c.exec(read).rows), postgresAnswer(symbol, c.postgres.MustExec(read))
			if !maps.Equal(got, want) {
				t.Errorf("%s stores %v, want %v", sql, got, want)
			}
		}
	}
}

// listParameters compares a column with text lists and empty lists, in scans and key lookups.
func (c *comparer) listParameters(t *testing.T) {
	c.exec("CREATE TABLE listed (id INT PRIMARY KEY, u UUID); INSERT INTO listed VALUES (1, '00000000-0000-0000-0000-00000000000a')")
	ids := datum.ListOf([]datum.Value{datum.TextOf("00000000-0000-0000-0000-00000000000A")})
	for condition, list := range map[string]datum.Value{"u = ANY($1)": ids, "u <> ALL ($1)": datum.ListOf(nil)} {
		for _, sql := range []string{
			"SELECT id FROM listed WHERE " + condition,
			"SELECT id FROM (SELECT id, upper(u::text) AS u FROM listed) s WHERE " + condition,
			"SELECT id FROM listed WHERE id = 1 AND " + condition,
			"UPDATE listed SET u = u WHERE " + condition + " RETURNING id",
		} {
			if out, err := c.run(sql, list); err != nil || len(out.rows) != 1 {
				t.Errorf("%s: %v, %v; want one row", sql, out.rows, err)
			}
		}
	}
}

// undefined checks the error for an argument outside a function's domain.
func (c *comparer) undefined(t *testing.T) {
	for _, text := range []string{"sqrt(-1)", "sqrt(-f)", "ln(0)", "log(2, -f)"} {
		_, err := c.run("SELECT " + text + " FROM fresh")
		if !problem.Is(err, problem.OutOfRange) || !strings.HasPrefix(problem.As(err).Message, "there is no ") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// olderView reads a view whose definition is stored verbatim, as in earlier releases.
func (c *comparer) olderView(t *testing.T) {
	c.exec("CREATE VIEW older AS SELECT id, s AS v FROM fresh WHERE i > 0")
	cat := c.engine.Materializer.Catalog()
	view := *cat.StoredView(catalog.DefaultNamespace, "older")
	view.Query = `SELECT id, E'\u00e4' AS v FROM fresh WHERE (i, id) > (0, 0) AND id <= 2
		AND E'C:\users' = 'C:users' AND id::numeric * id::numeric * id::numeric * id::numeric > 0`
	mutations, err := ddl.Edit(cat).CreateView(&view, true, view.Created).Result()
	c.must(err)
	_, err = c.writer.Write(c.ctx, &mutation.Batch{Caller: "root", Mutations: mutations})
	c.must(err)
	if got, want := answerOf("text", c.exec("SELECT * FROM older").rows), (answer{"2": `"ä"`}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// topic reads a topic in which some records are not valid JSON, or not even valid UTF-8.
func (c *comparer) topic(t *testing.T) {
	c.must(c.engine.CreateTopic(c.ctx, catalog.TopicChange{Name: "events", Topic: catalog.Topic{Partitions: 1}}))
	c.exec(`INSERT INTO kafka.events (key, value) VALUES ('1', '{"a": "x"}'), ('2', X'ff'), ('3', 'text'), ('4', '{"a": "€"}')`)
	want := answer{"1": `"x"`, "2": null, "3": null, "4": `"€"`}
	for _, text := range []string{
		"TRY_CAST(value AS JSON)->>'a'", "try(value::JSON->>'a')", "try(decode(value)::JSON)->>'a'",
		"TRY_CAST(try(decode(value)) AS JSONB)->>'a'",
	} {
		tr := trial{comparer: c, expression: expression{symbol: "text", text: text}}
		tr.expectSQL("scan", "SELECT decode(key), <e> FROM kafka.events", want)
		sub, rows, err := c.subscribe("SELECT decode(key)::INT AS id FROM kafka.events WHERE " + text + " IS NOT NULL")
		if tr.expect("live query", liveIDs(rows), err, answer{"1": "", "4": ""}); err == nil {
			sub.Close()
		}
	}
	const strict = "SELECT value::JSON->>'a' AS a FROM kafka.events"
	if out, err := c.run(strict); err == nil {
		t.Errorf("%s gives %v", strict, out.rows)
	}
	if _, rows, err := c.subscribe(strict); err == nil {
		t.Errorf("the live query %s gives %s", strict, rows)
	}
}
