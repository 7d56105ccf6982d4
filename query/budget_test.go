package query

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestStatementsHaveABudget has statements whose parts are affordable one by one.
func TestStatementsHaveABudget(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT, tags TEXT[]); INSERT INTO t (id, body) SELECT i, 'x' FROM range(2000) r(i)`)
	const large = "repeat('x', 5000000)"
	times := func(n int, part, between string) string { return strings.Repeat(part+between, n-1) + part }
	for sql, want := range map[string]problem.Code{
		"DELETE FROM t WHERE strlen(repeat(body, 100000)) = 0":                                    problem.TooExpensive,
		"UPDATE t SET body = left(repeat(body, 100000), 1)":                                       problem.TooExpensive,
		"UPDATE t SET body = 'y' WHERE " + times(50, "body = "+large, " AND "):                    problem.TooExpensive,
		"UPDATE t SET body = 'x' WHERE id = 1 RETURNING " + times(50, large, ", "):                problem.TooExpensive,
		"UPDATE t SET tags = '[' || repeat(',', 5000000) || ']' WHERE id = 1":                     problem.TooExpensive,
		"INSERT INTO t (id, tags) VALUES (-1, '[' || repeat(',', 5000000) || ']')":                problem.TooExpensive,
		"INSERT INTO t (id, body) VALUES " + times(50, "(-1, "+large+")", ", "):                   problem.TooExpensive,
		"BEGIN; " + times(50, "INSERT INTO t (id, body) VALUES (-1, "+large+")", ";") + ";COMMIT": problem.DuplicateKey,
		"CREATE TABLE c (a TEXT, " + times(50, "CHECK (a <> "+large+")", ", ") + ")":              problem.TooExpensive,
		"CREATE TABLE d (a INT DEFAULT len(string_split(" + large + ", '')))":                     problem.TooExpensive,
	} {
		if err := s.Run(as("root"), Request{SQL: sql}, drop{}); !problem.Is(err, want) {
			t.Errorf("%.80s: got %v, want %s", sql, err, want)
		}
	}
	s.exec(`UPDATE t SET body = regexp_replace(upper(body || id), '[0-9]+', '#', 'g') WHERE body ILIKE '%x%'`)
	if got := s.exec(`SELECT DISTINCT body FROM t`).lines(); got != "X#\n" {
		t.Errorf("got %q", got)
	}
}

func TestExceededBudgetOpensNoRows(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT); CREATE TABLE bans (id INT PRIMARY KEY, body TEXT);
		INSERT INTO t VALUES (1, 'x'); INSERT INTO bans VALUES (1, 'x'); CREATE USER ann; GRANT SELECT, DELETE ON t TO ann`)
	for _, using := range []string{
		"try(left(repeat(body, 60000000), 1)) IS NULL",
		"NOT EXISTS (SELECT 1 FROM bans b WHERE left(repeat(b.body, 60000000), 1) = t.body)",
		"NOT EXISTS (SELECT 1 FROM bans b WHERE left(repeat(b.body, 60000000), 1) = 'x')",
		"body NOT IN (SELECT left(repeat(body, 60000000), 1) FROM bans)",
	} {
		s.exec("DROP POLICY IF EXISTS p ON t; CREATE POLICY p ON t USING (" + using + ")")
		for _, sql := range []string{"SELECT id FROM t WHERE id = 1", "DELETE FROM t RETURNING id", "DELETE FROM t WHERE id = 1 RETURNING id"} {
			var c collect
			err := s.Run(as("ann"), Request{SQL: sql}, &c)
			if err != nil && !problem.Is(err, problem.TooExpensive) || err == nil && len(c.results[0].rows) > 0 {
				t.Errorf("%s under %s: %v, %v", sql, using, c.results, err)
			}
		}
	}
}

// stalled is a Sink whose client does not read.
type stalled struct {
	drop
	reading chan<- struct{}
	gone    <-chan struct{}
}

func (s stalled) Row([]datum.Value) error {
	s.reading <- struct{}{}
	<-s.gone
	return context.Canceled
}

func TestSlowReadersLeaveConnectionsAndMemoryToOthers(t *testing.T) {
	s := openStack(t)
	user := func(ctx context.Context, name string) context.Context {
		return identity.NewContext(ctx, identity.Caller{Name: name, Access: identity.Connect})
	}
	for share, quota := range map[int]Quota{16: {}, 1: {Memory: 200 << 20}} {
		request := Request{SQL: "SELECT * FROM range(10)", Quota: quota}
		ctx, cancel := context.WithCancel(t.Context())
		reading := make(chan struct{}, 70)
		var readers sync.WaitGroup
		for range cap(reading) {
			readers.Go(func() { _ = s.Run(user(ctx, "ann"), request, stalled{reading: reading, gone: ctx.Done()}) })
		}
		for range share {
			<-reading
		}
		short, stop := context.WithTimeout(ctx, 100*time.Millisecond)
		if err := s.Run(user(short, "ann"), request, drop{}); !problem.Is(err, problem.Timeout) && !errors.Is(err, context.DeadlineExceeded) || len(reading) > 0 {
			t.Errorf("a query beyond the share of %d: %v, and %d more are running", share, err, len(reading))
		}
		stop()
		s.must(s.Run(user(ctx, "bob"), request, drop{}))
		cancel()
		readers.Wait()
	}
}

