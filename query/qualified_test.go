package query

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestSchemaOfAColumnIsNotIgnored(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE a.t (id INT PRIMARY KEY, n INT); CREATE TABLE b.t (id INT PRIMARY KEY, n INT);
		INSERT INTO a.t VALUES (1, 0), (2, 0); INSERT INTO b.t VALUES (1, 0)`)
	const archived = "EXISTS (SELECT 1 FROM b.t WHERE b.t.id = a.t.id)"
	for _, sql := range []string{
		"SELECT id FROM a.t WHERE " + archived,
		"DELETE FROM a.t WHERE " + archived,
		"UPDATE a.t SET n = 1 WHERE NOT " + archived,
		"UPDATE a.t SET n = (SELECT b.t.id FROM b.t WHERE b.t.id = a.t.id)",
		"MERGE INTO a.t USING (SELECT 2 AS k) s ON id = k WHEN MATCHED AND " + archived + " THEN DELETE",
		"CREATE VIEW v AS SELECT id FROM a.t WHERE " + archived,
		"SELECT (SELECT a.t.id FROM b.t) FROM a.t",
		"SELECT id FROM a.t WHERE EXISTS (SELECT 1 FROM (b.t JOIN range(1) ON true) WHERE b.t.id = a.t.id)",
		"SELECT id FROM a.t WHERE EXISTS (SELECT 1 FROM (SELECT 1 AS id) t WHERE t.id = a.t.id)",
		"SELECT id FROM a.t WHERE EXISTS (SELECT 1 FROM a.t u, b.t AS t WHERE t.id = a.t.id UNION SELECT 1 WHERE false)",
		"WITH t AS (SELECT 1 AS id) SELECT id FROM a.t WHERE EXISTS (SELECT 1 FROM t WHERE t.id = a.t.id)",
	} {
		if _, err := s.run(sql); !problem.Is(err, problem.Ambiguous) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	for sql, want := range map[string]string{
		"SELECT a.t.id FROM a.t WHERE EXISTS (SELECT 1 FROM b.t x WHERE x.id = a.t.id)": "1\n",
		"SELECT a.t.id FROM a.t WHERE a.t.id IN (SELECT b.t.id FROM b.t)":               "1\n",
		"SELECT a.t.id FROM a.t EXCEPT SELECT b.t.id FROM b.t":                          "2\n",
		"SELECT max(a.t.id) AS t FROM a.t":                                              "2\n",
	} {
		if got := s.exec(sql).lines(); got != want {
			t.Errorf("%s: got %q, want %q", sql, got, want)
		}
	}
}

func TestSubqueriesDoNotCaptureOuterNames(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE customer (id INT PRIMARY KEY, org INT, body TEXT); INSERT INTO customer VALUES (1, 10, 'a'), (2, 20, 'b');
		CREATE TABLE orders (k INT PRIMARY KEY, buyer INT, customer JSON); INSERT INTO orders VALUES (10, 1, '{"id": 1}');
		CREATE TABLE notes (k INT PRIMARY KEY, buyer INT, customer TEXT); INSERT INTO notes VALUES (10, 1, 'x');
		CREATE TABLE "CUSTOMER" (id INT PRIMARY KEY); CREATE SCHEMA b; CREATE TABLE b.customer (k INT PRIMARY KEY);
		CREATE VIEW casts AS SELECT id::TEXT FROM customer; CREATE VIEW greatest_ids AS SELECT max(buyer), min(id) FROM notes, customer; CREATE VIEW copies AS SELECT * FROM orders; CREATE VIEW structs AS SELECT buyer, {id: 1} AS customer FROM notes`)
	for subquery, code := range map[string]problem.Code{
		"SELECT 1 FROM orders WHERE buyer = customer.id":                                                                   problem.Ambiguous,
		"SELECT 1 FROM orders WHERE buyer = default.customer.id":                                                           problem.Ambiguous,
		"SELECT 1 FROM orders o JOIN notes n ON o.buyer = customer.id":                                                     problem.Ambiguous,
		"SELECT 1 FROM orders WHERE EXISTS (SELECT 1 WHERE buyer = customer.id)":                                           problem.Ambiguous,
		"SELECT 1 FROM copies WHERE buyer = customer.id":                                                                   problem.Ambiguous,
		"SELECT 1 FROM structs WHERE buyer = customer.id":                                                                  problem.Ambiguous,
		"SELECT 1 FROM (SELECT o.* FROM orders o) x WHERE buyer = customer.id":                                             problem.Ambiguous,
		"WITH x AS (FROM orders) SELECT 1 FROM x WHERE buyer = customer.id":                                                problem.Ambiguous,
		"SELECT 1 FROM (SELECT buyer, '{}'::JSON AS customer FROM notes) WHERE customer.id":                                problem.Ambiguous,
		"SELECT k AS org FROM notes WHERE k = org":                                                                         problem.Ambiguous,
		"SELECT k AS org FROM notes WHERE EXISTS (SELECT 1 WHERE k = org)":                                                 problem.Ambiguous,
		"SELECT k AS org FROM notes, range(1), (VALUES (1)) v(x) WHERE k = org":                                            problem.Ambiguous,
		"SELECT id FROM (SELECT id::INT FROM (SELECT '2' AS id)) s":                                                        problem.Ambiguous,
		"WITH s AS (SELECT count(*), (SELECT CASE WHEN false THEN 0 ELSE org END FROM range(1) r(org))) SELECT org FROM s": problem.Ambiguous,
		"SELECT (SELECT count FROM (SELECT count(*) FROM notes)) FROM (SELECT 5 AS count)":                                 problem.Ambiguous,
		"SELECT id FROM casts":                                                                                                problem.Ambiguous,
		"SELECT id FROM (SELECT * FROM casts)":                                                                                problem.Ambiguous,
		"SELECT casts.id FROM casts":                                                                                          problem.UnknownColumn,
		"SELECT 1 FROM json_each('{}') WHERE key = id::TEXT":                                                                  problem.Ambiguous,
		"SELECT 1 FROM range(1) z WHERE EXISTS (SELECT k AS z FROM notes WHERE k = z)":                                        problem.Ambiguous,
		"SELECT 1 FROM json_each('{}') WHERE EXISTS (SELECT k AS key FROM notes WHERE k = key)":                               problem.Ambiguous,
		"SELECT 1 FROM notes value WHERE EXISTS (SELECT 1 FROM json_each('{}') WHERE value.k = 1)":                            problem.Ambiguous,
		"SELECT 1 FROM (SELECT COLUMNS('.*r') FROM orders) o WHERE buyer = customer.id":                                       problem.Ambiguous,
		"SELECT 1 FROM (SELECT buyer FROM orders UNION ALL BY NAME FROM orders) o WHERE buyer = customer.id":                  problem.Ambiguous,
		"SELECT 1 FROM (SELECT unnest({customer: {id: 1}})) o WHERE customer.id = 1":                                          problem.Ambiguous,
		"SELECT 1 FROM (SELECT NULL AS customer) o WHERE customer.id = 1":                                                     problem.Ambiguous,
		"SELECT 1 FROM orders WHERE buyer IN (SELECT customer.id FROM b.customer)":                                            problem.UnknownColumn,
		"SELECT 1 FROM (FROM orders) o(k, b, n) WHERE b IN (SELECT n.id FROM notes n)":                                        problem.UnknownColumn,
		"SELECT 1 FROM (FROM orders) o(k, b, n) JOIN notes n ON n.id = 1":                                                     problem.UnknownColumn,
		"SELECT 1 FROM orders WHERE k IN (SELECT customer.id FROM (SELECT * RENAME (k AS x) FROM notes n(k, b, c)) customer)": problem.UnknownColumn,
		"SELECT 1 FROM (SELECT CASE WHEN k = 0 THEN '{}' ELSE customer END AS customer FROM orders) WHERE customer.id = 1":    problem.Ambiguous,
		"SELECT 1 FROM (SELECT '{}' AS customer UNION ALL SELECT customer FROM orders) WHERE customer.id = 1":                 problem.Ambiguous,
		"SELECT 1 FROM (SELECT * EXCLUDE (customer) RENAME (j AS customer) FROM orders o(j), notes) WHERE customer.id = 1":    problem.Ambiguous,
		"SELECT 1 FROM (VALUES ('{}'::JSON)) v(customer) WHERE customer.id = 1":                                               problem.Ambiguous,
		"SELECT (SELECT date FROM (SELECT date(now()))) FROM (SELECT 5 AS date)":                                              problem.Ambiguous,
		"SELECT (SELECT date FROM (SELECT (customer->>'a')::DATE FROM orders)) FROM (SELECT 5 AS date)":                       problem.Ambiguous,
		"SELECT (SELECT column1 FROM (VALUES (1)) v) FROM (SELECT 5 AS column1)":                                              problem.Ambiguous,
		"SELECT id FROM (SELECT (c).id FROM customer c)":                                                                      problem.Ambiguous,
		"SELECT 1 FROM customer c, casts WHERE c.id = id":                                                                     problem.Ambiguous,
		"SELECT (SELECT count(*) FROM notes GROUP BY k ORDER BY count LIMIT 1) FROM (SELECT 5 AS count)":                      problem.Ambiguous,
		"SELECT (SELECT DISTINCT ON (abs) abs(k) FROM notes) FROM (SELECT 5 AS abs)":                                          problem.Ambiguous,
		"SELECT (SELECT abs(k) FROM notes GROUP BY abs, k) FROM (SELECT 5 AS abs)":                                            problem.Ambiguous,
		"SELECT id FROM (SELECT (SELECT * FROM casts))":                                                                       problem.Ambiguous,
		"SELECT 1 FROM notes n, (FROM orders) o(k, b, n) JOIN range(1) ON n.k = 10":                                           problem.Ambiguous,
		"SELECT 1 FROM (FROM orders) o(k, b, n) JOIN range(1) ON n.k = 10 JOIN notes n ON true":                               problem.Ambiguous,
		"SELECT 1 FROM (FROM orders) o(k, b, n), (SELECT n.k) l, notes n":                                                     problem.Ambiguous,
		"WITH n AS (FROM notes) SELECT 1 FROM (FROM orders) o(k, b, n) WHERE n.k = 1":                                         problem.Ambiguous,
		"SELECT 1 FROM notes n, (SELECT 1 FROM (FROM orders) o(k, b, n) WHERE n.id = 1) x":                                    problem.Ambiguous,
		"SELECT k AS org, org + 1 FROM notes":                                                                                 problem.Ambiguous,
		"SELECT 1 FROM notes body WHERE body IS NOT NULL":                                                                     problem.Ambiguous,
		"SELECT 1 FROM (SELECT 5 AS org) x, (SELECT org AS z) y WHERE z = 10":                                                 problem.Ambiguous,
		`SELECT 1 FROM "CUSTOMER" WHERE "CUSTOMER".id = customer.id`:                                                          problem.Ambiguous,
		"SELECT b.customer.id FROM b.customer":                                                                                problem.UnknownColumn,
		"SELECT customer.id FROM (SELECT * FROM notes) customer":                                                              problem.UnknownColumn,
	} {
		for _, statement := range []string{"SELECT id FROM customer", "DELETE FROM customer", "UPDATE customer SET body = ''", "CREATE VIEW v AS FROM customer"} {
			sql := statement + " WHERE EXISTS (" + subquery + ")"
			if _, err := s.run(sql); !problem.Is(err, code) {
				t.Errorf("%s: %v", sql, err)
			}
		}
	}
	for _, subquery := range []string{
		"SELECT 1 FROM notes WHERE buyer = customer.id",
		"SELECT 1 FROM (SELECT * FROM notes) n WHERE buyer = CUSTOMER.id",
		"SELECT 1 FROM (SELECT buyer, count(customer) AS customer FROM orders GROUP BY 1) x WHERE buyer = customer.id",
		"SELECT 1 FROM orders WHERE orders.customer.id = id",
		"SELECT k AS org FROM notes WHERE k = customer.org",
		"SELECT k AS other FROM notes WHERE other = org",
		"SELECT k AS org FROM notes WHERE buyer = id GROUP BY org HAVING org > 0 ORDER BY org",
		"SELECT 1 FROM (SELECT 1 AS org) x, LATERAL (SELECT org AS z) y WHERE z = id",
		"SELECT 1 FROM (SELECT buyer, customer->>'id' AS customer FROM orders) x WHERE buyer = customer.id",
		"SELECT 1 FROM (SELECT buyer, customer::TEXT AS customer FROM orders) x WHERE buyer = customer.id",
		"SELECT 1 FROM (SELECT id::INT FROM (SELECT '1' AS id)) s(x) WHERE x = id",
		"SELECT 1 FROM (SELECT id::INT AS x, max(id) FROM (SELECT '1' AS id) GROUP BY 1) s WHERE x = id",
		"SELECT 1 FROM json_each('{\"1\": 2}') e WHERE key = customer.id::TEXT AND e.type = 'UBIGINT'",
		"SELECT list_transform([1], lambda body: body + 1) FROM notes body WHERE buyer = id",
		"SELECT 1 FROM (SELECT (customer->>'id')::INT AS customer FROM orders) x WHERE x.customer = customer.id",
		"SELECT 1 FROM (SELECT CASE WHEN customer IS NULL THEN 2 ELSE 1 END AS customer FROM orders) x WHERE x.customer = customer.id",
		"SELECT 1 FROM customer c WHERE c.id = customer.id AND EXISTS (FROM (SELECT COLUMNS('.*r') FROM orders) WHERE buyer = c.id)",
		"SELECT 1 FROM (SELECT CASE WHEN k > 0 THEN buyer ELSE NULL END AS customer FROM orders) x WHERE x.customer = customer.id",
		"SELECT 1 FROM (SELECT coalesce(abs(o.buyer), NULL) AS customer FROM orders o) x WHERE x.customer = customer.id",
		"SELECT 1 FROM (SELECT buyer AS customer FROM orders UNION SELECT buyer FROM notes) x WHERE x.customer = customer.id",
		"SELECT 1 FROM (VALUES (1), (NULL)) x(customer) WHERE x.customer = customer.id AND EXISTS (FROM orders)",
		"SELECT 1 FROM (FROM orders) n(k, b, n) WHERE n.id = 1 AND b = id",
		"SELECT 1 FROM notes, greatest_ids WHERE buyer = id",
		"SELECT c.id::TEXT FROM customer c WHERE customer.id = 1 ORDER BY id",
		"SELECT 1 FROM (SELECT (SELECT max(buyer) FROM orders) AS customer) x WHERE x.customer = customer.id",
		"SELECT (SELECT abs(k) FROM notes WHERE buyer = id ORDER BY abs(k) - abs) FROM (SELECT 5 AS abs) WHERE id = 1",
		"SELECT 1 FROM (FROM orders) o(k, b, n) WHERE n.id = id",
		"SELECT 1 FROM unnest([1]) org WHERE org = id",
		"SELECT 1 FROM notes customer WHERE customer._offset >= 0 AND customer.buyer = id",
	} {
		sql := "SELECT id FROM customer WHERE EXISTS (" + subquery + ")"
		if got := s.exec(sql).lines(); got != "1\n" {
			t.Errorf("%s: got %q", sql, got)
		}
	}
}

