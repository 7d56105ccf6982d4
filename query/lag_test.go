package query

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/maintain"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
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

// outrunReader plans bothRates. While it waits for v, v catches up and falls behind again.
func (s *stack) outrunReader(left time.Duration) (context.Context, call.Statement, *read.Plan) {
	c := &call.Call{Caller: identity.Root, Namespace: catalog.DefaultNamespace, Types: s.state}
	p, err := s.reads.Plan(as("root"), c, s.state.Catalog(), parse.Select{Text: bothRates})
	s.must(err)
	s.exec(raiseRate)
	outrun := sync.OnceFunc(func() {
		s.catchUpView()
		s.exec(raiseRate)
	})
	return waitHook{as("root"), outrun, left}, call.Statement{Call: c, Text: bothRates}, p
}

func TestLagOutlastsPause(t *testing.T) {
	t.Parallel()
	s := openStalled(t)
	var out collect
	ctx, st, p := s.outrunReader(100 * time.Millisecond)
	s.must(s.reads.Run(ctx, st, p, nil, &out))
	if r := out.results[0]; r.lines() != "2 | 1\n" || !strings.Contains(fmt.Sprint(r.summary.Warnings), "stays behind") {
		t.Errorf("SELECT returns %q with the warnings %q", r.lines(), r.summary.Warnings)
	}
	ctx, st, p = s.outrunReader(100 * time.Millisecond)
	if _, err := s.reads.Evaluate(ctx, st, p, read.Moment{}, &out); !problem.Is(err, problem.Overloaded) || problem.As(err).Hint != "subscribe again" {
		t.Errorf("a live join gets %v", err)
	}
}

func TestLagPausesOnlySharedSources(t *testing.T) {
	t.Parallel()
	s := openStalled(t)
	isPaused := func(name string) bool {
		return s.state.Locks().IsPaused(s.state.Catalog().TableNamed(catalog.DefaultNamespace, name).ID)
	}
	var out collect
	ctx, st, p := s.outrunReader(time.Hour)
	done := make(chan error, 1)
	go func() { done <- s.reads.Run(ctx, st, p, nil, &out) }()
	s.eventually(func() bool { return isPaused("rates") })
	if isPaused("accounts") {
		t.Error("a table that only the view reads is paused")
	}
	s.catchUpView()
	s.must(<-done)
	if got := out.results[0].lines(); got != "2 | 2\n" {
		t.Errorf("got %q", got)
	}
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
