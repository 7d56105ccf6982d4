package system

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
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

// A busy machine can only add time, so the quickest attempt bounds the round trips between the nodes.
func TestRoundTrips(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const rtt = 120 * time.Millisecond // the lease of the catalog is shorter, so it hides no barrier
	c, _ := newDistantCluster(t, 1, rtt)
	c.postgres(1).MustExec(`CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (0, 0); CREATE SEQUENCE s;
		CREATE TABLE locked (id int PRIMARY KEY, n int); INSERT INTO locked VALUES (0, 0);
		CREATE TABLE fires (id int PRIMARY KEY); CREATE TABLE audit (id int PRIMARY KEY);
		CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
		CREATE TRIGGER record AFTER INSERT ON fires FOR EACH ROW EXECUTE FUNCTION record()`)
	conns, id := map[int]*pgtest.Conn{1: c.postgres(1), 2: c.postgres(2), 3: c.postgres(3)}, 0
	for _, test := range []struct {
		statements       string // ID stands for a new number
		leader, follower int
	}{
		{"INSERT INTO t VALUES (ID, 0)", 1, 2},
		{"INSERT INTO t VALUES (0, 0) ON CONFLICT (id) DO UPDATE SET n = t.n + 1", 1, 2},
		{"UPDATE t SET n = n + 1 WHERE id = 0 RETURNING n", 1, 2},
		{"DELETE FROM t WHERE id = ID", 1, 2},
		{"SELECT nextval('s')", 1, 4},
		{"INSERT INTO fires VALUES (ID)", 2, 9},
		{"BEGIN; INSERT INTO locked VALUES (ID, 0); UPDATE locked SET n = n + 1 WHERE id = 0; SELECT n FROM locked WHERE id = 0; COMMIT", 5, 14},
	} {
		for follows, most := range []int{test.leader, test.follower} {
			fewest := int(time.Hour / rtt)
			for first := time.Now(); fewest > most && time.Since(first) < fixture.Patience; {
				id++
				conn, began := conns[(c.leader(1)-1+follows)%3+1], time.Now()
				for sql := range strings.SplitSeq(strings.ReplaceAll(test.statements, "ID", strconv.Itoa(id)), "; ") {
					conn.MustExec(sql)
				}
				fewest = min(fewest, int(time.Since(began)/rtt))
			}
			if fewest > most {
				t.Errorf("%s takes %d round trips at the %s, want %d", test.statements, fewest, []string{"leader", "follower"}[follows], most)
			}
		}
	}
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
					links[lagging].held.Lock()
					defer links[lagging].held.Unlock()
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
