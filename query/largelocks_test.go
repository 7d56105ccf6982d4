package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/lock"
)

const (
	lockIsBusy = string(problem.LockNotAvailable)
	lockWaits  = "SELECT count(*) FROM system.lock_waits"
)

// impatient returns a session whose statements fail if they must wait for a lock.
func (s *stack) impatient(user string) func(string) string {
	run := s.dialog(user)
	run("SET lock_timeout = 1")
	return func(sql string) string { return run(sql) }
}

func TestLargeTransactionLeavesOtherUsersAlone(t *testing.T) {
	t.Parallel()
	const columns = "CREATE TABLE t (id INT PRIMARY KEY, u INT UNIQUE, who TEXT DEFAULT current_user, body TEXT)"
	for kind, schema := range map[string]string{
		"user":     columns + " WITH (type = 'user')",
		"shared":   columns,
		"policies": columns + "; CREATE POLICY own ON t USING (who = current_user)",
	} {
		s := openGroups(t, 2).spillAt(3)
		s.exec(schema)
		ann, annAgain, bob := s.impatient("ann"), s.impatient("ann"), s.impatient("bob")
		got := ann("INSERT INTO t (id, u) SELECT 2 * range, 2 * range FROM range(10)") +
			ann("BEGIN; INSERT INTO t (id, u) SELECT 2 * range, 2 * range FROM range(10, 20); UPDATE t SET body = 'a'; DELETE FROM t WHERE id = 0") +
			bob("INSERT INTO t (id, u) VALUES (1, 1), (3, 3); UPDATE t SET u = -1 WHERE id = 1; DELETE FROM t WHERE id = 3") +
			bob("INSERT INTO t (id, u) SELECT 2 * range + 1, 2 * range + 1 FROM range(1, 10)") +
			bob("BEGIN; INSERT INTO t (id, u) SELECT 2 * range + 1, 2 * range + 1 FROM range(10, 20); UPDATE t SET body = 'b' WHERE id % 2 = 1")
		if got != "" {
			t.Fatalf("%s: got %q", kind, got)
		}
		for _, sql := range []string{
			"INSERT INTO t (id) VALUES (20)", "INSERT INTO t (id, u) VALUES (99, 20)", "INSERT INTO t (id, u) VALUES (99, 0)", "UPDATE t SET body = '' WHERE id = 2",
			"DELETE FROM t WHERE u = 4", "BEGIN; SELECT * FROM t WHERE id = 2 FOR UPDATE NOWAIT",
		} {
			if got := annAgain(sql); got != lockIsBusy {
				t.Errorf("%s: %s gives %q", kind, sql, got)
			}
		}
		if got := annAgain("ROLLBACK") + ann("COMMIT") + bob("COMMIT"); got != "" {
			t.Errorf("%s: the commits give %q", kind, got)
		}
		s.wantResult("SELECT body, count(*) FROM t GROUP BY 1 ORDER BY 1", "a | 19\nb | 20\n")
	}
}

func TestLargeTransactionOfWideRowsLeavesOtherUsersAlone(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user')")
	ann, bob := s.impatient("ann"), s.impatient("bob")
	got := ann("BEGIN; INSERT INTO notes SELECT range, repeat('x', 100000) FROM range(200)") + bob("INSERT INTO notes VALUES (1, 'y')") + ann("COMMIT")
	if got += bob("SELECT body FROM notes") + ann("SELECT count(*) FROM notes"); got != "y\n200\n" {
		t.Errorf("got %q", got)
	}
}

func TestLargeAppendsShareTheirTables(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec(`CREATE TABLE e (stream TEXT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE TABLE log (n INT) WITH (type = 'stream', partitions = 1)`)
	large, other := s.impatient("root"), s.impatient("root")
	const appends = "INSERT INTO e (stream) SELECT 'a' FROM range(9); INSERT INTO log SELECT 1 FROM range(9);"
	got := large("BEGIN;"+appends) + other("INSERT INTO e (stream) VALUES ('b'); INSERT INTO log VALUES (100)") + other("INSERT INTO e (stream) VALUES ('a')")
	if got += large(appends+"SELECT sum(n), median(n)::INT FROM log") + large("COMMIT"); got != lockIsBusy+"118 | 1\n" {
		t.Errorf("got %q", got)
	}
	s.wantResult("SELECT stream, max(version), count(*) FROM e GROUP BY 1 ORDER BY 1", "a | 18 | 18\nb | 1 | 1\n")
	s.wantResult("SELECT sum(n) FROM log", "118\n")
}

