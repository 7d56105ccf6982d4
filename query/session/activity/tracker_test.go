package activity

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

var ann = &identity.Caller{Name: "ann"}

type rig struct {
	Tracker
	clock clock.Manual
	log   strings.Builder
}

func newRig() *rig {
	r := new(rig)
	r.Clock, r.Logger, r.Slow = &r.clock, slog.New(slog.NewTextHandler(&r.log, nil)), time.Second
	return r
}

func (r *rig) start(c *identity.Caller, sql string) *Request {
	pieces, _ := parse.Split(sql)
	q := new(Request)
	q.Start(&r.Tracker, Client{Owner: OwnerOf(c)}, pieces, r.clock.Now(), func() {}, result.Rows(nil))
	return q
}

func (r *rig) run(sql string, takes time.Duration, err error) {
	q := r.start(ann, sql)
	q.Usage.Read("scan", 10)
	r.clock.Move(takes)
	q.Finish(err)
}

func TestTotalsAndLog(t *testing.T) {
	t.Parallel()
	r := newRig()
	r.run("SELECT 'secret'", 500*time.Millisecond, nil)
	r.run("SELECT 'other secret'", 1500*time.Millisecond, problem.New(problem.InvalidValue, "secret"))
	r.run(`SELECT "secret"`, time.Second, problem.New(problem.UnknownColumn, "secret"))
	all := r.Totals(&identity.Root)
	x := all[0]
	if got := fmt.Sprintln(len(all), x.Query, x.Calls, x.Errors, x.Time, x.Min, x.Max, x.Mean(), x.Deviation(), x.Usage.Rows); got != "1 SELECT $1 2 1 2000 500 1500 1000 500 20\n" {
		t.Errorf("totals: %s", got)
	}
	if u := r.Totals(ann)[0].Usage; u.Rows != 0 || u.Path != "" {
		t.Errorf("a user sees %v", u)
	}
	if log := r.log.String(); r.Logged() != 2 || strings.Contains(log, "secret") || !strings.Contains(log, `query="SELECT $1" user=ann access_path=scan error=invalid_value`) {
		t.Errorf("log: %s", log)
	}
}

func TestOwners(t *testing.T) {
	t.Parallel()
	anonymous := &identity.Caller{Name: rights.Anonymous}
	for c, want := range map[*identity.Caller]int{
		ann: 1, &identity.Root: 2, anonymous: 0, {Name: "bob", AllRows: true}: 0,
		{Name: "ann", Login: identity.Login{Foreign: true}}:            0,
		{Name: "ann", Login: identity.Login{Since: 1}}:                 0,
		{Name: "ann", Login: identity.Login{Scope: &identity.Scope{}}}: 0,
	} {
		r := newRig()
		r.start(ann, "SELECT 1; SELECT 2").Next(1)
		r.start(anonymous, "SELECT 1; SELECT 2").Next(1)
		if len(r.Running(c)) != want || len(r.Totals(c)) != want || r.Kill(c, func(Running) bool { return true }) != (want > 0) {
			t.Errorf("%+v does not control exactly %d statements", c, want)
		}
	}
}

func TestEvictionKeepsExpensiveStatements(t *testing.T) {
	t.Parallel()
	r := newRig()
	r.run("SELECT slow", time.Minute, nil)
	var group sync.WaitGroup
	for g := range 4 {
		group.Go(func() {
			for i := range maxTotals {
				r.run(fmt.Sprintf("SELECT c%d_%d", g, i), 0, nil)
				r.Running(ann)
			}
		})
	}
	group.Wait()
	all := r.Totals(ann)
	if kept := slices.ContainsFunc(all, func(x Total) bool { return x.Query == "SELECT slow" }); !kept || len(all) != maxTotals || len(r.Running(ann)) != 0 {
		t.Errorf("%d totals, %d running, the slow one is kept: %t", len(all), len(r.Running(ann)), kept)
	}
}

func BenchmarkRequest(b *testing.B) {
	t := &Tracker{Clock: clock.System{}}
	pieces, _ := parse.Split("SELECT id, name, email FROM customers WHERE id = $1")
	now := t.Clock.Now()
	b.Run("standalone", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			_, cancel := context.WithCancel(b.Context())
			r := new(Request)
			r.Start(t, Client{Owner: OwnerOf(ann)}, pieces, now, cancel, nil)
			r.Finish(nil)
			cancel()
		}
	})
	pieces[0].KeepShapeID()
	b.Run("prepared", func(b *testing.B) {
		b.ReportAllocs()
		var r Request
		for b.Loop() {
			r.Start(t, Client{Owner: OwnerOf(ann)}, pieces, now, nil, nil)
			r.Finish(nil)
		}
	})
}