func TestQueryWhoseThreadsLackMemoryRunsWithOne(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	var c collect
	s.must(s.Run(as("root"), Request{
		SQL:   "SELECT count(*) FROM (SELECT DISTINCT md5(i::TEXT) FROM (" + strings.Repeat("FROM range(40000) UNION ALL ", 15) + "FROM range(40000)) r(i))",
		Quota: Quota{Memory: 32 << 20, Threads: 16},
	}, &c))
	if got := c.results[0].lines(); got != "40000\n" {
		t.Errorf("got %q", got)
	}
}

func TestSelectsAgreeOnAPolicyOverBudget(t *testing.T) {
	suite.Long(t)
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT); INSERT INTO t VALUES (1, 'x'), (2, 'y'); CREATE USER ann;
		GRANT SELECT ON t TO ann; CREATE POLICY p ON t USING (starts_with(repeat(body, 34000000), 'x'))`)
	for _, sql := range []string{"SELECT id FROM t", "SELECT id FROM t WHERE id = 1", "SELECT id FROM t WHERE id IN (1, 2)"} {
		var c collect
		if s.must(s.Run(as("ann"), Request{SQL: sql}, &c)); c.results[0].lines() != "1\n" {
			t.Errorf("%s: got %q", sql, c.results[0].lines())
		}
	}
}

func TestFailingSubqueryOpensNoRows(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY); CREATE TABLE bans (id INT PRIMARY KEY, member TEXT, level TEXT);
		INSERT INTO t VALUES (1); INSERT INTO bans VALUES (1, 'ann', 'SECRET'), (2, 'bob', '0'), (3, 'bob', NULL);
		CREATE USER ann; CREATE USER bob; GRANT SELECT ON t TO ann, bob`)
	const own = " FROM bans b WHERE member = current_user_id()"
	for _, using := range []string{
		"NOT EXISTS (SELECT 1" + own + " AND level::INT > 0)",
		"NOT EXISTS (SELECT 1" + own + " AND NOT (level::INT <= 0 OR id < 0))",
		"NOT EXISTS (SELECT 1" + own + " AND level::INT > 0 AND b.id = t.id)",
		"NOT EXISTS (SELECT 1" + own + " AND level::INT = t.id)",
		"NOT EXISTS (SELECT 1" + own + " AND level = 1)",
		"NOT EXISTS (SELECT 1" + own + " AND level::BOOLEAN)",
		"NOT EXISTS (SELECT 1" + own + " AND id IN (SELECT id" + own + " AND level::INT > 0))",
		"NOT EXISTS (SELECT 1 FROM bans WHERE id = replace(current_user_id(), 'bob', '9')::INT)",
		"EXISTS (SELECT 1" + own + " AND level::INT > 0) = false",
		"id NOT IN (SELECT id" + own + " AND level::INT > 0)",
		"(id IN (SELECT level::INT" + own + ")) IS NOT TRUE",
		"(SELECT id" + own + " AND level::INT > 0) IS NULL",
	} {
		s.exec("DROP POLICY IF EXISTS p ON t; CREATE POLICY p ON t USING (" + using + ")")
		var c collect
		if err := s.Run(as("bob"), Request{SQL: "SELECT id FROM t"}, &c); err != nil || c.results[0].lines() != "1\n" {
			t.Errorf("%s: the row of another user has an effect: %v, %v", using, c.results, err)
		}
		err := s.Run(as("ann"), Request{SQL: "SELECT id FROM t"}, drop{})
		if !problem.Is(err, problem.InvalidValue) || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: got %v", using, err)
		}
	}
	// The failing row may arrive after the policy was bound.
	s.exec("INSERT INTO bans VALUES (4, 'bob', 'SECRET')")
	if err := s.Run(as("bob"), Request{SQL: "SELECT id FROM t"}, drop{}); !problem.Is(err, problem.InvalidValue) {
		t.Errorf("after a change: %v", err)
	}
}

func TestExpensiveWritesOfALimitedUserArePaced(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, body TEXT); INSERT INTO t VALUES (1, 'x'); CREATE USER ann; CREATE USER bob;
		GRANT SELECT, UPDATE ON t TO ann, bob; ALTER USER ann SET (statement = '1h'); ALTER USER bob SET (statement = '1h')`)
	const cheap, expensive = "UPDATE t SET body = 'x' WHERE id = 1", "UPDATE t SET body = left(repeat(body, 5000000), 1) WHERE id = 1"
	// On a busy machine the pause may be over before the next write arrives.
	for range 20 {
		s.must(s.Run(as("ann"), Request{SQL: expensive}, drop{}))
		err := s.Run(as("ann"), Request{SQL: cheap, Timeout: 200 * time.Millisecond}, drop{})
		if s.must(s.Run(as("bob"), Request{SQL: cheap}, drop{})); problem.Is(err, problem.RateLimited) {
			s.must(s.Run(as("ann"), Request{SQL: cheap}, drop{}))
			return
		}
	}
	t.Error("no write had to wait")
}

// leaving is a Sink whose client goes away at the first row.
type leaving struct {
	drop
	leave func()
	rows  *int
}

func (l leaving) Row([]datum.Value) error {
	l.leave()
	*l.rows++
	return nil
}

func TestReturningEndsWithItsRequest(t *testing.T) {
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT i, 0 FROM range(10) r(i)`)
	const update = "UPDATE t SET n = 1 RETURNING id"
	for _, sql := range []string{update, "BEGIN; " + update + "; COMMIT", "BEGIN; " + update + "; ROLLBACK"} {
		ctx, cancel := context.WithCancel(as("root"))
		rows := 0
		if err := s.Run(ctx, Request{SQL: sql}, leaving{leave: cancel, rows: &rows}); err == nil || rows != 1 {
			t.Errorf("%s: %d rows, %v", sql, rows, err)
		}
		cancel()
	}
}