func TestLargeLoadLocksOnlyItsParents(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(500)
	s.exec(`CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p SELECT * FROM range(1300); CREATE TABLE c (p INT REFERENCES p);
		CREATE TABLE later (p INT REFERENCES p DEFERRABLE INITIALLY DEFERRED)`)
	load, other := s.impatient("root"), s.impatient("root")
	got := load("BEGIN; INSERT INTO c SELECT * FROM range(1200); INSERT INTO later VALUES (1200)") + other("DELETE FROM p WHERE id = 1299") +
		other("DELETE FROM p WHERE id = 1199") + other("BEGIN; SELECT id FROM p ORDER BY id LIMIT 1 OFFSET 1 FOR UPDATE SKIP LOCKED") +
		other("ROLLBACK; BEGIN; DELETE FROM p WHERE id = 1298") + load("COMMIT") + other("COMMIT; SELECT count(*) FROM p")
	if got != lockIsBusy+"1201\n1298\n" {
		t.Errorf("got %q", got)
	}
}

// A write without locks stands for one whose node has not reached the leader.
func TestLargeCommitFindsWritesThatPassedItsLocks(t *testing.T) {
	t.Parallel()
	s := openStack(t).spillAt(3)
	s.exec(`CREATE TABLE filler (id INT PRIMARY KEY); CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, d INT UNIQUE DEFERRABLE, v INT);
		CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE CASCADE, u INT REFERENCES p (u));
		CREATE TABLE e (stream TEXT, version BIGINT, PRIMARY KEY (stream, version)) WITH (type = 'events')`)
	run := s.dialog("root")
	for _, c := range []struct {
		own, other, then string
		fails            bool
	}{
		{"UPDATE p SET v = 1 WHERE id = 1", "UPDATE p SET v = 2 WHERE id = 1", "UPDATE p SET v = 3 WHERE id = 1", true},
		{"UPDATE p SET v = 1 WHERE id = 1", "DELETE FROM p WHERE id = 1", "", true},
		{"INSERT INTO p VALUES (5)", "INSERT INTO p VALUES (5)", "", true},
		{"INSERT INTO p VALUES (5, 5)", "INSERT INTO p VALUES (6, 5)", "", true},
		{"INSERT INTO p VALUES (5, 5); DELETE FROM p WHERE id = 5", "INSERT INTO p VALUES (6, 5)", "", true},
		{"INSERT INTO p VALUES (5, 5)", "UPDATE p SET u = 5 WHERE id = 1", "UPDATE p SET v = 1 WHERE id = 1", true},
		{"INSERT INTO p VALUES (5, 5, 5)", "INSERT INTO p VALUES (6, 6, 5)", "", true},
		{"INSERT INTO c VALUES (1, 1)", "DELETE FROM p WHERE id = 1", "", true},
		{"INSERT INTO c VALUES (1, NULL, 1)", "UPDATE p SET u = 5 WHERE id = 1", "", true},
		{"DELETE FROM p WHERE id = 1", "INSERT INTO c VALUES (1, 1)", "", true},
		{"UPDATE p SET u = 5 WHERE id = 1", "INSERT INTO c VALUES (1, NULL, 1)", "", true},
		{"INSERT INTO e (stream) VALUES ('a')", "INSERT INTO e (stream) VALUES ('a')", "", true},
		{"INSERT INTO e (stream) VALUES ('a'), ('a')", "INSERT INTO e (stream) VALUES ('b')", "", false},
		{"INSERT INTO c VALUES (1, 1, 1)", "UPDATE p SET v = 2 WHERE id = 1", "UPDATE p SET v = v + 1 WHERE id = 1", false},
		{"DELETE FROM p WHERE id = 2; INSERT INTO p VALUES (2, 2, 2); INSERT INTO c VALUES (2, 2, 2)", "INSERT INTO c VALUES (1, 1); INSERT INTO p VALUES (7)", "", false},
		{"INSERT INTO p VALUES (5, 5, 5); INSERT INTO c VALUES (5, 5, 5)", "INSERT INTO p VALUES (6, 6, 6)", "", false},
	} {
		s.exec("DELETE FROM filler; DELETE FROM c; DELETE FROM p; INSERT INTO p VALUES (1, 1, 1, 0), (2, 2, 2, 0); INSERT INTO c VALUES (0, 2)")
		for _, early := range []bool{false, true} { // whether the writes precede the move to disk
			if early && !c.fails {
				continue
			}
			steps := []string{"BEGIN", "INSERT INTO filler SELECT * FROM range(9)", c.own}
			if early {
				s.exec("DELETE FROM c WHERE id > 0; DELETE FROM p WHERE id <> 2; INSERT INTO p VALUES (1, 1, 1, 0)")
				slices.Reverse(steps[1:])
			}
			got := run(strings.Join(steps, ";"))
			s.must(s.Run(lock.Exempt(as("root")), Request{SQL: c.other}, new(collect)))
			if c.then != "" {
				got += run(c.then)
			}
			if got += run("COMMIT"); got != map[bool]string{true: string(problem.Serialization)}[c.fails] {
				t.Errorf("%s during %s: got %q", c.other, c.own, got)
			}
		}
	}
}

