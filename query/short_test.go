package query

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// openShort opens a stack that scans small tables without DuckDB, as servers do.
func openShort(t *testing.T) *stack {
	t.Helper()
	s := openStack(t)
	s.reads.SmallTable = 100
	return s
}

// shop has 300 customers with ten orders each, and five regions.
const shop = `
	CREATE TABLE regions (id INT PRIMARY KEY, name TEXT);
	CREATE TABLE customers (id BIGINT PRIMARY KEY, email TEXT, name TEXT, region INT, boss BIGINT, state TEXT);
	CREATE TABLE orders (id BIGINT PRIMARY KEY, customer BIGINT, total INT, day INT NOT NULL, note TEXT, shipped INT);
	CREATE INDEX by_customer ON orders (customer, day); CREATE INDEX by_day ON orders (day); CREATE INDEX ON orders (shipped);
	CREATE UNIQUE INDEX ON customers (lower(email)); CREATE UNIQUE INDEX ON customers (name) WHERE state = 'active';
	INSERT INTO regions SELECT i, 'r' || i FROM range(5) r(i);
	INSERT INTO customers SELECT i, 'C' || i || '@x', 'n' || i, i % 5, nullif(i // 2, i), 'active' FROM range(300) r(i);
	INSERT INTO orders SELECT i, i % 300, i % 7, i // 3, 'Note' || i, CASE WHEN i % 1000 > 0 THEN i END FROM range(3000) r(i);
	CREATE INDEX by_note ON orders (upper(note));
	CREATE VIEW named AS SELECT o.id, o.customer, c.name FROM orders o JOIN customers c ON c.id = o.customer;
	CREATE VIEW spent AS SELECT customer, sum(total) AS total FROM orders GROUP BY customer`

