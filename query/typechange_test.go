package query

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestComparedValuesDoNotBecomeTexts(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE other (id INT PRIMARY KEY)")
	for _, c := range []struct {
		from, to string
		allowed  bool
	}{
		{"INT", "TEXT", false},
		{"INT", "DOUBLE", true},
		{"INT", "DECIMAL(20,0)", true},
		{"BOOLEAN", "TEXT", false},
		{"UUID", "TEXT", false},
		{"TIMESTAMP", "TEXT", false},
		{"REAL", "DOUBLE", true},
		{"DECIMAL(5,2)", "DECIMAL(9,4)", true},
		{"DECIMAL(5,2)", "DECIMAL(9,2)", true},
		{"SMALLINT", "BIGINT", true},
		{"VARCHAR(5)", "VARCHAR(9)", true},
		{"VARCHAR(5)", "TEXT", true},
		{"TIMESTAMP(3)", "TIMESTAMP", true},
		{"NUMERIC", "NUMERIC", true},
	} {
		alter := "ALTER TABLE t ALTER C TYPE " + c.to
		for _, use := range [][2]string{
			{"CREATE POLICY p ON t USING (c::TEXT > '')", alter},
			{"CREATE POLICY p ON other USING (id IN (SELECT id FROM t WHERE c::TEXT > ''))", alter + "; DROP POLICY p ON other"},
			{"CREATE VIEW v AS SELECT id FROM t WHERE c::TEXT > ''", alter},
			{"CREATE VIEW i AS SELECT c FROM t; CREATE VIEW v AS SELECT c::TEXT AS s FROM i", "CREATE OR REPLACE VIEW i AS SELECT unused AS c FROM t"},
		} {
			s.exec(fmt.Sprintf("CREATE TABLE t (id INT PRIMARY KEY, c %s, unused %s, free INT); %s", c.from, c.to, use[0]))
			if _, err := s.run(use[1]); c.allowed && err != nil || !c.allowed && !problem.Is(err, problem.DependentObjects) {
				t.Errorf("%s to %s: %s: %v", c.from, c.to, use[0], err)
			}
			s.exec("ALTER TABLE t ALTER free TYPE TEXT; DROP POLICY IF EXISTS p ON other; DROP TABLE t CASCADE")
		}
	}
}

func TestIndirectChangesOfViewsAndPoliciesAreRefused(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	const retype = "ALTER TABLE t ALTER c TYPE TEXT"
	for _, c := range [][2]string{
		{"CREATE VIEW v AS SELECT #2 AS n FROM t", retype},
		{"CREATE VIEW v AS SELECT n FROM t q(i, n)", retype},
		{"CREATE VIEW v AS SELECT c.abs() AS n FROM t", retype},
		{"CREATE VIEW v AS SELECT a.id FROM t a JOIN t b USING (c)", retype},
		{"CREATE VIEW v AS SELECT to_json(t) AS j FROM t", retype},
		{"CREATE VIEW v AS SELECT max(COLUMNS('^c')) FROM t", retype},
		{"CREATE VIEW v AS SELECT c FROM t WHERE c > 5", retype + ", ADD CHECK (id > 0)"},
		{"CREATE VIEW v AS SELECT c FROM t", "ALTER TABLE t DROP c, ADD c TEXT"},
		{"CREATE VIEW v AS SELECT id, c FROM t ORDER BY 2 LIMIT 1", retype},
		{"CREATE VIEW v AS SELECT c AS n FROM t ORDER BY n LIMIT 1", retype},
		{"CREATE VIEW v AS SELECT c FROM t ORDER BY ALL LIMIT 1", retype},
		{"CREATE VIEW v AS WITH q AS (SELECT c AS n FROM t) SELECT max(n) AS m FROM q", retype},
		{"CREATE VIEW v AS SELECT c FROM t UNION SELECT 7", retype},
		{"CREATE VIEW v AS SELECT 7 AS n UNION ALL SELECT c FROM t ORDER BY n LIMIT 1", retype},
		{"CREATE VIEW v AS SELECT 7 AS n UNION ALL SELECT c FROM t WHERE c < '5'", retype},
		{"CREATE VIEW i AS SELECT 7 AS n UNION ALL SELECT c FROM t; CREATE VIEW v AS SELECT max(n) AS m FROM i", retype},
		{"CREATE VIEW v AS SELECT id FROM t WHERE '07' IN (SELECT c FROM t)", retype},
		{"CREATE VIEW v AS SELECT id FROM t WHERE (SELECT c FROM t) < '5'", retype},
		{"CREATE VIEW i AS SELECT c AS n FROM t; CREATE VIEW v AS FROM i WHERE n < '5'", retype},
		{"CREATE VIEW v AS SELECT c << 1 AS n FROM t", "ALTER TABLE t ALTER c TYPE DOUBLE"},
		{"CREATE POLICY p ON t FOR INSERT WITH CHECK (c < '5')", retype},
		{"CREATE POLICY p ON t USING (EXISTS (SELECT 1 FROM m WHERE k = c))", retype},
		{"CREATE POLICY p ON t USING (c <= (SELECT k FROM m WHERE name = current_user_id()))", "ALTER TABLE m ALTER k TYPE TEXT"},
		{
			"CREATE VIEW i AS SELECT {'a': id, 'b': c} AS p FROM t; CREATE VIEW v AS SELECT n FROM (SELECT p.* FROM i) q(n)",
			"CREATE OR REPLACE VIEW i AS SELECT {'b': c, 'a': id} AS p FROM t",
		},
	} {
		s.exec("CREATE TABLE t (id INT PRIMARY KEY, c INT); CREATE TABLE m (name TEXT PRIMARY KEY, k INT); " + c[0])
		if _, err := s.run(c[1]); !problem.Is(err, problem.DependentObjects) {
			t.Errorf("%s; %s: %v", c[0], c[1], err)
		}
		s.exec("DROP TABLE IF EXISTS t CASCADE; DROP TABLE m CASCADE")
	}
}