// The commit has deleted the row 0, and has yet to insert it again.
func TestTransactionsWaitForRowsOfALargeCommit(t *testing.T) {
	t.Parallel()
	s := openAt(t, 1, nil, feature.Latest)
	w := &watchedLog{Log: s.log}
	s.must(s.Close())
	s.writer = s.state.Writer(w)
	s.openEngine()
	s.spillAt(3).exec(`CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, v INT); INSERT INTO p VALUES (0, 0, 0);
		CREATE TABLE c (p INT REFERENCES p, u INT REFERENCES p (u))`)
	statements := []string{
		"UPDATE p SET v = v + 1 WHERE id = 0", "INSERT INTO c VALUES (0, NULL)", "INSERT INTO c VALUES (NULL, 0)",
		"INSERT INTO p VALUES (0, 0, 0) ON CONFLICT (id) DO UPDATE SET v = p.v + 1",
	}
	held, resume := make(chan struct{}), make(chan struct{})
	var sessions sync.WaitGroup
	for i, sql := range slices.Repeat(statements, 2) { // in memory, and on disk
		run := s.dialog("root")
		got := run(fmt.Sprintf("BEGIN; INSERT INTO p (id) SELECT -1 - 10 * %d - range FROM range(%d)", i, 1+i/len(statements)*5))
		sessions.Go(func() {
			<-held
			if got += run(sql) + run("COMMIT"); got != "" {
				t.Errorf("%s: %s", sql, got)
			}
		})
	}
	hold := sync.OnceFunc(func() { close(held) })
	w.before.Store(new(func() {
		if open := s.state.UnfinishedLarge(); len(open) > 0 && open[0].Chunk > 0 {
			hold()
			<-resume
		}
	}))
	sessions.Go(func() {
		s.exec("BEGIN; DELETE FROM p WHERE id = 0; INSERT INTO p (id) SELECT * FROM range(1, 30); INSERT INTO p VALUES (0, 0, 10); COMMIT")
	})
	func() {
		defer close(resume)
		<-held
		s.awaitResult(lockWaits, strconv.Itoa(2*len(statements))+"\n")
	}()
	sessions.Wait()
	s.wantResult("SELECT v, (SELECT count(*) FROM c) FROM p WHERE id = 0", "14 | 4\n")
}

func TestLargeStatementGivesWayInADeadlock(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{
		"UPDATE t SET v = v + 1",
		"UPDATE t SET v = (SELECT v + 1)",
		"INSERT INTO t SELECT range, 0 FROM range(9) ON CONFLICT (id) DO UPDATE SET v = t.v + 1",
	} {
		s := openStack(t).spillAt(3)
		s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT) WITH (partitions = 1); INSERT INTO t SELECT range, 0 FROM range(9)")
		large, small, done := s.dialog("root"), s.dialog("root"), make(chan string, 1)
		got := small("BEGIN; UPDATE t SET v = v + 10 WHERE id = 8")
		go func() { done <- large(sql) }()
		s.awaitResult(lockWaits, "1\n")
		if got += small("UPDATE t SET v = v + 10 WHERE id = 0") + small("COMMIT") + <-done; got != "" {
			t.Errorf("%s: got %q", sql, got)
		}
		s.wantResult("SELECT sum(v) FROM t", "29\n")
	}
}

