package query

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// guardedTable is a table on which u has rights by a grant of its own only.
const guardedTable = `CREATE SCHEMA s; CREATE TABLE s.o (id INT PRIMARY KEY, body TEXT, n INT);
	INSERT INTO s.o VALUES (1, 'ok', 0); GRANT ALL ON s.o TO ` + rights.Everybody

// withdrawals take the row of guardedTable from u, and give it back.
var withdrawals = [][2]string{
	{"REVOKE ALL ON s.o FROM " + rights.Everybody, "GRANT ALL ON s.o TO " + rights.Everybody},
	{"CREATE POLICY p ON s.o USING (false)", "ALTER TABLE s.o DISABLE ROW LEVEL SECURITY"},
	{"ALTER TABLE s.o ENABLE ROW LEVEL SECURITY", "ALTER TABLE s.o DISABLE ROW LEVEL SECURITY"},
}

// interrupted runs a transaction of one statement as u, and other just before its first commit.
func (s *stack) interrupted(sql, other string) (rows string, runs int, err error) {
	pieces, err := parse.Split(sql)
	s.must(err)
	ctx := as("u")
	x := transaction{
		call: &call.Call{Caller: identity.Caller{Name: "u"}, Namespace: catalog.DefaultNamespace, IDs: s.IDs, Local: new(call.Local)}, pieces: pieces, last: 2,
	}
	var out collect
	err = s.writes.Transact(ctx, write.Script{
		Call: x.call, Number: 1, Rollback: parse.TransactionWord(pieces[2]) == parse.RollbackWord,
		Run: func(tx *write.Transaction) error {
			err := s.runIn(ctx, x, tx)
			if runs++; runs == 1 {
				s.exec(other)
			}
			return err
		},
	}, &out)
	if err == nil {
		rows = out.results[1].lines()
	}
	return rows, runs, err
}

func TestTransactionsFollowTheCatalog(t *testing.T) {
	t.Parallel()
	const update = "BEGIN; UPDATE s.o SET n = n + 1 WHERE id = 1 RETURNING body; "
	s := openStack(t)
	s.exec(guardedTable)
	for _, w := range withdrawals {
		rows, _, err := s.interrupted(update+"COMMIT", w[0]+"; UPDATE s.o SET body = 'secret'")
		if rows != "" || err != nil && !problem.Is(err, problem.Forbidden) {
			t.Errorf("%s: %q, %v", w[0], rows, err)
		}
		s.exec("UPDATE s.o SET body = 'ok'; " + w[1])
	}
	if n := s.exec("SELECT n FROM s.o").lines(); n != "0\n" {
		t.Errorf("n = %s", n)
	}
	for other, want := range map[string]int{
		"ALTER TABLE s.o ADD COLUMN c INT DEFAULT 5":                                     2,
		withdrawals[0][0] + "; " + withdrawals[0][1]:                                     2,
		"CREATE TABLE s.x (id INT PRIMARY KEY); GRANT ALL ON s.x TO " + rights.Everybody: 1,
	} {
		if rows, runs, err := s.interrupted(update+"COMMIT", other); rows != "ok\n" || runs != want || err != nil {
			t.Errorf("%s: %q after %d runs, %v", other, rows, runs, err)
		}
	}
}

// Every write succeeds and returns its own row while columns are added, widened and dropped.
func TestReturningWhileTheTableIsAltered(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE z (id INT PRIMARY KEY, gone TEXT, n INT); INSERT INTO z VALUES (1, '', 0), (2, '', 0), (3, '', 0)")
	var done atomic.Bool
	var wg sync.WaitGroup
	for id, form := range []string{"%s", "%s", "BEGIN; %s; COMMIT"} {
		sql := fmt.Sprintf(form, fmt.Sprintf("UPDATE z SET n = n + 1 WHERE id = %d RETURNING n", id+1))
		wg.Go(func() {
			for n := 1; !done.Load(); n++ {
				replies, err := s.run(sql)
				if err != nil || replies[len(replies)/2].lines() != fmt.Sprintln(n) {
					t.Errorf("%s, number %d: %v, %v", sql, n, replies, err)
					return
				}
			}
		})
	}
	defer wg.Wait()
	defer done.Store(true)
	for i := range 20 {
		s.exec(fmt.Sprintf("ALTER TABLE z ADD COLUMN c%d INT DEFAULT 5", i))
	}
	s.exec("ALTER TABLE z DROP COLUMN gone; ALTER TABLE z ALTER COLUMN n TYPE BIGINT")
}

