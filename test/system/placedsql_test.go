package system

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// sqlSession runs statements over the extended protocol.
type sqlSession struct {
	*clusterRig
	conn *pgx.Conn
}

func (c *clusterRig) session(node int) sqlSession {
	c.t.Helper()
	conn, err := pgx.Connect(c.ctx, postgresURL(c.servers[node]))
	must(c.t, err)
	c.t.Cleanup(func() { _ = conn.Close(c.ctx) })
	return sqlSession{c, conn}
}

// run returns the rows of the last statement, or the first error with its hint.
func (s sqlSession) run(statements string) (last string) {
	for sql := range strings.SplitSeq(statements, "; ") {
		rows, _ := s.conn.Query(s.ctx, sql)
		all, err := pgx.CollectRows(rows, func(r pgx.CollectableRow) ([]any, error) { return r.Values() })
		if p, ok := errors.AsType[*pgconn.PgError](err); ok {
			return fmt.Sprint(p.Code, " ", p.Message, " ", p.Hint)
		}
		must(s.t, err)
		last = fmt.Sprint(all)
	}
	return last
}

func (s sqlSession) want(statements, want string) {
	s.t.Helper()
	if got := s.run(statements); !strings.Contains(got, want) {
		s.t.Errorf("%s gives %s, want %s", statements, got, want)
	}
}

