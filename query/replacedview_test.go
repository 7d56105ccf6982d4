package query

import (
	"fmt"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestReadersFollowAPlainView(t *testing.T) {
	for _, groups := range []int{1, 3} {
		s := openGroups(t, groups)
		const replace = "CREATE OR REPLACE VIEW p AS SELECT "
		s.exec(`CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t VALUES (1, 10), (2, 20);` + replace + `id, n + 1 AS n FROM t WHERE id > 1;
			CREATE VIEW above AS SELECT * FROM p; CREATE MATERIALIZED VIEW m AS SELECT * FROM p; CREATE QUEUE q AS SELECT id, n * 2 AS n FROM above;
			CREATE MATERIALIZED VIEW total AS SELECT sum(a.n + m.n) AS n FROM above a JOIN m USING (id)`)
		s.exec(replace + "id, n + 1 AS n, -n AS more FROM t WHERE id > 1")
		for _, d := range s.state.Catalog().DerivedTables() {
			if d.Derived.Last != 1 {
				t.Errorf("a new column has rebuilt %s", d.Name)
			}
		}
		s.exec(replace + "id, n + 2 AS n, -n AS more FROM t; INSERT INTO t VALUES (0, 0)")
		s.expectRows("FROM m ORDER BY id", "0 | 2\n1 | 12\n2 | 22\n")
		s.expectRows("FROM total", "72\n")
		s.expectRows("SELECT id, n FROM q ORDER BY _job", "2 | 42\n0 | 4\n")
		s.expectRefusal(replace+"id % 2 AS id, n, n AS more FROM t", "same key")
		s.expectRefusal(replace+"id, n, n AS more FROM t WHERE random() < 2", "cannot follow")
		s.expectRows("SELECT sum(n) FROM p", "36\n")
	}
}

func TestCancelledReaderKeepsItsSources(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t AS SELECT 1 AS n; CREATE TABLE u AS SELECT * FROM (VALUES (2), (3)) v(n);
		CREATE VIEW p AS SELECT sum(n)::INT AS n FROM t; CREATE MATERIALIZED VIEW m AS SELECT * FROM p`)
	s.exec("BEGIN; CREATE OR REPLACE VIEW p AS SELECT sum(n)::INT AS n FROM u; ALTER MATERIALIZED VIEW m CANCEL; COMMIT")
	s.expectRefusal("DROP TABLE t", "default.m uses")
	s.expectRows("REFRESH MATERIALIZED VIEW m; DROP TABLE t; FROM m", "5\n")
	s.expectRows("BEGIN; CREATE OR REPLACE VIEW p AS SELECT count(n)::INT AS n FROM u; COMMIT; FROM m", "2\n")
}

func TestRefusalsHideViewsOfOthers(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER ann; CREATE SCHEMA a; CREATE SCHEMA secret; GRANT CREATE ON SCHEMA a TO ann")
	ann := identity.Caller{Name: "ann"}
	_, err := s.runAs(ann, "CREATE TABLE a.t (id INT PRIMARY KEY, n INT); CREATE VIEW a.p AS SELECT id FROM a.t")
	s.must(err)
	s.exec("CREATE VIEW secret.v AS SELECT *, _offset AS o FROM a.t; CREATE MATERIALIZED VIEW secret.m AS SELECT * FROM a.p")
	s.must(s.CreateTopic(as("root"), catalog.TopicChange{Name: "x", Topic: catalog.Topic{Partitions: 1}}))
	s.exec("ALTER TABLE kafka.x OWNER TO ann; CREATE VIEW secret.x AS SELECT key FROM kafka.x")
	if err := s.DropTopic(as("ann"), "x"); !strings.Contains(fmt.Sprint(err), catalog.HiddenDependent) {
		t.Error(err)
	}
	for _, sql := range []string{
		"ALTER TABLE a.t RENAME n TO x", "ALTER TABLE a.t DROP n", "DROP VIEW a.p",
		"CREATE OR REPLACE VIEW a.p AS SELECT n, id FROM a.t", "CREATE OR REPLACE VIEW a.p AS SELECT id FROM a.t WHERE n > 0",
	} {
		if _, err := s.runAs(ann, sql); !problem.Is(err, problem.DependentObjects) || strings.Contains(fmt.Sprintf("%+v", *problem.As(err)), "secret") {
			t.Errorf("%s: %v", sql, err)
		}
	}
	s.expectRefusal("ALTER TABLE a.t RENAME n TO x", "secret.v")
	_, err = s.runAs(ann, "CREATE OR REPLACE VIEW a.p AS SELECT id, n FROM a.t")
	s.must(err)
}

func TestMigrationCannotBypassANewQuery(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, n INT, x INT); CREATE QUEUE q AS SELECT id FROM t WHERE x > 0; CREATE MATERIALIZED VIEW m AS SELECT id FROM t")
	const queue, view = "CREATE OR REPLACE QUEUE q AS SELECT id FROM t;", "CREATE OR REPLACE MATERIALIZED VIEW m AS SELECT id, n FROM t;"
	for _, first := range []string{queue, "CREATE QUEUE j WITH (start = 'now') AS SELECT * FROM m;"} {
		s.expectRefusal("BEGIN;"+first+"INSERT INTO t VALUES (1, 1, 0); COMMIT", "would miss this write")
	}
	for _, sql := range []string{queue + "ALTER TABLE t DROP x", view + "CREATE INDEX ON m (n)", view + "CREATE MATERIALIZED VIEW w AS SELECT n FROM m"} {
		if _, err := s.run("BEGIN;" + sql + "; COMMIT"); problem.As(err) == nil || !strings.Contains(problem.As(err).Hint, "later transaction") {
			t.Errorf("%s: %#v", sql, err)
		}
	}
	s.expectRows("BEGIN;"+view+"INSERT INTO t VALUES (1, 2, 3); COMMIT; FROM m", "1 | 2\n")
}
