package subscribe

import (
	"context"
	"slices"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
)

func (r *rig) setRowSecurity(t *catalog.Table, to catalog.RowSecurity) {
	r.t.Helper()
	c := r.state.Catalog()
	altered := *c.TableByID(t.ID)
	altered.RowSecurity = to
	mutations, err := ddl.Edit(c).ReplaceTable(&altered, 1).Result()
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(mutations...)
}

// storeUntagged runs a named query, and stores its position without a tag as earlier releases did.
func (r *rig) storeUntagged(ctx context.Context, q Request) log.Position {
	r.t.Helper()
	s := r.subscribe(ctx, q)
	events := until(r.t, s, isReady)
	s.Close()
	at := events[len(events)-1].Cursor.WithTag(0)
	r.restart() // writes the row for the last time
	row, err := r.registry.store.Read(s.entry.Key)
	if err == nil {
		err = r.registry.store.SetPosition(ctx, row, at)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	return at
}

func (r *rig) getsReset(ctx context.Context, q Request) bool {
	r.t.Helper()
	return slices.ContainsFunc(until(r.t, r.subscribe(ctx, q), isReady), func(e received) bool { return e.Type == event.Reset })
}

func TestResumeWithoutTagAfterRulesChange(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	type step func(*rig, *catalog.Table)
	enable := func(r *rig, t *catalog.Table) { r.setRowSecurity(t, catalog.RowSecurityEnabled) }
	disable := func(r *rig, t *catalog.Table) { r.setRowSecurity(t, catalog.RowSecurityDisabled) }
	policy := func(r *rig, t *catalog.Table) { r.setPolicy(t, "p", "id > 1") }
	own := func(r *rig, _ *catalog.Table) { r.grant("bob", catalog.DefaultNamespace, identity.Own) }
	bypass := func(r *rig, _ *catalog.Table) {
		r.setRole(rights.Role{Name: "bob", CanLogin: true, AllRows: true})
	}
	for name, c := range map[string]struct {
		before, after  []step
		allRows, reset bool
	}{
		"first policy":           {after: []step{policy, enable}, reset: true},
		"enable":                 {after: []step{enable}, reset: true},
		"disable":                {before: []step{policy, enable}, after: []step{disable}, reset: true},
		"disable without policy": {before: []step{enable}, after: []step{disable}, reset: true},
		"bypass":                 {before: []step{policy, enable}, after: []step{bypass}, allRows: true, reset: true},
		"bypass from the start":  {before: []step{policy, enable, bypass}, after: []step{disable, enable}, allRows: true},
		"enable for the owner":   {before: []step{own}, after: []step{policy, enable}},
		"disable without effect": {after: []step{disable}},
		"no row security at all": {after: []step{own, bypass}, allRows: true},
	} {
		for _, groups := range []int{1, 2} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				r := &rig{t: t, dir: t.TempDir(), options: Options{Progress: time.Hour}, storing: true, others: groups - 1}
				r.start()
				t.Cleanup(r.stop)
				r.addUsers()
				table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
				if groups > 1 && r.log.GroupOf(log.Partition{Table: table.ID}) == r.log.GroupOf(log.Partition{Table: catalog.SystemTables}) {
					table = r.create("u", catalog.Shared, 1, 1, "id BIGINT")
				}
				for _, do := range c.before {
					do(r, table)
				}
				r.write(r.put(table, 1))
				sql := "SELECT id FROM " + table.Name
				at := r.storeUntagged(as(testContext(t), "bob"), Request{SQL: sql, Name: "n", Snapshot: true, Ack: stored.AckClient})
				r.write(r.put(table, 2))
				for _, do := range c.after {
					do(r, table)
				}
				bob := identity.NewContext(testContext(t), identity.Caller{Name: "bob", AllRows: c.allRows})
				if got := r.getsReset(bob, Request{SQL: sql, From: &at}); got != c.reset {
					t.Errorf("%d groups, from a position: reset is %t", groups, got)
				}
				// a name may get the rows that it has gained as changes
				if got := r.getsReset(bob, Request{Name: "n"}); got != c.reset && name != "bypass" {
					t.Errorf("%d groups, by name: reset is %t", groups, got)
				}
				if r.getsReset(testContext(t), Request{SQL: sql, From: &at}) {
					t.Errorf("%d groups: root gets a reset", groups)
				}
			})
		}
	}
}