func TestWritesSeeRowsWithoutSystemColumns(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE o (id INT PRIMARY KEY, body TEXT); CREATE TABLE m (k INT PRIMARY KEY, "Größe" INT);
		INSERT INTO o VALUES (1, ''); INSERT INTO m VALUES (1, 10)`)
	const row = `{"k":1,"Größe":10}`
	for _, c := range [][2]string{
		{"UPDATE o SET body = (SELECT to_json(m) FROM m)", row},
		{"UPDATE o SET body = to_json(x) FROM m AS x", row},
		{"UPDATE o SET body = (SELECT to_json(d.m) FROM (SELECT m FROM m) d)", row},
		{"UPDATE o SET body = (SELECT to_json(größe) FROM m größe(a, b))", `{"a":1,"b":10}`},
		{"MERGE INTO o USING m ON k = id WHEN MATCHED THEN UPDATE SET body = to_json(m)", row},
		{"UPDATE o SET body = (SELECT list_transform([1], lambda m: m + k) FROM m)", "[2]"},
		{"UPDATE o SET body = (SELECT k FROM m k)", "1"},
		{"UPDATE o SET body = (SELECT to_json(o))", `{"id":1,"body":"1"}`},
	} {
		if got := s.exec(c[0] + "; SELECT body FROM o").lines(); got != c[1]+"\n" {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
}

func TestHavingRepeatsAGroupedExpression(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY, price INT); INSERT INTO p VALUES (1, 5), (2, 20)`)
	for _, rest := range []string{
		"p GROUP BY price * 100 HAVING price * 100 > 1000",
		"p GROUP BY 1 HAVING price * 100 > 1000",
		"p GROUP BY 1 HAVING price * 100 > 1001",
		"p x GROUP BY x.price * 100 HAVING 1000 < (PRICE * 100) AND sum(price * 100) > 0",
		"p GROUP BY ALL HAVING price * 100 > 1000",
		"p GROUP BY price HAVING price * 100 > 1000",
		"p GROUP BY 1 HAVING price > 1000",
		"p GROUP BY 1 HAVING price * 100 IN (SELECT 2000)",
		"p JOIN p q USING (price) GROUP BY 1 HAVING price * 100 > 1000",
		"(SELECT COLUMNS('price') FROM p) q GROUP BY 1 HAVING price * 100 > 1000",
		"p GROUP BY id, price HAVING price > 10",
		"(FROM p) q GROUP BY 1 HAVING price * 100 > 1000",
		"(FROM p) GROUP BY price HAVING price * 100 > 1000",
		"p JOIN p q USING (price) GROUP BY price HAVING price * 100 > 1000",
	} {
		if got := s.exec("SELECT price * 100 AS price FROM " + rest).lines(); got != "2000\n" {
			t.Errorf("%s: got %q", rest, got)
		}
	}
	for _, sql := range []string{
		"SELECT sum(q.id) AS price FROM p, (SELECT id FROM p) q GROUP BY p.id HAVING sum(q.id) = price",
		"SELECT sum(n) AS price FROM p x(k), (SELECT id n FROM p) q GROUP BY k HAVING sum(n) = price",
		"SELECT sum(n) AS c FROM p x(k, c), (SELECT id n FROM p) q GROUP BY x.k HAVING sum(n) = c",
		"SELECT sum(n) AS price FROM (p JOIN (SELECT id n FROM p) q ON n = id) j GROUP BY j.id HAVING sum(n) = price",
		"SELECT sum(n) AS price FROM (p x(k) JOIN (SELECT id n FROM p) q ON n = k) j GROUP BY k HAVING sum(n) = price",
		"SELECT sum(n) AS c FROM (p JOIN (SELECT id n FROM p) q ON n = id) j(k, c) GROUP BY k HAVING sum(n) = c",
		"SELECT sum(n) AS price FROM ((p JOIN (SELECT 1 n) q ON true) i CROSS JOIN (SELECT 2 m) r) j GROUP BY id HAVING sum(n) = price",
		"SELECT price * 100 AS price FROM (FROM p) GROUP BY 1 HAVING price * 100 > 1000",
	} {
		if _, err := s.run(sql); !problem.Is(err, problem.Ambiguous) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	if _, err := s.run("SELECT price * 100 AS price FROM p GROUP BY 1 HAVING price * 100::INT > 1000"); !problem.Is(err, problem.Grouping) {
		t.Errorf("another spelling: %v", err)
	}
	for _, sql := range []string{
		"SELECT sum(price) AS price FROM p GROUP BY id HAVING sum(price) > 10",
		"SELECT sum(price) AS price FROM p GROUP BY id % 2 HAVING price > 10",
		"SELECT sum(price) AS price FROM (p JOIN (SELECT id n FROM p) q ON n = id) j GROUP BY n HAVING price > 10",
		"SELECT sum(price) AS price FROM (SELECT * FROM p JOIN (SELECT 1 n) q ON true) j GROUP BY id HAVING price > 10",
		"SELECT sum(price) AS price FROM p, (SELECT 1 AS id) q GROUP BY q.id, p.id % 2 HAVING price > 10",
	} {
		if got := s.exec(sql).lines(); got != "20\n" {
			t.Errorf("%s: got %q", sql, got)
		}
	}
}