// TestRowsRead compares short queries with DuckDB, and counts the rows that they read. $1 is 7.
func TestRowsRead(t *testing.T) {
	t.Parallel()
	s := openShort(t)
	s.exec(shop)
	for sql, want := range map[string]int{
		"SELECT 1, $1 + 1, current_user_id()": 0,
		"SELECT total + $1, total AS orderTotal, *, _offset, _partition, _timestamp FROM orders WHERE id = 7":                              1,
		"SELECT o.note, c.name FROM customers c JOIN orders o ON c.id = o.customer WHERE o.id = $1":                                        2,
		"SELECT o.note, c.name FROM customers c LEFT JOIN orders o ON c.id = o.customer WHERE o.id = $1":                                   2,
		"SELECT o.id FROM orders o RIGHT JOIN customers c ON c.id = o.customer WHERE c.id = $1":                                            11,
		"SELECT o.id FROM orders o FULL JOIN customers c ON c.id = o.customer WHERE c.id = $1":                                             11,
		"SELECT o.id, r.name FROM regions r, customers c, orders o WHERE c.id = o.customer AND r.id = c.region ORDER BY o.id DESC LIMIT 3": 9,
		"SELECT l.* FROM customers c, LATERAL (SELECT id FROM orders WHERE customer = c.id ORDER BY day DESC LIMIT 2) l WHERE c.id < 3":    9,
		"SELECT EXISTS (SELECT * FROM orders WHERE customer = $1)":                                                                         1,
		"SELECT id FROM customers c WHERE EXISTS (SELECT 1 FROM orders o WHERE o.customer = c.id AND o.id = $1)":                           3,
		"SELECT id FROM customers c WHERE id = $1 AND NOT EXISTS (SELECT 1 FROM orders o WHERE o.customer = c.id)":                         2,
		"SELECT name FROM customers WHERE id IN (SELECT customer FROM orders WHERE day = $1)":                                              6,
		"SELECT id FROM orders WHERE id = $1 AND customer IN (SELECT id FROM customers WHERE region = 2)":                                  2,
		"SELECT id, (SELECT count(*) FROM orders WHERE customer = c.id) FROM customers c ORDER BY id LIMIT 2 OFFSET 5":                     27,
		"SELECT count(id), sum(total), avg(total), list(id ORDER BY id DESC), count(DISTINCT total) FROM orders WHERE customer = $1":       10,
		"SELECT c.id, count(*) FROM customers c JOIN orders o ON o.customer = c.id GROUP BY 1 ORDER BY c.id LIMIT 2":                       24,
		"SELECT min(day), max(id) FROM orders":                                                              2,
		"SELECT * FROM orders WHERE id = (SELECT max(id) FROM orders)":                                      2,
		"SELECT DISTINCT total FROM orders WHERE customer = $1":                                             10,
		"SELECT DISTINCT ON (customer) id FROM orders WHERE customer IN (1, 2) ORDER BY customer, day DESC": 20,
		"SELECT * FROM orders WHERE id = $1 OR id = 3":                                                      2,
		"SELECT * FROM orders WHERE id IN (1, $1) OR customer = $1":                                         11,
		"SELECT * FROM orders WHERE $1 IS NULL OR id = $1":                                                  1,
		"SELECT id FROM orders WHERE shipped IS NULL ORDER BY id":                                           3,
		"SELECT id FROM orders WHERE day < $1 OR day = $1 AND id < 22 ORDER BY day DESC, id DESC LIMIT 3":   5,
		"SELECT id FROM orders WHERE (day, id) > ($1, 22) ORDER BY day, id LIMIT 3":                         5,
		"SELECT id FROM orders ORDER BY day DESC, note LIMIT 4":                                             7,
		"SELECT * FROM (SELECT id FROM orders UNION SELECT id FROM customers) u WHERE id = $1":              2,
		"WITH mine AS (SELECT * FROM orders WHERE customer = $1) SELECT count(*) FROM mine":                 10,
		"WITH RECURSIVE up AS (SELECT id, boss FROM customers WHERE id = $1 UNION ALL SELECT c.id, c.boss FROM up JOIN customers c ON c.id = up.boss) SELECT id FROM up": 4,
		"SELECT note FROM unnest([1, 2]) u(n) JOIN orders ON id = n":                                                                                                               2,
		"SELECT id, count(*) OVER () FROM orders WHERE customer = $1 ORDER BY day LIMIT 3":                                                                                         10,
		"SELECT * FROM (SELECT id, customer, row_number() OVER (PARTITION BY customer ORDER BY day DESC) AS n FROM orders) x WHERE customer IN (1, 2) AND n < 3 ORDER BY id":       20,
		"SELECT lag(day, 2, 0) OVER (ORDER BY id), sum(total) OVER (ORDER BY id ROWS 2 PRECEDING), dense_rank() OVER (ORDER BY total) FROM orders WHERE customer = $1 ORDER BY id": 10,
		"SELECT customer FROM orders WHERE customer = $1 ORDER BY random() LIMIT 1":                                                                                                10,
		"SELECT note FROM generate_series(3, $1, 2) g(n) JOIN orders ON id = n":                                                                                                    3,
		"SELECT id FROM orders WHERE $1::INT IS NULL OR customer = $1":                                                                                                             10,
		"SELECT id FROM orders WHERE $1 = 0 OR customer = $1":                                                                                                                      10,
		"SELECT id FROM orders WHERE $1 < 0 AND total = 1 OR 1 = 0 OR id = 3":                                                                                                      1,
		"SELECT id FROM orders WHERE customer = coalesce($1, customer)":                                                                                                            10,
		"SELECT id FROM orders WHERE customer = coalesce(3, customer)":                                                                                                             10,
		"SELECT id FROM orders WHERE CASE WHEN $1 IS NULL THEN true ELSE id = $1 END":                                                                                              1,
		"SELECT id FROM orders WHERE upper(note) LIKE 'NOTE/2' || '99%' ESCAPE '/'":                                                                                                11,
		"SELECT id FROM orders UNION ALL SELECT id FROM customers UNION ALL SELECT 1 ORDER BY id LIMIT 2 OFFSET 3":                                                                 10,
		"SELECT id FROM orders WHERE id = coalesce(nullif($1, 0), id)":                                                                                                             1,
		"SELECT id FROM orders WHERE id = CASE WHEN $1 IS NULL THEN id ELSE $1 END":                                                                                                1,
		"SELECT id FROM orders WHERE nullif($1, 0) IS NULL OR id = $1":                                                                                                             1,
		"SELECT * FROM named WHERE id = $1":                                                                                                                                        2,
		"SELECT * FROM spent WHERE customer = $1":                                                                                                                                  10,
		"SELECT id FROM regions WHERE name = 'r2'":                                                                                                                                 5,
		"SELECT id FROM customers WHERE lower(email) = 'c7@x'":                                                                                                                     1,
		"SELECT id FROM customers WHERE name = 'n7' AND state = 'active'":                                                                                                          1,
		"SELECT id FROM orders WHERE upper(note) IN ('NOTE7', 'NOTE8', 'x')":                                                                                                       2,
	} {
		seven := datum.IntOf(datum.BigInt, 7)
		if state, duckdb, _ := s.bothWays(sql, strings.Contains(sql, "ORDER BY") && !strings.Contains(sql, "LATERAL"), seven); state != duckdb {
			t.Errorf("%s\n  state:  %s\n  duckdb: %s", sql, state, duckdb)
		}
		s.wantPlan(Request{SQL: sql, Params: []datum.Value{seven}}, fmt.Sprintf(", of %d looked at", want))
	}
	for sql, want := range map[string]string{
		"SELECT json_agg(o ORDER BY o.id) FROM orders o WHERE customer = 7":                       "of 10 looked at",
		"SELECT * FROM orders WHERE id = 1 FOR UPDATE":                                            "key read",
		"SELECT count(*), max(id) FROM orders WHERE customer = 7":                                 "from the index alone",
		"SELECT id FROM orders WHERE total = 3 ORDER BY note LIMIT 5":                             `("total", "note")`,
		"SELECT id FROM customers WHERE name = 'n7'":                                              "no key or index limits the scan of default.customers",
		"UPDATE orders SET total = 1 WHERE id = 7 OR customer = 7":                                "rows | 10",
		"UPDATE orders SET total = 2 WHERE id = 7 OR customer = 7":                                "index by_customer",
		"SELECT cume_dist() OVER () FROM orders WHERE id = 1":                                     "the window function cume_dist",
		"SELECT n, note FROM unnest(ARRAY[9, 4]) WITH ORDINALITY u(id, n) JOIN orders USING (id)": "of 2 looked at",
		"SELECT gen_random_uuid(), random() FROM orders WHERE id = 1":                             "of 1 looked at",
	} {
		s.wantPlan(Request{SQL: sql, Postgres: true}, want)
	}
	s.wantPlan(Request{SQL: "DELETE FROM orders WHERE upper(note) = 'NOTE8'"}, "index by_note")
	s.wantPlan(Request{SQL: "UPDATE orders SET (total, note) = (SELECT region, name FROM customers c WHERE c.id = customer) WHERE id = 7"}, "key read")
}