func TestViewUnderAViewCanBeReplacedByItself(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, n NUMERIC, s VARCHAR(5), l VARCHAR(3)[], j JSON, r REAL, z TIMESTAMPTZ(3), d TIME(0))")
	for _, q := range []string{"SELECT * FROM t", "SELECT NULL AS a, [] AS b, sum(id) AS c, {'x': 1} AS d, INTERVAL 1 DAY AS e, 'x' AS f FROM t"} {
		s.exec("CREATE VIEW i AS " + q + "; CREATE VIEW v AS FROM i; CREATE OR REPLACE VIEW i AS " + q + "; DROP VIEW i CASCADE")
	}
}

func TestHiddenChangesOfTypeAreRefused(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE h (id INT PRIMARY KEY, n DECIMAL(10,0), s TEXT); CREATE POLICY p ON h USING (n >= 0);
		CREATE VIEW plain AS SELECT s FROM h; CREATE VIEW folded AS SELECT s COLLATE NOCASE AS s FROM h;
		CREATE VIEW levels AS SELECT s::ENUM('b', 'a') AS s FROM h;
		CREATE VIEW above AS SELECT 1 AS n FROM plain, levels WHERE plain.s = 'a' AND levels.s < 'a'`)
	for _, sql := range []string{
		"CREATE OR REPLACE VIEW plain AS SELECT s COLLATE NOCASE AS s FROM h",
		"CREATE OR REPLACE VIEW plain AS SELECT s FROM folded",
		"CREATE OR REPLACE VIEW levels AS SELECT s FROM h",
	} {
		if _, err := s.run(sql); !problem.Is(err, problem.DependentObjects) {
			t.Errorf("%s: %v", sql, err)
		}
	}
	s.exec("ALTER TABLE h ALTER n TYPE DECIMAL(18,0); CREATE OR REPLACE VIEW plain AS SELECT s FROM h WHERE id > 0")
}

func TestViewsFollowATypeChange(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE other (id INT PRIMARY KEY, n INT); INSERT INTO other VALUES (1, 1)")
	const text, decimal = "ALTER TABLE t ALTER n TYPE TEXT", "ALTER TABLE t ALTER n TYPE DECIMAL(12,2)"
	for _, c := range []struct{ view, change, want string }{
		{"SELECT id, n FROM t", text, "TEXT 30,5"},
		{"SELECT id, n FROM t", "BEGIN; " + text + "; COMMIT", "TEXT 30,5"},
		{"SELECT id, n FROM t", text + ", ADD CHECK (id > 0), ADD more INT", "TEXT 30,5"},
		{"SELECT * FROM t WHERE id = 1 AND n IS NOT NULL ORDER BY id", "ALTER TABLE t ADD later INT; " + text, "TEXT 30"},
		{"WITH q AS (SELECT n AS m FROM t) SELECT m AS n, count(*) AS c, count(m) AS d FROM q GROUP BY m", text, "TEXT 30,5"},
		{"SELECT t.n FROM t JOIN other o ON o.n = t.id", text, "TEXT 30"},
		{"SELECT n FROM other UNION ALL SELECT n FROM t UNION ALL SELECT 7", text, "TEXT 1,30,5,7"},
		{"SELECT n FROM t UNION SELECT 5", decimal, "DECIMAL(12,2) 5.00,30.00"},
		{"SELECT sum(n * 2) AS n FROM t WHERE n > 5", decimal, "DECIMAL(38,2) 60.00"},
		{"SELECT coalesce(n, 0) AS n FROM t WHERE n BETWEEN 1 AND 50 ORDER BY n LIMIT 1", "ALTER TABLE t ALTER n TYPE DOUBLE", "DOUBLE 5.0"},
		{"SELECT (n + 1) // 2 AS n FROM t", "ALTER TABLE t ALTER n TYPE BIGINT USING n * 3", "BIGINT 8,45"},
		{"SELECT n FROM t", "ALTER TABLE t ALTER n TYPE INT USING n + 1", "INTEGER 6,31"},
		{"SELECT n FROM t", "CREATE POLICY p ON t USING (n >= 0); " + decimal, "DECIMAL(12,2) 5.00,30.00"},
		{"SELECT n FROM t", "CREATE OR REPLACE VIEW v AS SELECT 'x' || n AS n FROM t", "TEXT x30,x5"},
	} {
		s.exec("CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 30), (2, 5); CREATE VIEW v AS " + c.view +
			"; CREATE VIEW above (x) AS SELECT n FROM v")
		if _, err := s.run(c.change); err != nil {
			t.Errorf("%s; %s: %v", c.view, c.change, err)
		} else if got := s.exec("DESCRIBE above").rows[0][1] + " " + s.exec("SELECT string_agg(x, ',' ORDER BY x) FROM above").rows[0][0]; got != c.want {
			t.Errorf("%s; %s: got %s, want %s", c.view, c.change, got, c.want)
		}
		s.exec("DROP TABLE t CASCADE")
	}
}
