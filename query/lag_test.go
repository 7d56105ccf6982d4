package query

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/view/align"
	"kalamlog.dev/kalam/query/view/maintain"
)

const (
	raiseRate = "UPDATE rates SET rate = rate + 1"
	bothRates = "SELECT r.rate AS a, v.rate AS b FROM rates r, v WHERE r.k = 0 AND v.id = 7"
)

// openStalled returns a stack whose view v stays behind after raiseRate, until catchUpView is called.
func openStalled(t *testing.T) *stack {
	s := openStack(t)
	s.state.Locks().SetMaxStall(time.Hour)
	s.exec(`CREATE TABLE accounts (id INT PRIMARY KEY, k INT); CREATE TABLE rates (k INT PRIMARY KEY, rate INT);
		INSERT INTO rates VALUES (0, 0); INSERT INTO accounts SELECT range, 0 FROM range(100);
		CREATE MATERIALIZED VIEW v WITH (budget = 60) AS SELECT id, rate FROM accounts JOIN rates USING (k)`)
	s.stopViews()
	s.stopViews = func() {}
	return s
}

func (s *stack) catchUpView() {
	stop := maintain.Start(maintain.Options{Log: s.log, Materializer: s.state, Writer: s.writer, Reads: s.reads, IDs: s.IDs, Clock: s.Clock, Logger: s.Logger})
	defer stop()
	s.exec("SELECT rate FROM v WHERE id = 7")
}

// waitHook is a context that calls onWait whenever its user waits. Its deadline never comes closer.
type waitHook struct {
	context.Context
	onWait func()
	left   time.Duration
}

func (c waitHook) Deadline() (time.Time, bool) { return time.Now().Add(c.left), true }

func (c waitHook) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

// outrunReader plans a query. While it waits for v, v catches up, and then a transaction runs.
func (s *stack) outrunReader(sql, transaction string) (waitHook, call.Statement, *read.Plan) {
	c := &call.Call{Caller: identity.Root, Namespace: catalog.DefaultNamespace, Types: s.state}
	p, err := s.reads.Plan(as("root"), c, s.state.Catalog(), parse.Select{Text: sql})
	s.must(err)
	s.exec(raiseRate)
	outrun := sync.OnceFunc(func() {
		s.catchUpView()
		s.exec(transaction)
	})
	return waitHook{as("root"), outrun, time.Hour}, call.Statement{Call: c, Text: sql}, p
}

func TestLagRewindsOtherTables(t *testing.T) {
	t.Parallel()
	const change = "BEGIN; " + raiseRate + `; DELETE FROM t WHERE id < 2; UPDATE t SET n = 9 - n WHERE id < 4; INSERT INTO t VALUES (7, 1); COMMIT;
		INSERT INTO t VALUES (0, 2); UPDATE t SET n = 3 WHERE id IN (2, 7)`
	s := openStalled(t)
	s.exec("CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE INDEX ON t (n)")
	for _, sql := range []string{
		"SELECT t.id, n FROM t, v WHERE v.id = 7 AND n >= 0 ORDER BY n LIMIT 4",
		"SELECT t.id, median(n) FROM t JOIN v USING (id) GROUP BY ALL ORDER BY 1",
		"SELECT n, t._offset, t._timestamp, t._op FROM t JOIN v USING (id) ORDER BY n",
	} {
		s.exec("DELETE FROM t; INSERT INTO t SELECT range, range FROM range(5)")
		s.catchUpView()
		var out collect
		want := s.exec(sql).lines()
		ctx, st, p := s.outrunReader(sql, change)
		s.must(s.reads.Run(ctx, st, p, nil, &out))
		if got := out.results[0].lines(); got != want {
			t.Errorf("%s: got\n%swant\n%s", sql, got, want)
		}
	}
}

// A transaction redacts a row and admits a reader, who must never see the earlier text.
func TestLagDoesNotRewindPastAMembership(t *testing.T) {
	t.Parallel()
	for _, column := range []string{"body", "mode(body)"} {
		s := openStalled(t)
		s.exec(`CREATE TABLE members (name TEXT PRIMARY KEY); CREATE TABLE docs (id INT PRIMARY KEY, body TEXT);
			INSERT INTO docs VALUES (7, 'secret');
			CREATE POLICY member ON docs USING (EXISTS (SELECT 1 FROM members WHERE name = current_user_id()))`)
		ctx, st, p := s.outrunReader("SELECT "+column+" FROM docs JOIN v USING (id) WHERE id = 7",
			"BEGIN; "+raiseRate+"; UPDATE docs SET body = 'redacted'; INSERT INTO members VALUES ('ann'); COMMIT")
		st.Caller, ctx.left = identity.Caller{Name: "ann"}, 100*time.Millisecond
		var out collect
		if err := s.reads.Run(ctx, st, p, nil, &out); !problem.Is(err, problem.Overloaded) { // v never catches up
			t.Errorf("%s: got %v, error %v", column, out.results, err)
		}
	}
}

func TestLagMakesALiveJoinRunAgain(t *testing.T) {
	t.Parallel()
	s := openStalled(t)
	var out collect
	ctx, st, p := s.outrunReader(bothRates, raiseRate)
	ev, err := s.reads.Evaluate(ctx, st, p, read.Moment{}, new(read.LiveQuery), &out)
	s.must(err)
	if got := out.results[0].lines(); got != "1 | 1\n" || !ev.Basis.IsStale() {
		t.Errorf("got %q, stale: %v", got, ev.Basis.IsStale())
	}
}

func TestLagPausesOnlyOtherTables(t *testing.T) {
	t.Parallel()
	s := openStalled(t)
	id := func(name string) log.TableID { return s.state.Catalog().TableNamed(catalog.DefaultNamespace, name).ID }
	reader := align.New(s.log, s.state, []log.TableID{id("v"), id("rates")})
	await := func(ctx context.Context) error {
		return reader.Read(ctx, func() error { return reader.Check(ctx, s.state.Position()) })
	}
	s.exec(raiseRate)
	if err := await(waitHook{as("root"), func() {}, time.Millisecond}); !errors.Is(err, align.ErrLags) {
		t.Errorf("a pause that is too short gives %v", err)
	}
	done := make(chan error, 1)
	go func() { done <- await(as("root")) }()
	s.eventually(func() bool { return s.state.Locks().IsPaused(id("rates")) })
	if s.state.Locks().IsPaused(id("accounts")) {
		t.Error("a table that only the view reads is paused")
	}
	s.catchUpView()
	s.must(<-done)
}

func TestLagInRepeatableRead(t *testing.T) {
	t.Parallel()
	s := openStalled(t)
	session := s.OpenSession()
	defer session.Close(as("root"))
	var out collect
	run := func(sql string) error { return session.Run(as("root"), Request{SQL: sql}, &out) }
	const begin = "ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM rates"
	s.must(run(begin))
	s.exec(raiseRate)
	s.catchUpView()
	for _, sql := range []string{bothRates, "SET LOCAL enable_indexscan = off; " + bothRates} {
		s.must(run(sql))
		if got := out.results[len(out.results)-1].lines(); got != "0 | 0\n" {
			t.Errorf("%s: got %q", sql, got)
		}
	}
	s.exec(raiseRate)
	s.must(run(begin))
	s.catchUpView()
	if err := run(bothRates); !problem.Is(err, problem.Serialization) {
		t.Errorf("a view that lags in the snapshot gives %v", err)
	}
}