func TestNameWithoutTagAndClaims(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		using, where string
		to           []string
		reset        bool
	}{
		"claim in the policy": {using: "id >= jwt('t')::int", where: "true", reset: true},
		"claim in the query":  {using: "true", where: "id >= jwt('t')::int", reset: true},
		"policy of a role":    {using: "true", where: "true", to: []string{"ann"}, reset: true},
		"the user's name":     {using: "current_user_id() = 'zoe'", where: "current_user_id() = 'zoe'"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newStoringRig(t, Options{Progress: time.Hour})
			table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
			r.setPolicy(table, "p", c.using, c.to...)
			r.write(r.put(table, 1))
			with := func(claims string) context.Context {
				return identity.NewContext(testContext(t), identity.Caller{Name: "zoe", Login: identity.Login{Foreign: true, Claims: claims}})
			}
			r.storeUntagged(with(`{"t":1}`), Request{SQL: "SELECT id FROM t WHERE " + c.where, Name: "n", Snapshot: true, Ack: stored.AckClient})
			// an acknowledgement does not show which claims the rows were read with
			if err := r.registry.Ack(with(`{"t":2}`), "n", r.write(r.put(table, 2)).Position); err != nil {
				t.Fatal(err)
			}
			if got := r.getsReset(with(`{"t":2}`), Request{Name: "n"}); got != c.reset {
				t.Errorf("reset is %t", got)
			}
		})
	}
}

func TestAckOfAPositionFromAnotherLog(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	_, events := r.named(byClient)
	ready, m := tag.CutMark(events[len(events)-1].Cursor)
	future := log.PositionOf(log.Part{Group: 1, Index: 1 << 40}).WithTag(ready.Tag())
	if err := r.registry.Ack(testContext(t), "orders", m.Next().On(future)); err != nil {
		t.Errorf("with the mark of another start: %v", err)
	}
	if err := r.registry.Ack(testContext(t), "orders", m.On(future)); !problem.Is(err, problem.PositionInvalid) {
		t.Errorf("with the present mark: %v", err)
	}
}

func TestResumeWithoutTagAfterDropColumn(t *testing.T) {
	t.Parallel()
	for sql, reset := range map[string]bool{
		"SELECT * FROM t":                     true,
		"SELECT *, id + 1 AS next FROM t":     true,
		"SELECT * FROM t ORDER BY id LIMIT 5": true,
		"SELECT id, w FROM t":                 false,
		"SELECT count(*) AS n FROM t":         false,
	} {
		t.Run(sql, func(t *testing.T) {
			t.Parallel()
			r := newStoringRig(t, Options{Progress: time.Hour})
			table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "v BIGINT", "w BIGINT")
			r.write(r.put(table, 1, 1, 1))
			at := r.storeUntagged(testContext(t), Request{SQL: sql, Name: "n", Snapshot: true, Ack: stored.AckClient})
			r.alter(table, func(s *row.Schema) { s.Columns = slices.Delete(s.Columns, 1, 2) })
			if got := r.getsReset(testContext(t), Request{SQL: sql, From: &at}); got != reset {
				t.Errorf("from a position: reset is %t", got)
			}
			if got := r.getsReset(testContext(t), Request{Name: "n"}); got != reset {
				t.Errorf("by name: reset is %t", got)
			}
			if r.getsReset(testContext(t), Request{SQL: sql, From: new(r.log.Position())}) {
				t.Error("a position after the change gets a reset")
			}
		})
	}
}
