package subscribe

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/subscribe/event"
)

// setRole creates or changes a role.
func (r *rig) setRole(role rights.Role) {
	r.t.Helper()
	row, err := role.Row()
	if err != nil {
		r.t.Fatal(err)
	}
	r.set(catalog.SystemRoles, row)
}

// unset removes a row of a system table.
func (r *rig) unset(table log.TableID, key ...datum.Value) {
	r.t.Helper()
	m, err := r.state.Catalog().TableByID(table).KeyMutation(mutation.Remove, key)
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(m)
}

// endOf returns the error that a subscription ends with.
func endOf(t *testing.T, s *Subscription) *problem.Error {
	t.Helper()
	ctx, cancel := context.WithTimeout(testContext(t), time.Minute)
	defer cancel()
	for {
		d, err := s.Next(ctx)
		if err != nil {
			t.Fatalf("it has not ended: %v", err)
		}
		if last := d.Events[len(d.Events)-1]; last.Type == event.Failed {
			return last.Problem
		}
	}
}

// keepWriting writes rows until the test ends.
func (r *rig) keepWriting(table *catalog.Table) {
	var writing sync.WaitGroup
	var done atomic.Bool
	writing.Go(func() {
		for i := 0; !done.Load(); i++ {
			b := &mutation.Batch{Mutations: []mutation.Mutation{r.put(table, i%100, i)}}
			if _, err := r.writer.Write(context.Background(), b); err != nil {
				r.t.Errorf("write: %v", err)
				return
			}
		}
	})
	r.t.Cleanup(func() {
		done.Store(true)
		writing.Wait()
	})
}

// TestEndsWithTheRightsOfItsCaller takes from ann, in every way there is, what her live queries
// need. Those of bob go on.
func TestEndsWithTheRightsOfItsCaller(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	later := start.Add(time.Hour).UnixMicro()
	for name, c := range map[string]struct {
		login identity.Login
		take  func(r *rig, now *clock.Manual)
		code  problem.Code
	}{
		"revoked": {take: func(r *rig, _ *clock.Manual) { r.grant("ann", "default", identity.Select) }, code: problem.Forbidden},
		"dropped": {
			take: func(r *rig, _ *clock.Manual) {
				mutations, err := ddl.Edit(r.state.Catalog()).Roles().DropRole("ann").Result()
				if err != nil {
					r.t.Error(err)
				}
				r.write(mutations...)
			}, code: problem.Unauthorized,
		},
		"locked": {take: func(r *rig, _ *clock.Manual) { r.setRole(rights.Role{Name: "ann"}) }, code: problem.Unauthorized},
		"token revoked": {
			login: identity.Login{Token: "t"}, code: problem.Unauthorized,
			take: func(r *rig, _ *clock.Manual) { r.unset(catalog.SystemTokens, datum.TextOf("t")) },
		},
		"token expired": {
			login: identity.Login{Expires: later}, code: problem.Unauthorized,
			take: func(_ *rig, now *clock.Manual) { now.Move(time.Hour) },
		},
		"user expired": {
			take: func(r *rig, now *clock.Manual) {
				r.setRole(rights.Role{Name: "ann", CanLogin: true, ValidUntil: later})
				now.Move(time.Hour)
			}, code: problem.Unauthorized,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			now := clock.NewManual(start)
			r := newRig(t, Options{Clock: now, Progress: time.Millisecond})
			r.grant(rights.Everybody, "default", identity.Insert)
			table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "n BIGINT")
			for _, user := range []string{"ann", "bob"} {
				r.setRole(rights.Role{Name: user, CanLogin: true})
				r.grant(user, "default", identity.Subscribe)
			}
			token, err := (&rights.Token{ID: "t", Owner: "ann"}).Row()
			if err != nil {
				t.Fatal(err)
			}
			r.set(catalog.SystemTokens, token)
			r.keepWriting(table)
			ann := identity.NewContext(testContext(t), identity.Caller{Name: "ann", Login: c.login})
			queries := []string{"SELECT * FROM t", "SELECT * FROM t WHERE id < 0", "SELECT n % 3 AS k, count(*) AS n FROM t GROUP BY n % 3"}
			var hers, his []*Subscription
			for _, sql := range queries {
				hers = append(hers, r.subscribe(ann, Request{SQL: sql, Snapshot: true}))
				his = append(his, r.subscribe(as(testContext(t), "bob"), Request{SQL: sql, Snapshot: true}))
			}
			until(t, hers[0], isReady)
			c.take(r, now)
			for i, s := range hers {
				if p := endOf(t, s); p.Code != c.code {
					t.Errorf("%s ends with %v", queries[i], p)
				}
			}
			for _, s := range his {
				until(t, s, func(e received) bool { return e.Type == event.Progress || e.Type == event.Updated })
			}
			if _, err := r.registry.Subscribe(as(testContext(t), "eve"), Request{SQL: queries[0]}); !problem.Is(err, problem.Forbidden) {
				t.Errorf("eve has no right and gets %v", err)
			}
		})
	}
}

// A node that catches up applies a revocation and later rows before the watcher runs.
func TestRowsDoNotOvertakeARevocation(t *testing.T) {
	t.Parallel()
	for _, sql := range []string{"SELECT * FROM t", "SELECT sum(n) AS n FROM t"} {
		r := newRig(t, Options{})
		r.grant(rights.Everybody, "default", identity.Insert)
		table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "n BIGINT")
		var all []*Subscription
		for _, user := range []string{"ann", "bob"} {
			r.setRole(rights.Role{Name: user, CanLogin: true})
			r.grant(user, "default", identity.Subscribe)
			s := r.subscribe(as(testContext(t), user), Request{SQL: sql, Snapshot: true})
			until(t, s, isReady)
			all = append(all, s)
		}
		r.registry.Callers().Close()
		r.grant("ann", "default", identity.Select)
		lockout, err := ddl.Edit(r.state.Catalog()).Roles().ChangeRole(&rights.Role{Name: "bob"}, 1).Result()
		if err != nil {
			t.Fatal(err)
		}
		r.write(lockout...)
		r.setRole(rights.Role{Name: "bob", CanLogin: true})
		r.write(r.put(table, 1, 1))
		for _, s := range all {
			until(t, s, func(e received) bool {
				if e.Type != event.Failed && e.Type != event.Progress {
					t.Fatalf("%s: %s receives %+v", sql, s.entry.Owner, e)
				}
				return e.Type == event.Failed
			})
		}
	}
}