// Each search of the statement finds a new row, which another transaction changes before it is locked.
func TestLargeSearchIsNotStarved(t *testing.T) {
	t.Parallel()
	for _, r := range []Request{
		{SQL: "UPDATE t SET v = (SELECT v + 1)"},
		{SQL: "WITH u AS (UPDATE t SET v = v + 1 RETURNING id) SELECT count(*) FROM u", Postgres: true},
	} {
		s := openStack(t).spillAt(3)
		s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT); INSERT INTO t SELECT range, 0 FROM range(9)")
		sessions, done := []func(string) string{s.impatient("root"), s.impatient("root")}, make(chan error, 1)
		sessions[0]("BEGIN; UPDATE t SET v = v WHERE id = 8")
		go func() { done <- s.Run(as("root"), r, new(collect)) }()
		id := 9
		for ; ; id++ {
			s.awaitResult(lockWaits, "1\n")
			next := sessions[id%2]
			inserted := next(fmt.Sprintf("INSERT INTO t VALUES (%d, 0)", id)) == ""
			if inserted {
				next(fmt.Sprintf("BEGIN; UPDATE t SET v = v WHERE id = %d", id))
			}
			blocker := s.exec("SELECT * FROM system.lock_waits").lines()
			if sessions[(id+1)%2]("COMMIT"); !inserted || id > 20 {
				break
			}
			s.eventually(func() bool { return s.exec("SELECT * FROM system.lock_waits").lines() != blocker })
		}
		if id > 20 {
			t.Fatalf("%s has not locked the table", r.SQL)
		}
		s.must(<-done)
		s.wantResult("SELECT min(v), max(v) FROM t", "1 | 1\n")
	}
}

const relatedTables = `CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, v INT); CREATE TABLE filler (id UUID PRIMARY KEY DEFAULT gen_random_uuid(), n INT);
	CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p ON DELETE CASCADE ON UPDATE CASCADE, u INT REFERENCES p (u), d INT UNIQUE DEFERRABLE);
	INSERT INTO p SELECT range, range, 0 FROM range(30)`

// relatedWrite returns a statement for relatedTables. $ is the first of a few consecutive keys, @ the last,
// and # any key.
func relatedWrite(random *rand.Rand) string {
	forms := []string{
		"INSERT INTO p SELECT range, range, 0 FROM range($, @ + 1)",
		"INSERT INTO p SELECT range, NULL, 0 FROM range($, @ + 1) ON CONFLICT (id) DO UPDATE SET v = p.v + 1 RETURNING id, v",
		"UPDATE p SET v = v + 1 WHERE id BETWEEN $ AND @ RETURNING id, v",
		"UPDATE p SET v = (SELECT v + 1) WHERE id BETWEEN $ AND @",
		"UPDATE p SET u = # WHERE id = $",
		"UPDATE p SET u = NULL WHERE id BETWEEN $ AND @",
		"UPDATE p SET id = # WHERE id = $",
		"DELETE FROM p WHERE id = $",
		"DELETE FROM p WHERE id BETWEEN $ AND @",
		"INSERT INTO c SELECT id, id, NULL, id FROM p WHERE id BETWEEN $ AND @",
		"INSERT INTO c VALUES ($, #, NULL, #)",
		"INSERT INTO c VALUES ($, NULL, #, NULL)",
		"UPDATE c SET p = # WHERE id BETWEEN $ AND @",
		"UPDATE c SET d = d + 1 WHERE id BETWEEN $ AND @",
		"DELETE FROM c WHERE id BETWEEN $ AND @",
	}
	first := random.IntN(40)
	form := strings.NewReplacer("$", strconv.Itoa(first), "@", strconv.Itoa(first+random.IntN(6))).Replace(forms[random.IntN(len(forms))])
	for strings.Contains(form, "#") {
		form = strings.Replace(form, "#", strconv.Itoa(random.IntN(40)), 1)
	}
	return form
}

