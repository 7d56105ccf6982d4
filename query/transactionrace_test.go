package query

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// hookedLog calls a function once, before the next proposal.
type hookedLog struct {
	*log.Log
	before atomic.Pointer[func() error]
	batch  []byte // of that proposal
}

func (h *hookedLog) ProposeTo(ctx context.Context, g log.GroupID, batch []byte, o log.ProposeOptions) (log.Receipt, error) {
	if f := h.before.Swap(nil); f != nil {
		h.batch = batch
		if err := (*f)(); err != nil {
			return log.Receipt{}, err
		}
	}
	return h.Log.ProposeTo(ctx, g, batch, o)
}

// openHooked opens a stack whose engine proposes through a hookedLog.
func openHooked(t testing.TB) (*stack, *hookedLog) { return openStack(t).hooked() }

func (s *stack) hooked() (*stack, *hookedLog) {
	h := &hookedLog{Log: s.log}
	s.must(s.Close())
	s.writer = s.state.Writer(h)
	s.openEngine()
	s.stopLocks() // the hook could not overtake a proposal that holds locks
	return s, h
}

// overtaking is a transaction, and a statement of another client that commits first.
type overtaking struct{ name, transaction, other string }

func overtakings() []overtaking {
	const (
		add    = "UPDATE head SET v = v + 1 WHERE id = 1; "
		addTen = "UPDATE head SET v = v + 10 WHERE id = 1"
		upsert = "INSERT INTO head VALUES (5, 1) ON CONFLICT (id) DO UPDATE SET v = head.v + 1; "
		five   = "SELECT v FROM head WHERE id = 5"
		insert = "INSERT INTO head VALUES (5, 50)"
	)
	return []overtaking{
		{"key", add + "SELECT v FROM head WHERE id = 1", addTen},
		{"range", add + "SELECT v FROM head WHERE id > 0 ORDER BY id", addTen},
		{"index", add + "SELECT id FROM head WHERE v = 1", addTen},
		{"scan", add + "SELECT max(v) FROM head", addTen},
		{"insert from select", add + "INSERT INTO e SELECT v, id FROM head WHERE id = 1", addTen},
		{"subquery", add + "UPDATE e SET v = (SELECT v FROM head WHERE id = 1) WHERE id = 0", addTen},
		{"merge", add + "MERGE INTO e USING head h ON e.id = h.v WHEN NOT MATCHED THEN INSERT VALUES (h.v, h.id)", addTen},
		{"condition", add + "DELETE FROM head WHERE v > 10", addTen},
		{"search of a changed row", add + "UPDATE head SET v = (SELECT v * 2 FROM head WHERE id = 1) WHERE id = 1", addTen},
		{"new key of a changed row", add + "UPDATE head SET id = 9 WHERE id = 1", addTen},
		{"row as a lock", add + "INSERT INTO e SELECT max(id) + 1, 0 FROM e", "BEGIN; " + add + "INSERT INTO e SELECT max(id) + 1, 7 FROM e; COMMIT"},
		{"deleted row", add + "SELECT v FROM head WHERE id = 1", "DELETE FROM head WHERE id = 1"},
		{"upsert that inserts", upsert + five, insert},
		{"upsert that updates", strings.Replace(upsert, "5", "1", 1) + "SELECT v FROM head WHERE id = 1", "DELETE FROM head WHERE id = 1"},
		{"insert or nothing", "INSERT INTO head VALUES (5, 1) ON CONFLICT DO NOTHING; " + five, insert},
		{"ignored insert", "INSERT INTO head VALUES (1, 7) ON CONFLICT DO NOTHING; SELECT v FROM head WHERE id = 1", "DELETE FROM head WHERE id = 1"},
		{"update of no row", "UPDATE head SET v = 1 WHERE id = 5; " + five, insert},
		{"false condition", "UPDATE head SET v = -1 WHERE id = 1 AND v > 5; SELECT v FROM head WHERE id = 1", addTen},
		{"delete of no row", "DELETE FROM head WHERE id = 5; " + five + "; INSERT INTO head VALUES (5, 1)", insert},
	}
}

