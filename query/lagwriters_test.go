package query

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// lagSchema has two views that lag behind rates, and one that keeps up. Each transaction of
// startLagWriters adds 1 to all of their totals.
const lagSchema = `CREATE TABLE accounts (id INT PRIMARY KEY, k INT); CREATE TABLE rates (k INT PRIMARY KEY, rate INT);
	CREATE TABLE ledger (id INT PRIMARY KEY, n INT) WITH (partitions = 2); CREATE INDEX ON ledger (n);
	CREATE TABLE journal (n INT) WITH (type = 'stream'); CREATE TABLE copies (n INT) WITH (type = 'stream');
	INSERT INTO rates SELECT range, 0 FROM range(3); INSERT INTO accounts SELECT range, range % 3 FROM range(30);
	CREATE MATERIALIZED VIEW v WITH (budget = 40) AS SELECT id, rate FROM accounts JOIN rates USING (k);
	CREATE MATERIALIZED VIEW above WITH (budget = 30) AS SELECT sum(rate)::INT AS total FROM v;
	CREATE MATERIALIZED VIEW prompt AS SELECT sum(rate)::INT AS total FROM rates`

const laggingTotal = "SELECT sum(rate) FROM v WHERE id < 3"

// startLagWriters runs a transaction repeatedly on three goroutines that no reader can pause. # is the number
// of the goroutine, and @ is a random key of its own. It returns the number of commits.
func (s *stack) startLagWriters(sql string) (commits *atomic.Int64, stop func()) {
	s.state.Locks().SetMaxStall(time.Nanosecond)
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	commits = new(atomic.Int64)
	for k := range 3 {
		writers.Go(func() {
			for ; ctx.Err() == nil; commits.Add(1) {
				text := strings.NewReplacer("#", strconv.Itoa(k), "@", strconv.Itoa(3*rand.IntN(20)+k)).Replace(sql)
				if err := s.Run(as("root"), Request{SQL: "BEGIN; " + text + "; COMMIT"}, new(collect)); err != nil {
					s.Error(err)
					return
				}
			}
		})
	}
	s.eventually(func() bool { return commits.Load() > 10 })
	return commits, func() { cancel(); writers.Wait() }
}

// checkTotals compares two totals with and without DuckDB, which alone has median.
func (s *stack) checkTotals(commits *atomic.Int64, a, b string) {
	for _, from := range []string{"", " FROM (SELECT median(1))"} {
		var x, y int64
		least, sql := commits.Load(), fmt.Sprintf("SELECT (%s)::INT AS a, (%s)::INT AS b%s", a, b, from)
		if _, err := fmt.Sscanf(s.exec(sql).lines(), "%d | %d", &x, &y); err != nil || x != y || x < least {
			s.Errorf("%s: %d and %d after %d commits: %v", sql, x, y, least, err)
		}
	}
}

func TestLagUnderWriters(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(lagSchema)
	commits, stop := s.startLagWriters(`UPDATE rates SET rate = rate + 1 WHERE k = #; INSERT INTO journal VALUES (1);
		INSERT INTO ledger VALUES (@, 1) ON CONFLICT (id) DO UPDATE SET n = ledger.n + 1`)
	defer stop()
	for _, view := range []string{laggingTotal, "SELECT total // 10 FROM above"} {
		for _, other := range []string{
			"SELECT sum(rate) FROM rates", "SELECT sum(n) FROM ledger WHERE n > 0", "SELECT count(*) FROM journal",
			"SELECT total FROM prompt",
		} {
			s.checkTotals(commits, view, other)
		}
		s.exec("INSERT INTO copies SELECT (" + view + ") - sum(n) FROM ledger")
		s.exec("BEGIN; INSERT INTO ledger VALUES (-1, 7); INSERT INTO copies SELECT (" + view + ") + 7 - sum(n) FROM ledger;" +
			"DELETE FROM ledger WHERE id = -1; COMMIT")
	}
	if got := s.exec("SELECT min(n), max(n) FROM copies").lines(); got != "0 | 0\n" {
		t.Errorf("writes have seen the differences %s", got)
	}
	s.exec("UPDATE rates SET rate = rates.rate + 0 * v.rate FROM v WHERE v.id = k") // must not restore older rates
	s.checkTotals(commits, "SELECT sum(rate) FROM rates", "SELECT sum(n) FROM ledger")
}

func TestLagBehindAnotherGroup(t *testing.T) {
	t.Parallel()
	s := openGroups(t, 2)
	s.exec("CREATE TABLE near (id INT PRIMARY KEY)")
	s.exec("CREATE TABLE far (k INT PRIMARY KEY, n INT)")
	s.exec("INSERT INTO near SELECT range FROM range(3)")
	s.exec("INSERT INTO far SELECT range, 0 FROM range(3)")
	s.exec("CREATE MATERIALIZED VIEW v AS SELECT sum(n) AS total FROM near JOIN far ON id = k")
	if c := s.state.Catalog(); c.TableNamed("default", "v").ID%2 == c.TableNamed("default", "far").ID%2 {
		t.Fatal("the view is in the group of its source")
	}
	commits, stop := s.startLagWriters("UPDATE far SET n = n + 1 WHERE k = #")
	defer stop()
	for range 6 {
		s.checkTotals(commits, "SELECT total FROM v", "SELECT sum(n) FROM far")
	}
}
