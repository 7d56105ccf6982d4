package differential

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// schedule runs the statements of several sessions in a fixed order.
type schedule struct {
	sessions map[string]session
	monitor  session
	waiting  string // a query for the number of sessions that wait for a lock
	running  map[string]chan string
}

const sessionNames = "abc"

// postgresWaits counts only the waits among the scheduled sessions. CREATE INDEX CONCURRENTLY also
// waits briefly for the snapshot of this query, and any statement may wait for autovacuum.
const postgresWaits = `SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend' AND pg_blocking_pids(pid) &&
	ARRAY(SELECT pid FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid())`

func newSchedule(open func() session, waiting string) *schedule {
	s := &schedule{sessions: map[string]session{}, monitor: open(), waiting: waiting, running: map[string]chan string{}}
	for name := range strings.SplitSeq(sessionNames, "") {
		s.sessions[name] = open()
	}
	return s
}

// step starts a statement, and waits until each session has finished or waits for a lock. It returns
// the outcomes by session. If mustEnd is set, it waits for that statement in any case.
func (s *schedule) step(t *testing.T, name, sql string, mustEnd bool) map[string]string {
	t.Helper()
	if s.running[name] != nil {
		t.Fatalf("session %s still waits before %s", name, sql)
	}
	done, outcomes := make(chan string, 1), map[string]string{}
	s.running[name] = done
	go func() { done <- s.sessions[name](sql) }()
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		for name, done := range s.running {
			if outcomes[name] = "waits"; len(done) > 0 {
				outcomes[name] = <-done
				delete(s.running, name)
			}
		}
		if mustEnd && s.running[name] != nil {
			continue
		}
		if len(s.running) == 0 || s.monitor(s.waiting) == fmt.Sprintf("1 rows [[%d]]", len(s.running)) {
			return outcomes
		}
	}
	t.Fatalf("%s neither ends nor waits for a lock", sql)
	return nil
}

// Each statement of testdata/isolation.txt must wait, fail or return rows as in PostgreSQL.
func TestIsolation(t *testing.T) {
	t.Parallel()
	compareSchedule(t, "testdata/isolation.txt", false)
}

func TestKeyScenarios(t *testing.T) {
	t.Parallel()
	compareSchedule(t, "testdata/keys.txt", false)
}

func TestDefinitionLocks(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	compareSchedule(t, "testdata/definitionlocks.txt", true)
}

func TestAnomaliesAtEachLevel(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	scenarios := strings.ReplaceAll(readSchedule(t, "testdata/anomalies.txt"), "\n== ", "\na: ROLLBACK\nb: ROLLBACK\nc: ROLLBACK; SELECT * FROM t\n== ")
	var text string
	for _, level := range []string{"read committed", "repeatable read", "serializable"} {
		for _, name := range sessionNames {
			text += fmt.Sprintf("%c: SET default_transaction_isolation = '%s'\n", name, level)
		}
		text += scenarios + "a: DROP TABLE fresh CASCADE\n"
	}
	compareLines(t, text, true)
}

func readSchedule(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func compareSchedule(t *testing.T, file string, postgres bool) {
	t.Helper()
	compareLines(t, readSchedule(t, file), postgres)
}

func compareLines(t *testing.T, text string, postgres bool) {
	t.Helper()
	server, pg := startServer(t), pgtest.Start(t)
	ours := newSchedule(func() session { return server.sessionIn(t, postgres) }, "SELECT count(*) FROM system.lock_waits")
	theirs := newSchedule(func() session {
		s := postgresSession(t, pg)
		s("SET deadlock_timeout = '1h'")
		return s
	}, postgresWaits)
	for i, line := range strings.Split(text, "\n") {
		if strings.HasPrefix(line, "== ") {
			line = "a: DELETE FROM t; INSERT INTO t VALUES (1, 100), (2, 200)"
		} else if line == "" || line[0] == '#' {
			continue
		}
		name, mustEnd, sql := line[:1], line[1] == '!', line[2:]
		if mustEnd {
			theirs.sessions[name]("SET LOCAL deadlock_timeout = '1ms'")
		}
		want := theirs.step(t, name, sql, mustEnd)
		// A statement may wait briefly for background work. A wait for another session never ends.
		got := ours.step(t, name, sql, want[name] != "waits")
		for name := range strings.SplitSeq(sessionNames, "") {
			if withoutMessage(got[name]) != withoutMessage(want[name]) {
				t.Errorf("line %d: %s\nsession %s: %s\nPostgreSQL: %s", i+1, line, name, got[name], want[name])
			}
		}
	}
}