// The model is the same interleaving of transactions that stay in memory.
func TestLargeTransactionsLockLikeSmallOnes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	random := seed.Rand(t)
	stacks := []*stack{openStack(t), openStack(t).spillAt(1 + random.IntN(3))}
	var sessions [3][2]*Session
	for i, s := range stacks {
		s.exec(relatedTables)
		for j := range sessions {
			sessions[j][i] = s.OpenSession()
			defer sessions[j][i].Close(t.Context())
		}
	}
	both := func(session int, sql string) (ok bool) {
		small, large := unordered(sessions[session][0].Run, "root", Request{SQL: sql}), unordered(sessions[session][1].Run, "root", Request{SQL: sql})
		ok = strings.HasSuffix(small, ")")
		// The order of the rows decides which of several errors a statement meets.
		if t.Logf("%d: %s: %.30q", session, sql, small); small != large && (ok || strings.HasSuffix(large, ")") || large == string(problem.Serialization)) {
			t.Fatalf("small:\n%s\nlarge:\n%s", small, large)
		}
		return ok
	}
	const begin = "BEGIN; INSERT INTO filler (n) SELECT * FROM range(4); SAVEPOINT a"
	for i := range sessions {
		both(i, "SET lock_timeout = 1;"+begin)
	}
	for range seed.Count(t, 400) {
		switch i, kind := random.IntN(len(sessions)), random.IntN(20); kind {
		case 0, 1, 2:
			both(i, "COMMIT;"+begin)
		case 3:
			both(i, "ROLLBACK TO a")
		case 4:
			both(i, "SELECT * FROM p; SELECT * FROM c; SELECT median(v) FROM p")
		default:
			if !both(i, "SAVEPOINT s;"+relatedWrite(random)) {
				both(i, "ROLLBACK TO s")
			}
		}
	}
}

// The model counts the increments that each committed statement has returned.
func TestConcurrentLargeTransactionsLoseNoUpdate(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const counters = 24
	random := seed.Rand(t)
	s := openStack(t).spillAt(2 + random.IntN(3))
	s.exec(relatedTables + fmt.Sprintf(`; CREATE TABLE n (id INT PRIMARY KEY, v INT); INSERT INTO n SELECT range, 0 FROM range(%d);
		CREATE POLICY known ON n USING (v >= 0)`, counters))
	increments := []string{
		"UPDATE n SET v = v + 1 WHERE id BETWEEN %d AND %d RETURNING id, v",
		"UPDATE n SET v = (SELECT v + 1) WHERE id BETWEEN %d AND %d RETURNING id, v",
		"INSERT INTO n SELECT range, 1 FROM range(%d, %d + 1) ORDER BY 1 DESC ON CONFLICT (id) DO UPDATE SET v = n.v + 1 RETURNING id, v",
	}
	var mu sync.Mutex
	seen := map[string]bool{} // the committed pairs of id and v
	var writers sync.WaitGroup
	for i := range 5 {
		random, run := rand.New(rand.NewPCG(random.Uint64(), 0)), s.dialog([]string{"root", "ann"}[i%2])
		expected := []string{string(problem.Deadlock), string(problem.DuplicateKey), string(problem.ForeignKey)}
		transact := func() (rows []string) {
			statements := 1 + random.IntN(3)
			if statements > 1 {
				run("BEGIN")
			}
			for range statements {
				sql, first, count := relatedWrite(random), random.IntN(counters-8), 0
				if random.IntN(2) == 0 {
					count = 1 + random.IntN(8)
					sql = fmt.Sprintf(increments[random.IntN(len(increments))], first, first+count-1)
				}
				got := run(sql)
				if failed := got != "" && !strings.HasSuffix(got, "\n"); failed && slices.Contains(expected, got) {
					run("ROLLBACK")
					return nil
				} else if failed || count > 0 && strings.Count(got, "\n") != count {
					t.Errorf("%s: %q", sql, got)
				}
				if count > 0 {
					rows = slices.AppendSeq(rows, strings.Lines(got))
				}
			}
			if statements == 1 {
				return rows
			}
			if got := run("COMMIT"); got != "" {
				t.Errorf("the commit gives %s", got)
			}
			return rows
		}
		writers.Go(func() {
			for range seed.Count(t, 40) {
				rows := transact()
				mu.Lock()
				for _, row := range rows {
					if seen[row] {
						t.Errorf("two transactions have written %s", row)
					}
					seen[row] = true
				}
				mu.Unlock()
			}
		})
	}
	writers.Wait()
	s.wantResult("SELECT sum(v) FROM n", strconv.Itoa(len(seen))+"\n")
	s.wantResult(`SELECT (SELECT count(u) - count(DISTINCT u) FROM p), count(d) - count(DISTINCT d), count(*) FILTER (p NOT IN (SELECT id FROM p)),
		count(*) FILTER (u NOT IN (SELECT u FROM p WHERE u IS NOT NULL)) FROM c`, "0 | 0 | 0 | 0\n")
	// The entries of the unique key must match the rows.
	s.wantResult("INSERT INTO p SELECT 100 + range, range, -1 FROM range(50) ON CONFLICT (u) DO NOTHING; SELECT count(u), count(DISTINCT u) FROM p", "50 | 50\n")
}
