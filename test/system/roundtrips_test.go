package system

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

func (c *clusterRig) postgres(node int) *pgtest.Conn {
	c.t.Helper()
	return pgtest.ConnectTo(c.t, "postgres://root@"+c.servers[node].Postgres+"/kalam?sslmode=disable")
}

// tripTime is longer than the lease of the catalog, so that hides no barrier.
const tripTime = 120 * time.Millisecond

// roundTrips has the most round trips between the nodes that some statements may take. ID stands for a new
// number, and so does $1, which selects the extended protocol.
var roundTrips = []struct {
	statements       string
	leader, follower int // of the only group
	second           int // at the leader of the second group, which follows in the first
}{
	{"INSERT INTO t VALUES (ID, 0)", 1, 2, 1},
	{"INSERT INTO t VALUES ($1, 0)", 1, 4, 1},
	{"INSERT INTO numbered (n) VALUES (0) RETURNING id", 1, 2, 1},
	{"INSERT INTO t VALUES (0, 0) ON CONFLICT (id) DO UPDATE SET n = t.n + 1", 1, 2, 1},
	{"UPDATE t SET n = n + 1 WHERE id = 0 RETURNING n", 1, 2, 1},
	{"DELETE FROM t WHERE id = ID", 1, 2, 1},
	{"SELECT n FROM t WHERE id = $1", 1, 4, 1},
	{"SELECT nextval('s')", 1, 2, 1},
	{"INSERT INTO fires VALUES (ID)", 2, 4, 2},
	{"BEGIN; INSERT INTO locked VALUES (ID, 0); UPDATE locked SET n = n + 1 WHERE id = 0; SELECT n FROM locked WHERE id = 0; COMMIT", 3, 9, 3},
	{ // pgbench's TPC-B
		"BEGIN; UPDATE locked SET n = n + $1 WHERE id = 0; SELECT n FROM locked WHERE id = 0; UPDATE locked SET n = n + $1 WHERE id = -1; " +
			"UPDATE locked SET n = n + $1 WHERE id = -2; INSERT INTO locked VALUES ($1, 0); COMMIT", 3, 16, 3,
	},
}

const roundTripSchema = `CREATE TABLE t (id int PRIMARY KEY, n int); CREATE SEQUENCE s; CREATE TABLE numbered (id serial PRIMARY KEY, n int);
	CREATE TABLE locked (id int PRIMARY KEY, n int); CREATE TABLE fires (id int PRIMARY KEY); CREATE TABLE audit (id int PRIMARY KEY);
	CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
	CREATE TRIGGER record AFTER INSERT ON fires FOR EACH ROW EXECUTE FUNCTION record()`

// tripCounter runs statements in the schema app.
type tripCounter struct {
	*clusterRig
	conns map[int]*pgtest.Conn
	id    int
}

// newTripCounter starts a cluster whose last group has the schema app.
func newTripCounter(t *testing.T, groups int) *tripCounter {
	c, _ := newDistantCluster(t, groups, tripTime)
	r := &tripCounter{clusterRig: c, conns: map[int]*pgtest.Conn{}}
	c.sql(1, fmt.Sprintf("CREATE SCHEMA app WITH (group = %d)", groups))
	for node := range c.servers {
		r.conns[node] = c.postgres(node)
		r.conns[node].MustExec("SET search_path = app")
	}
	r.conns[1].MustExec(roundTripSchema)
	r.conns[1].MustExec("INSERT INTO t VALUES (0, 0); INSERT INTO locked VALUES (0, 0), (-1, 0), (-2, 0)")
	return r
}

// expect checks the round trips at a node. A busy machine can only add time, so the quickest attempt bounds them.
func (r *tripCounter) expect(statements string, most int, where string, node func() int) {
	fewest := int(time.Hour / tripTime)
	for first := time.Now(); fewest > most && time.Since(first) < fixture.Patience; {
		r.id++
		conn, id, began := r.conns[node()], strconv.Itoa(r.id), time.Now()
		for sql := range strings.SplitSeq(strings.ReplaceAll(statements, "ID", id), "; ") {
			conn.MustExec(sql, slices.Repeat([]string{id}, strings.Count(sql, "$1"))...)
		}
		fewest = min(fewest, int(time.Since(began)/tripTime))
	}
	if fewest > most {
		r.t.Errorf("%s takes %d round trips at the %s, want %d", statements, fewest, where, most)
	}
}

func TestRoundTrips(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newTripCounter(t, 1)
	for _, test := range roundTrips {
		r.expect(test.statements, test.leader, "leader", func() int { return r.leader(1) })
		r.expect(test.statements, test.follower, "follower", func() int { return r.leader(1)%3 + 1 })
	}
}

