package integration

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func execEach(t *testing.T, c *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		if _, err := c.Exec(t.Context(), sql); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
}

// stall stops a group on all nodes, and leaves an entry unapplied, so that no barrier of it passes.
func stall(t *testing.T, nodes []*groupedNode, group int) (resume func()) {
	writer := nodes[0].connect("root")
	var resumes []func()
	for _, n := range nodes {
		resumes = append(resumes, n.block(group))
	}
	var writing sync.WaitGroup
	writing.Go(func() {
		_, _ = writer.Exec(t.Context(), fmt.Sprintf(`INSERT INTO g%d.t VALUES (-1, 0)`, group)) // only its entry matters
	})
	nodes[0].until("the group has an entry to apply", func() bool { return nodes[0].blocked.Load() > 0 })
	resume = func() {
		for _, r := range resumes {
			r()
		}
		writing.Wait()
	}
	t.Cleanup(resume)
	return resume
}

func TestMigrationNeedsNoOtherGroup(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, map[string]any{"sessions.signup_role": "authenticated"})
	s, root := nodes[0], nodes[0].connect("root")
	execEach(t, root, `CREATE USER ann PASSWORD 'secret'`, `GRANT SELECT ON g2.t TO ann`, `BEGIN; UPDATE g2.t SET n = 0; COMMIT`)
	ann := nodes[1].connect("ann")
	s.startSession("signup", "amy") // the first session stores the signing key, which concerns all groups
	stall(t, nodes, 3)
	execEach(t, root,
		`ALTER TABLE g2.t ADD COLUMN note text`,
		`CREATE TABLE IF NOT EXISTS g2.t (id int PRIMARY KEY)`,
		`BEGIN; CREATE TABLE g2.log (id serial PRIMARY KEY, n int); CREATE INDEX ON g2.log (n); CREATE VIEW g2.v AS SELECT n FROM g2.t;
			CREATE FUNCTION g2.note() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO g2.log (n) VALUES (NEW.n); RETURN NEW; END';
			CREATE TRIGGER note AFTER INSERT ON g2.t FOR EACH ROW EXECUTE FUNCTION g2.note(); COMMIT`,
		`INSERT INTO g2.t VALUES (1, 5)`, `COMMENT ON TABLE g2.log IS 'notes'`, `DROP TRIGGER note ON g2.t`, `DROP TABLE g2.log`,
		`CREATE TEMP TABLE scratch (id int PRIMARY KEY)`, `DROP TABLE scratch`,
	)
	s.startSession("signup", "bob")
	nodes[1].startSession("signin", "bob")
	var n int
	if err := ann.QueryRow(t.Context(), `SELECT n FROM g2.t WHERE note IS NULL`).Scan(&n); n != 5 || err != nil {
		t.Errorf("got %d, %v", n, err)
	}
	if _, err := root.Exec(t.Context(), `REVOKE SELECT ON g2.t FROM ann`); err == nil {
		t.Error("a revocation has skipped a group")
	}
}

func TestSchemaWorksWithoutTheFirstGroup(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, nil)
	nodes[0].sql(`CREATE USER ann PASSWORD 'secret'; GRANT SELECT, INSERT, UPDATE ON g2.t TO ann`)
	for _, n := range nodes {
		execEach(t, n.connect("ann"), `SELECT * FROM pg_namespace`) // the node has the grant
	}
	stall(t, nodes, 1)
	for i, n := range nodes {
		ann := n.connect("ann")
		execEach(t, ann, `SET search_path = g2`, `SELECT 1`, fmt.Sprintf(`INSERT INTO t VALUES (%d, 0)`, i), `UPDATE t SET n = n + 1 WHERE n >= 0`)
		n.want(n.body(http.MethodPost, "/v1/tables/g2/t/rows", fmt.Sprintf(`[{"id": %d, "n": -1}]`, 10+i)), "position")
		var first int
		if err := ann.QueryRow(t.Context(), `SELECT n FROM t WHERE id = $1`, 0).Scan(&first); first != i+1 || err != nil {
			t.Errorf("node %d reads %d, %v", i+1, first, err)
		}
	}
}

// The node has applied the fences in the group of the table, but not the changes of the catalog.
func TestFencesKeepALaggingCatalogFromUse(t *testing.T) {
	suite.Long(t)
	nodes := startGrouped(t, 3, nil)
	leader := nodes[0].leaderOf(1)
	ahead, lagging := nodes[leader-1].connect("root"), nodes[leader%3]
	execEach(t, ahead, `INSERT INTO g2.t VALUES (0, 0)`, `CREATE VIEW g2.v AS SELECT n + 1 AS n FROM g2.t WHERE id = 0`,
		`CREATE FUNCTION g2.f() RETURNS int LANGUAGE sql AS 'SELECT 1'`, `CREATE TABLE g2.u (n int PRIMARY KEY)`)
	reads := map[string]*pgx.Conn{}
	for _, sql := range []string{
		`SELECT n FROM g2.v`, `SELECT g2.f()`, `SELECT g2.g() FROM g2.t WHERE id = 0`, `INSERT INTO g2.t VALUES (1, g2.f()) RETURNING n`,
		`SELECT n FROM u`, `BEGIN; INSERT INTO g2.t VALUES (2, g2.f()); SELECT n FROM g2.t WHERE id = 2`,
	} {
		reads[sql] = lagging.connect("root")
		execEach(t, reads[sql], `SET search_path = g3, g2`, `SELECT * FROM g2.v, g2.u, g2.f()`)
	}
	resume := lagging.block(1)
	execEach(t, ahead, `CREATE OR REPLACE VIEW g2.v AS SELECT n + 2 AS n FROM g2.t WHERE id = 0`,
		`CREATE OR REPLACE FUNCTION g2.f() RETURNS int LANGUAGE sql AS 'SELECT 2'`, `CREATE FUNCTION g2.g() RETURNS int LANGUAGE sql AS 'SELECT 2'`,
		`CREATE VIEW g3.u AS SELECT 2 AS n`)
	var reading sync.WaitGroup
	for sql, c := range reads {
		reading.Go(func() {
			statements := strings.Split(sql, "; ")
			var n int
			var err error
			for i := 0; i < len(statements)-1 && err == nil; i++ {
				_, err = c.Exec(t.Context(), statements[i])
			}
			if err == nil {
				err = c.QueryRow(t.Context(), statements[len(statements)-1], pgx.QueryExecModeSimpleProtocol).Scan(&n)
			}
			if n != 2 || err != nil {
				t.Errorf("%s: %d, %v", sql, n, err)
			}
		})
	}
	time.Sleep(time.Second) // for a statement that does not wait
	resume()
	reading.Wait()
}