// A transaction that another client overtakes has the results and leaves the rows that it does in
// PostgreSQL when it runs before or after that client.
func TestOvertakenTransactionsCommitWhatTheyRead(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	const (
		schema = "CREATE TABLE head (id INT PRIMARY KEY, v INT); CREATE INDEX ON head (v); CREATE TABLE e (id INT PRIMARY KEY, v INT)"
		reset  = "DELETE FROM head; DELETE FROM e; INSERT INTO head VALUES (1, 0), (2, 0); INSERT INTO e VALUES (0, 0)"
		tables = "SELECT 'head', * FROM head UNION ALL SELECT 'e', * FROM e ORDER BY 1, 2"
	)
	s, hook := openHooked(t)
	pg := pgtest.Start(t).Connect(t)
	inPostgres := func(sql string) (rows string) {
		for statement := range strings.SplitSeq(sql, ";") {
			r, err := pg.Exec(statement)
			if err != nil {
				return "error " + pgtest.SQLState(err)
			}
			for _, row := range r.Rows {
				var cells []string
				for _, cell := range row {
					cells = append(cells, *cell)
				}
				rows += strings.Join(cells, " | ") + "\n"
			}
		}
		return rows
	}
	s.exec(schema)
	inPostgres(schema)
	for _, c := range overtakings() {
		inPostgres(reset)
		first := inPostgres(c.transaction+";"+c.other) + inPostgres(tables)
		second := inPostgres(reset+";"+c.other+";"+c.transaction) + inPostgres(tables)

		s.exec(reset)
		other := func() error { _, err := s.run(c.other); return err }
		hook.before.Store(&other)
		results, err := s.run("BEGIN; " + c.transaction + "; COMMIT")
		got := ""
		for _, r := range results {
			got += r.lines()
		}
		if got += s.exec(tables).lines(); err != nil || got != first && got != second {
			t.Errorf("%s: %v\n%s\nwant\n%s\nor\n%s", c.name, err, got, first, second)
		}
	}
}

// Writes to other rows change the offsets that a transaction gets, but do not make it run again.
func TestTransactionsIgnoreWritesToOtherRows(t *testing.T) {
	t.Parallel()
	s, hook := openHooked(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, v INT) WITH (partitions = 1); INSERT INTO t VALUES (1, 0), (2, 0)")
	proposals := 0
	var other func() error
	other = func() error {
		proposals++
		_, err := s.run("UPDATE t SET v = v + 1 WHERE id = 2")
		hook.before.Store(&other)
		return err
	}
	hook.before.Store(&other)
	s.exec("BEGIN; UPDATE t SET v = v + 1 WHERE id = 1; UPDATE t SET v = (SELECT 2 * v FROM t WHERE id = 1) WHERE id = 1; COMMIT")
	if got := s.exec("SELECT v FROM t WHERE id = 1").lines(); got != "2\n" || proposals != 1 {
		t.Errorf("v is %q after %d proposals", got, proposals)
	}
}

// Transactions number rows by a counter while other clients increment it without a pause. None of
// them fails, and no number is given twice.
func TestTransactionsNumberRowsUnderContention(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE head (id TEXT PRIMARY KEY, v INT); CREATE TABLE e (v INT PRIMARY KEY); INSERT INTO head VALUES ('a', 0)")
	const (
		clients, each = 4, 10
		increment     = "UPDATE head SET v = v + 1 WHERE id = 'a'"
	)
	var transactions, others sync.WaitGroup
	var done atomic.Bool
	var increments atomic.Int64
	for range clients {
		others.Go(func() {
			for ; !done.Load(); increments.Add(1) {
				if _, err := s.run(increment); err != nil {
					t.Error(err)
				}
			}
		})
		transactions.Go(func() {
			for range each {
				r, err := s.run("BEGIN; " + increment + " RETURNING v; INSERT INTO e SELECT v FROM head WHERE id = 'a' RETURNING v; " +
					"SELECT v FROM head WHERE id = 'a'; COMMIT")
				if err != nil || r[1].lines() != r[2].lines() || r[1].lines() != r[3].lines() {
					t.Errorf("%v: %v", err, r)
				}
			}
		})
	}
	transactions.Wait()
	done.Store(true)
	others.Wait()
	want := fmt.Sprintf("%d | %d\n", clients*each, clients*each+increments.Load())
	if got := s.exec("SELECT (SELECT count(*) FROM e), v FROM head").lines(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Before feature.Recovery, TRUNCATE is atomic as long as the rows fit into one batch. Beyond that
// its error says what is gone.
func TestTruncateIsAtomicUpToTheLimitOfABatch(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, hook := openAt(t, 1, nil, feature.Recovery-1).hooked()
	s.exec("CREATE TABLE few (PRIMARY KEY (id)) AS SELECT range AS id FROM range(2500)")
	if sum := s.exec("TRUNCATE few").summary; sum.Batches != 1 || sum.RowCount != 2500 {
		t.Errorf("TRUNCATE of 2500 rows: %+v", sum)
	}

	s.exec("CREATE TABLE many (PRIMARY KEY (id)) AS SELECT range AS id FROM range(100001)")
	if _, err := s.run("BEGIN; TRUNCATE many; COMMIT"); !problem.Is(err, problem.NotAtomic) {
		t.Errorf("TRUNCATE in a transaction: %v", err)
	}
	fail := func() error { return context.DeadlineExceeded }
	pass := func() error { hook.before.Store(&fail); return nil }
	hook.before.Store(&pass)
	_, err := s.run("TRUNCATE many")
	if p := problem.As(err); p == nil || !strings.Contains(p.Hint, "has deleted at least 1000 rows: run it again") {
		t.Errorf("interrupted TRUNCATE: %s", printError(err))
	}
	if n := s.exec("TRUNCATE many").summary.RowCount; n != 99001 {
		t.Errorf("the second TRUNCATE deleted %d rows", n)
	}
}