func TestRoundTripsInTheSecondGroup(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := newTripCounter(t, 2)
	for _, test := range roundTrips {
		r.expect(test.statements, test.second, "leader", func() (leader int) {
			r.eventually("the groups have different leaders", func() bool {
				s := r.status(1)
				leader = int(s.Groups[1].Leader)
				return leader != 0 && s.Leader != 0 && leader != int(s.Leader)
			})
			return leader
		})
	}
}

// The leader sleeps while the others elect another, and then hears nothing of them.
func TestDeposedLeaderUsesNoStaleData(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c, links := newDistantCluster(t, 1, 0)
	c.postgres(1).MustExec("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT i, 0 FROM generate_series(1, 5) i")
	old := c.leader(1)
	numbering := c.postgres(old)
	numbering.MustExec("CREATE TABLE numbered (id serial PRIMARY KEY)")
	numbering.MustExec("INSERT INTO numbered DEFAULT VALUES") // the node reserves further values
	tests := []struct{ write, check, want string }{
		{"UPDATE t SET n = 2 WHERE id = 1 AND n = 1", "SELECT n FROM t WHERE id = 1", "2"},
		{"UPDATE t SET n = n + 1 WHERE id = 2 RETURNING n", "", "2"},
		{"INSERT INTO t VALUES (3, 7)", "SELECT n FROM t WHERE id = 3", "7"},
		{"INSERT INTO t SELECT 6, n FROM t WHERE id = 4", "SELECT n FROM t WHERE id = 6", "1"},
		{"DELETE FROM t WHERE id > 4 AND id < 6 AND n = 1", "SELECT count(*) FROM t WHERE id = 5", "0"},
	}
	conns := make([]*pgtest.Conn, len(tests))
	for i := range conns {
		conns[i] = c.postgres(old)
		conns[i].MustExec("BEGIN; SELECT count(*) FROM t")
	}
	links[old].Held.Lock()
	release := sync.OnceFunc(links[old].Held.Unlock)
	defer release()
	c.servers[old].Signal(syscall.SIGSTOP)
	other := old%3 + 1
	c.eventually("another node leads", func() bool { return c.leader(other) != old })
	c.sql(other, "BEGIN; UPDATE t SET n = 1; DELETE FROM t WHERE id = 3; COMMIT")
	c.sql(other, "SELECT setval('numbered_id_seq', 1000)")
	var writers sync.WaitGroup
	writers.Go(func() {
		if r, err := numbering.Exec("INSERT INTO numbered DEFAULT VALUES RETURNING id > 1000"); err != nil || *r.Rows[0][0] != "t" {
			t.Errorf("a serial column ignores setval: %v", err)
		}
	})
	for i, test := range tests {
		writers.Go(func() {
			r, err := conns[i].Exec(test.write)
			if err == nil && test.check == "" && *r.Rows[0][0] != test.want {
				t.Errorf("%s returns %s", test.write, *r.Rows[0][0])
			}
			if err == nil {
				_, err = conns[i].Exec("COMMIT")
			}
			if err == nil && test.check != "" {
				if r, err = conns[i].Exec(test.check); err == nil && *r.Rows[0][0] != test.want {
					t.Errorf("after %s, %s returns %s", test.write, test.check, *r.Rows[0][0])
				}
			}
			if err != nil && pgtest.SQLState(err) != "40001" {
				t.Errorf("%s: %v", test.write, err)
			}
		})
	}
	c.servers[old].Signal(syscall.SIGCONT)
	time.Sleep(500 * time.Millisecond) // a write that begins later passes too, without a deposed leader
	release()
	writers.Wait()
}