// The row has the body "secret" only while u has no right to it.
func TestWritesShowNoVersionFromAfterAWithdrawal(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec(guardedTable + "; CREATE POLICY p ON s.o USING (false); " + withdrawals[2][1])
	var done atomic.Bool
	var wg sync.WaitGroup
	for _, sql := range []string{
		"UPDATE s.o SET n = n + 1 WHERE id = 1 RETURNING body",
		"UPDATE s.o SET n = n + 1 WHERE replace(body, 'ok', '0')::INT = 0 RETURNING body",
		"BEGIN; UPDATE s.o SET n = 0 WHERE id = 1 RETURNING body; COMMIT",
		"BEGIN; UPDATE s.o SET n = 0 WHERE id = 1 RETURNING body; ROLLBACK",
	} {
		wg.Go(func() {
			for !done.Load() {
				var out collect
				err := s.Run(as("u"), Request{SQL: sql}, &out)
				got := fmt.Sprint(err)
				for _, r := range out.results {
					got += r.lines()
				}
				if strings.Contains(got, "secret") || err != nil && problem.As(err) == nil {
					t.Errorf("%s: %s", sql, got)
					return
				}
			}
		})
	}
	defer wg.Wait()
	defer done.Store(true)
	for i := range 60 {
		w := withdrawals[i%2*2]
		s.exec(w[0] + "; UPDATE s.o SET body = 'secret' WHERE id = 1; UPDATE s.o SET body = 'ok' WHERE id = 1; " + w[1])
	}
}

// A node that has not applied an acknowledged change of the catalog does not write by the former one.
func TestWritesOnALaggingNodeFollowTheCatalog(t *testing.T) {
	t.Parallel()
	first, lagging, fold := openPair(t)
	first.exec(guardedTable + "; CREATE TABLE d (id INT PRIMARY KEY, b TEXT)")
	lagging.exec("INSERT INTO d VALUES (0, 'old')")
	var wg sync.WaitGroup
	func() {
		fold.paused.Lock()
		defer fold.paused.Unlock()
		first.exec("ALTER TABLE d RENAME TO former; CREATE TABLE d (id INT PRIMARY KEY, b TEXT DEFAULT 'new'); " + withdrawals[0][0])
		for sql, want := range map[string]bool{"INSERT INTO d (id) VALUES (1)": true, "INSERT INTO s.o VALUES (2, '', 0)": false} {
			wg.Go(func() {
				err := lagging.Run(as("u"), Request{SQL: sql}, &collect{})
				if want && err != nil || !want && !problem.Is(err, problem.Forbidden) {
					t.Errorf("%s: %v", sql, err)
				}
			})
		}
		ctx, cancel := context.WithTimeout(as("u"), 200*time.Millisecond)
		defer cancel()
		if _, _, _, err := lagging.Writable(ctx, identity.Caller{Name: "u"}, identity.Insert, "s", "o"); !problem.Is(err, problem.Timeout) {
			t.Errorf("the table of a write of rows: %v", err)
		}
	}()
	wg.Wait()
	if got := lagging.exec("SELECT b FROM d").lines(); got != "new\n" {
		t.Errorf("d has %q", got)
	}
}

// A request of several batches stops when its right is revoked.
func TestPermitEndsWithItsGrant(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(guardedTable)
	_, _, authorize, err := s.Writable(as("u"), identity.Caller{Name: "u"}, identity.Insert, "s", "o")
	s.must(err)
	s.exec("REVOKE DELETE ON s.o FROM " + rights.Everybody)
	s.must(authorize(t.Context()))
	s.exec("REVOKE INSERT ON s.o FROM " + rights.Everybody)
	if err := authorize(t.Context()); !problem.Is(err, problem.Forbidden) {
		t.Errorf("after REVOKE: %v", err)
	}
}

func TestGrantOfARestrictedRoleIsAWithdrawal(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(guardedTable + "; CREATE ROLE r")
	for i, kind := range []string{"PERMISSIVE", "RESTRICTIVE"} {
		s.exec(fmt.Sprintf("CREATE POLICY p%d ON s.o AS %s TO r USING (false)", i, kind))
		if got := revokes(s.state.Catalog(), parse.GrantRole{}); got != (kind == "RESTRICTIVE") {
			t.Errorf("with a %s policy: %t", kind, got)
		}
	}
}
