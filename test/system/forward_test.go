package system

import (
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

const forwardedTables = `CREATE TABLE numbered (id serial PRIMARY KEY, n int); CREATE SEQUENCE s;
	CREATE TABLE fires (id int PRIMARY KEY); CREATE TABLE audit (id int);
	CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (NEW.id); RETURN NEW; END';
	CREATE TRIGGER record AFTER INSERT ON fires FOR EACH ROW EXECUTE FUNCTION record();
	CREATE TABLE accounts (id int PRIMARY KEY, n int); INSERT INTO accounts SELECT i, 0 FROM generate_series(0, 9) i`

// The death of the leader leaves no outcome unknown. Only open transactions fail.
func TestForwardedWritesWhileTheLeaderDies(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	c := newClusterRig(t)
	c.start(1, 2, 3)
	c.postgres(1).MustExec(forwardedTables)
	work := []struct{ statements, count string }{
		{"INSERT INTO numbered (n) VALUES (ID) RETURNING id", "SELECT count(*) FROM numbered"},
		{"INSERT INTO fires VALUES (ID)", "SELECT count(*) FROM audit"},
		{"BEGIN; UPDATE accounts SET n = n + 1 WHERE id = 0; COMMIT", "SELECT sum(n) FROM accounts"},
	}
	var id atomic.Int64
	var acknowledged [3]atomic.Int64
	for range 2 {
		leader := c.leader(1)
		var stop atomic.Bool
		var writers sync.WaitGroup
		for i := range 2 * len(work) {
			conn, kind := c.postgres((leader+i%2)%3+1), i%len(work)
			writers.Go(func() {
				for !stop.Load() {
					switch err := execEach(conn, strings.ReplaceAll(work[kind].statements, "ID", strconv.FormatInt(id.Add(1), 10))); {
					case err == nil:
						acknowledged[kind].Add(1)
					case pgtest.SQLState(err) == "40001" && kind == 2:
						_, _ = conn.Exec("ROLLBACK") // the next statement reports a broken connection
					default:
						t.Errorf("%s: %v", work[kind].statements, err)
						return
					}
				}
			})
		}
		func() {
			defer writers.Wait()
			defer stop.Store(true)
			for _, step := range []func(){func() { c.kill(leader) }, func() {}} {
				for i := range acknowledged {
					before := acknowledged[i].Load()
					c.eventually("writes succeed", func() bool { return acknowledged[i].Load() > before+5 })
				}
				step()
			}
		}()
		c.start(leader)
	}
	for i, w := range work {
		if got, want := *c.postgres(1).MustExec(w.count).Rows[0][0], strconv.FormatInt(acknowledged[i].Load(), 10); got != want {
			t.Errorf("%s was applied %s times, and acknowledged %s times", w.statements, got, want)
		}
	}
}

func execEach(conn *pgtest.Conn, statements string) error {
	for sql := range strings.SplitSeq(statements, "; ") {
		if _, err := conn.Exec(sql); err != nil {
			return err
		}
	}
	return nil
}