// A write through a node that lacks the newest definitions behaves as if it had them.
func TestWritesThroughALaggingNode(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, groups := range []int{1, 2} {
		t.Run(fmt.Sprint(groups, " groups"), func(t *testing.T) {
			t.Parallel()
			c, links := newDistantCluster(t, groups, 0)
			c.postgres(1).MustExec("CREATE SCHEMA first; CREATE SCHEMA second; CREATE TYPE second.mood AS ENUM ('calm')")
			for i, test := range []struct{ before, change, write, want string }{
				{"CREATE TABLE second.NAME (id int PRIMARY KEY)", "CREATE TABLE first.NAME (id int PRIMARY KEY)", "INSERT INTO NAME VALUES (1)", "(1)"},
				{"CREATE TABLE first.NAME (id int PRIMARY KEY, n int)", "ALTER TABLE first.NAME ALTER n SET DEFAULT 7", "INSERT INTO NAME VALUES (1)", "(1,7)"},
				{"CREATE TABLE first.NAME (m second.mood)", "ALTER TYPE second.mood ADD VALUE 'glad'", "INSERT INTO NAME VALUES ('glad')", "(glad)"},
				{
					"CREATE TABLE second.NAME (id int PRIMARY KEY, n int)", "CREATE TABLE first.NAME (id numeric PRIMARY KEY, n int); INSERT INTO first.NAME VALUES (1.5, 0)",
					"UPDATE NAME SET n = n + 1 WHERE id = 1.5", "(1.5,1)",
				},
				{
					"CREATE TABLE second.NAME (id int PRIMARY KEY, n int)", "CREATE TABLE first.NAME (id int PRIMARY KEY, n int); INSERT INTO first.NAME VALUES (1, 0)",
					"UPDATE NAME SET n = n + 1 WHERE n = 0", "(1,1)",
				},
			} {
				named := strings.NewReplacer("NAME", "t"+strconv.Itoa(i)).Replace
				leader := c.leader(1)
				lagging := leader%3 + 1
				ahead, behind := c.postgres(leader), c.postgres(lagging)
				behind.MustExec("SET search_path = first, second; " + named(test.before))
				written := make(chan error, 1)
				func() {
					links[lagging].Held.Lock()
					defer links[lagging].Held.Unlock()
					for sql := range strings.SplitSeq(named(test.change), "; ") {
						ahead.MustExec(sql)
					}
					go func() {
						_, err := behind.Exec(named(test.write))
						written <- err
					}()
					time.Sleep(100 * time.Millisecond) // a write that begins later passes too, without lagging
				}()
				must(t, <-written)
				if got := *ahead.MustExec(named("SELECT coalesce(string_agg(t::text, ''), '') FROM first.NAME t")).Rows[0][0]; got != test.want {
					t.Errorf("%s after %s: the table has %q, want %s", test.write, test.change, got, test.want)
				}
			}
		})
	}
}

// The blocks of reserved values run out while other inserts are in flight.
func TestSerialValuesAtTheLeaderHaveNoGaps(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c, _ := newDistantCluster(t, 1, 4*time.Millisecond)
	c.sql(1, "CREATE TABLE t (id SERIAL PRIMARY KEY, n INT)")
	before := c.status(1).Groups[0]
	var writers sync.WaitGroup
	for range 4 {
		conn := c.postgres(c.leader(1))
		writers.Go(func() {
			for range 50 {
				if _, err := conn.Exec("INSERT INTO t (n) VALUES (0), (1), (2)"); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	got := *c.postgres(1).MustExec("SELECT count(*) || ' ' || max(id) FROM t").Rows[0][0]
	if after := c.status(1).Groups[0]; !strings.HasPrefix(got, "600 ") || got != "600 600" && after.Term == before.Term {
		t.Errorf("the count and the highest ID are %s", got)
	}
}

// The follower still believes in the leader, so the first proposal of the write is lost.
func TestWriteAfterTheLeaderHasDied(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	leader := c.leader(1)
	conn := c.postgres(leader%3 + 1)
	conn.MustExec("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (0, 0)")
	c.kill(leader)
	for _, sql := range []string{"UPDATE t SET n = n + 1 WHERE id = 0 RETURNING n", "SELECT n FROM t"} {
		if got := *conn.MustExec(sql).Rows[0][0]; got != "1" {
			t.Errorf("%s returns %s, want 1", sql, got)
		}
	}
}

// Each change of the catalog rejects the writes in flight, and each failover loses some proposals.
func TestWritesAreAppliedOnceWhileDefinitionsChange(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.sql(1, "CREATE SCHEMA app; CREATE TABLE app.m (id INT PRIMARY KEY, n INT); INSERT INTO app.m SELECT range, 0 FROM range(6)")
	var acknowledged, failed [6]atomic.Int64
	for round := range 2 {
		leader, stop := c.leader(1), make(chan struct{})
		var writers sync.WaitGroup
		for id := range acknowledged {
			conn := c.postgres((leader+id%2)%3 + 1)
			writers.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
					}
					if _, err := conn.Exec(fmt.Sprintf("UPDATE app.m SET n = n + 1 WHERE id = %d", id)); err != nil {
						failed[id].Add(1)
					} else {
						acknowledged[id].Add(1)
					}
				}
			})
		}
		func() {
			defer writers.Wait()
			defer close(stop)
			for i := range 20 {
				if i == 10 {
					c.kill(leader)
				}
				c.sql(leader%3+1, fmt.Sprintf("CREATE TABLE IF NOT EXISTS t%d_%d (id INT PRIMARY KEY)", round, i))
				before := acknowledged[i%6].Load()
				c.eventually("a write succeeds", func() bool { return acknowledged[i%6].Load() > before })
			}
		}()
		c.start(leader)
	}
	for id := range acknowledged {
		var n int64
		_, err := fmt.Sscanf(c.rows(1, fmt.Sprint("SELECT n FROM app.m WHERE id = ", id)), "[[%d]]", &n)
		must(t, err)
		if least := acknowledged[id].Load(); n < least || n > least+failed[id].Load() {
			t.Errorf("counter %d is %d after %d acknowledged and %d failed writes", id, n, least, failed[id].Load())
		}
	}
	c.verifyAll()
}