// Node 1 has only the first group, node 2 also the second, and node 3 the third and a copy of the second.
func TestTransactionFollowsItsGroups(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 3)
	for _, command := range []string{"add-group 2 --nodes 2", "add-group 3 --nodes 3", "add-group 4 --nodes 2", "move-group 2 --to 3 --read-replica"} {
		c.mustCommand(1, strings.Fields(command)...)
	}
	for g := 2; g <= 4; g++ {
		c.placeTable(1, g)
	}
	s, other := c.session(1), c.session(1)
	s.want(`CREATE TABLE flags (n INT PRIMARY KEY); INSERT INTO flags VALUES (1); CREATE SEQUENCE numbers; SELECT pg_relation_size('g2.t') > 0`, "[[true]]")

	for i, first := range []string{
		`BEGIN ISOLATION LEVEL REPEATABLE READ`,
		`BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT set_config('app.tenant', 'a', true); SELECT n FROM flags`,
		`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_advisory_xact_lock(1); SELECT relname FROM pg_class WHERE relname = 'flags'`,
		`BEGIN; CREATE TEMP TABLE staged (n INT) ON COMMIT DROP; INSERT INTO staged VALUES (1), (2)`,
		`BEGIN; CREATE ROLE clerk; CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'`,
		`BEGIN; INSERT INTO g2.t VALUES (-1); SELECT count(*) FROM g2.t a, g3.t b`,
	} {
		s.want(fmt.Sprintf(`%s; INSERT INTO g2.t VALUES (%d); COMMIT; SELECT count(*) FROM g2.t WHERE id >= 0`, first, 100+i), fmt.Sprintf("[[%d]]", 11+i))
	}
	s.want(`SELECT one(), min(id), (SELECT count(*) FROM pg_roles WHERE rolname = 'clerk') FROM g2.t`, "[[1 -1 1]]")

	// Savepoints, errors, settings and advisory locks stay as they were.
	s.want(`BEGIN; SAVEPOINT a; INSERT INTO g2.t SELECT -2; SELECT pg_advisory_xact_lock(2); SAVEPOINT b; INSERT INTO g2.t VALUES (0)`, "23505")
	s.want(`ROLLBACK TO b; SET LOCAL app.x = 'kept'; SELECT count(*), current_setting('app.x') FROM g2.t a JOIN g3.t b USING (id)`, "[[10 kept]]")
	other.want(`SELECT pg_try_advisory_lock(2)`, "[[false]]")
	s.want(`ROLLBACK TO a; COMMIT; SELECT count(*) FROM g2.t`, "[[17]]")

	// The client has seen what another node would not show.
	s.want(`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT sum(n) FROM flags`, "[[1]]")
	other.want(`INSERT INTO flags VALUES (2)`, "[]")
	s.want(`SAVEPOINT a; SELECT count(*) FROM g3.t`, "40001")
	s.want(`ROLLBACK TO a`, "no savepoints left")
	s.want(`ROLLBACK; BEGIN; CREATE TEMP TABLE dice AS SELECT random() AS n; DO $$BEGIN RAISE NOTICE '%', (SELECT n FROM dice);END$$; INSERT INTO g3.t VALUES (50)`, "40001")

	// Others could take the locks of its rows meanwhile. The next attempt has other constants.
	const updating = `ROLLBACK; BEGIN; UPDATE g2.t SET id = -%d WHERE id = 2; SELECT count(*) FROM g2.t a, g3.t b`
	s.want(fmt.Sprintf(updating, 3), "40001")
	s.want(fmt.Sprintf(updating, 4), "[[170]]")

	// A repetition begins with the session's earlier value of a sequence.
	s.want(`ROLLBACK; CREATE TABLE orders (id SERIAL PRIMARY KEY, earlier INT); INSERT INTO orders DEFAULT VALUES`, "[]")
	s.want(`BEGIN; INSERT INTO flags VALUES (100 + currval('orders_id_seq')); INSERT INTO orders DEFAULT VALUES; SELECT count(*) FROM orders, g3.t`, "[[20]]")
	s.want(`SELECT max(n) FROM flags`, "[[101]]")

	// Retries end, whether the transactions share their first statement or no node suits them.
	const begin = `ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT random(); `
	for _, want := range []string{"40001", "[[10]]"} {
		s.want(begin+`SELECT count(*) FROM g3.t`, want)
		other.want(begin+`SELECT count(*) FROM g4.t`, want)
	}
	s.want(begin+`SELECT count(*) FROM g3.t; SELECT count(*) FROM g4.t`, "--read-replica")
	other.want(`ROLLBACK`, "[]")

	exported := strings.Trim(other.run(`BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_export_snapshot()`), "[]")
	s.want(`ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '`+exported+`'; SELECT * FROM g3.t`, "connect both sessions to node 3")

	const drawing = `ROLLBACK; BEGIN; SELECT nextval('numbers'); INSERT INTO g3.t VALUES (50)`
	if got := s.run(drawing); got != "[]" && !strings.Contains(got, "40001") {
		t.Errorf("a transaction with a sequence gives %s", got)
	}
	s.want(drawing, "[]")
	const locking = `ROLLBACK; BEGIN; SELECT id FROM g2.t WHERE id = 1 FOR UPDATE; INSERT INTO g2.t VALUES (50); SELECT count(*) FROM g2.t a, g3.t b`
	s.want(locking, "40001")
	s.want(locking, "[[180]]")

	s.want(`ROLLBACK; BEGIN; DELETE FROM g4.t; SAVEPOINT a; SELECT count(*) FROM g4.t a, g3.t b`, "0A000 this transaction runs on node 2")
	s.want(`ROLLBACK TO a; SELECT count(*) FROM g4.t a, g3.t b`, "--read-replica")
	s.want(`ROLLBACK TO a; COMMIT; SELECT count(*) FROM g4.t`, "[[0]]")
	s.want(`BEGIN; ALTER TABLE g4.t ADD n INT NOT NULL; SELECT count(*) FROM g3.t`, "0A000")
}

func TestGroupWithoutMajorityIsNamed(t *testing.T) {
	t.Parallel()
	c := newPlacedCluster(t, 3)
	c.mustCommand(1, "add-group", "2", "--nodes", "3")
	c.mustCommand(1, "add-group", "3", "--nodes", "2")
	c.wantRefusal(1, "exists, and is on other nodes", "add-group", "3", "--nodes", "1")
	c.wantRefusal(1, "no other node could lead Raft group 3", "drain", "2")
	c.placeTable(1, 2)
	c.kill(3)
	c.leader(1)
	c.wantRefusal(1, "too many of its nodes are down", "move-group", "2", "--from", "3", "--to", "1")
	s := c.session(1)
	s.want(`SELECT * FROM g2.t`, "no node that responds serves Raft group 2")
	s.want(`SELECT count(*) FROM system.data_files`, "has rows in Raft group 2, which is not available")
	c.sql(1, `CREATE SCHEMA a; CREATE SCHEMA b; CREATE TABLE a.t (id INT PRIMARY KEY); CREATE TABLE b.t (id INT PRIMARY KEY); CREATE TOPIC x; CREATE TOPIC y`)
	s.want(`SELECT count(*) FROM system.table_groups WHERE group_id = 3`, "[[4]]")
}