func TestExecutorsAgreeOnValues(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, price DECIMAL(10, 2), day DATE, sold TIMESTAMPTZ); CREATE INDEX ON t (day); CREATE INDEX ON t (sold);
		INSERT INTO t VALUES (1, 1, '2026-01-01', '2026-01-01'), (2, 1, '2026-01-02', '2026-01-02 12:00'), (3, 0.1, '2026-01-03', '2026-01-03')`)
	for sql, want := range map[string]string{
		"SELECT avg(price) > 0.7 FROM t WHERE id < 9":                           "false",
		"SELECT jsonb_build_object('k', $1)->'k'->>'a' AS a":                    "77",
		"SELECT to_jsonb($1)->>'a' AS a":                                        "77",
		"SELECT id + 70 AS n FROM t ORDER BY id LIMIT 1::SMALLINT::BIGINT":      "71",
		"SELECT max(day) FROM t WHERE day < TIMESTAMP '2026-01-02 01:00'":       "2026-01-02",
		"SELECT min(day) FROM t WHERE day >= DATE '2026-01-02' + INTERVAL '1h'": "2026-01-03",
		"SELECT min(b.day) FROM t a JOIN t b ON b.sold > a.day WHERE a.id = 1":  "2026-01-02",
		"SELECT min(b.day) FROM t a JOIN t b ON b.day = a.sold WHERE a.id > 1":  "2026-01-03",
	} {
		document := datum.JSONOf(`{"a": 77}`)
		if state, duckdb, _ := s.bothWays(sql, false, document); state != duckdb || !strings.Contains(state, want) {
			t.Errorf("%s\n  state:  %s\n  duckdb: %s\n  want:   %s", sql, state, duckdb, want)
		}
		s.wantPlan(Request{SQL: sql, Params: []datum.Value{document}}, "looked at")
	}
}

func (s *stack) wantPlan(r Request, want string) {
	s.Helper()
	var c collect
	r.SQL = "EXPLAIN ANALYZE " + r.SQL
	if err := s.Run(as("root"), r, &c); err != nil {
		s.Errorf("%s: %v", r.SQL, err)
	} else if got := c.results[0].lines(); !strings.Contains(got, want) {
		s.Errorf("%s\n%.600swant %q", r.SQL, got, want)
	}
}

func TestExpressionIndexFollowsItsTable(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 2), (2, 3), (3, NULL); CREATE INDEX squares ON t ((n * n))")
	for _, c := range []struct{ change, query, want string }{
		{"UPDATE t SET n = -2 WHERE id = 2", "n * n = 4", "1,2"},
		{"DELETE FROM t WHERE id = 1", "n * n = 4", "2"},
		{"INSERT INTO t VALUES (4, 100000); ALTER TABLE t ALTER n TYPE BIGINT; CREATE INDEX later ON t (id, n)", "n * n = 10000000000", "4"},
		{"ALTER TABLE t RENAME n TO m", "m * m = 4", "2"},
		{"ALTER TABLE t ALTER m TYPE BIGINT USING m + 5; CREATE INDEX last ON t (id, m)", "m * m = 9", "2"},
	} {
		s.exec(c.change) // CREATE INDEX also waits for the indexes before it
		sql := "SELECT string_agg(id::TEXT, ',' ORDER BY id) FROM t WHERE " + c.query
		if got := s.exec(sql).rows[0][0]; got != c.want {
			t.Errorf("after %s: got %s, want %s", c.change, got, c.want)
		}
		s.wantPlan(Request{SQL: sql}, "index squares")
	}
	s.exec("INSERT INTO t VALUES (5, 5000000000)")
	if _, err := s.run("SELECT id FROM t WHERE m * m = 9"); err == nil {
		t.Error("the index hides a row for which the condition fails")
	}
}

// TestPlansServeOtherValues runs texts that share a cached plan.
func TestPlansServeOtherValues(t *testing.T) {
	t.Parallel()
	s := openShort(t)
	s.exec(shop)
	for _, form := range []string{
		"SELECT id, total > %[1]s, total + %[1]s FROM orders WHERE id = %[1]s", "SELECT total > %[1]s AS big, count(*) FROM orders WHERE customer = 1 GROUP BY 1",
		"SELECT id FROM orders WHERE id < 9 AND (%[1]s = 2 OR id = %[1]s)", "SELECT id FROM orders WHERE id < 9 AND (%[1]s::INT IS NULL OR id = coalesce(%[1]s, id))",
		"SELECT id FROM orders WHERE id < 9 AND id = coalesce(nullif(%s::INT, 2), id)",
		"SELECT id FROM orders WHERE id = %s + 1", "SELECT id FROM orders WHERE id IN (%s, 9)", "SELECT id FROM orders WHERE id BETWEEN %s AND 8",
	} {
		for _, v := range []datum.Value{integerParam(2), integerParam(5), datum.DecimalOf(0, 35, 1), datum.DecimalOf(0, 40, 1), datum.TextOf("3"), datum.TextOf("3.5"), {}} {
			for _, operand := range []string{"$1", expr.SQL(expr.Literal{Value: v})} {
				sql := fmt.Sprintf(form, operand)
				if state, duckdb, _ := s.bothWays(sql, false, v); state != duckdb {
					t.Errorf("%s with %s\n  state:  %s\n  duckdb: %s", sql, v, state, duckdb)
				}
			}
		}
	}
}

func TestForeignKeyServesUnorderedReads(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE c (id INT PRIMARY KEY, p INT CONSTRAINT parent REFERENCES p, day INT, note TEXT) WITH (partitions = 4);
		CREATE INDEX by_day ON c (p, day)`)
	for sql, want := range map[string]string{
		"SELECT * FROM c WHERE p = 1":              "index parent",
		"SELECT * FROM c WHERE p = 1 ORDER BY day": "index by_day",
		"SELECT * FROM c WHERE p = 1 AND day > 3":  "index by_day",
		"SELECT sum(day) FROM c WHERE p = 1":       "index by_day",
	} {
		s.wantPlan(Request{SQL: sql}, want)
	}
}
