package subscribe

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

// orgRows creates a table t with 20 rows for each of 400 orgs. Rows 41 and 500 belong to ann.
func orgRows(t *testing.T) (*rig, *catalog.Table) {
	t.Helper()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "org BIGINT", "owner TEXT")
	r.index(table, "org", "id")
	r.index(table, "owner")
	r.index(table, "lower(owner)")
	r.putRows(table, 8000, func(i int) []any {
		if i == 41 || i == 500 {
			return []any{i, i / 20, "ann"}
		}
		return []any{i, i / 20, "bob"}
	})
	return r, table
}

// opensLike compares the rows that ann gets from sql with those that root gets from reference.
func (r *rig) opensLike(t *testing.T, sql, reference string, least, most int) *Subscription {
	t.Helper()
	want, _ := rowEventsUntil(t, r.subscribe(testContext(t), Request{SQL: reference, Snapshot: true}), event.Ready)
	before := r.rowsRead()
	s := r.subscribe(as(testContext(t), "ann"), Request{SQL: sql, Snapshot: true})
	got, _ := rowEventsUntil(t, s, event.Ready)
	if n := r.rowsRead() - before; len(got) == 0 || !slices.Equal(got, want) || n < least || n > most {
		t.Errorf("%s: read %d rows, want %d to %d\ngot  %v\nwant %v", sql, n, least, most, got, want)
	}
	return s
}

func TestWideIndexRanges(t *testing.T) {
	t.Parallel()
	r, _ := orgRows(t)
	for sql, read := range map[string][2]int{
		"SELECT id FROM t WHERE org > 10 ORDER BY id DESC LIMIT 3":    {3, 100},
		"SELECT id FROM t WHERE org < 20 ORDER BY id DESC LIMIT 3":    {400, 1000},
		"SELECT max(id) AS b FROM t WHERE org > 10":                   {1, 40},
		"SELECT min(id) AS a, max(id) AS b FROM t WHERE org < 20":     {400, 1000},
		"SELECT id FROM t WHERE org IN (0, 399) ORDER BY id LIMIT 30": {40, 130},    // starts over after matches
		"SELECT count(*) AS n FROM t WHERE org > 10":                  {8000, 8000}, // sequential
		"SELECT count(*) AS n FROM t WHERE org < 50":                  {1000, 1000},
	} {
		r.opensLike(t, sql, strings.ReplaceAll(sql, "org", "org + 0"), read[0], read[1])
	}
}

func TestFirstRowsOfSeveralRanges(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "org BIGINT", "at BIGINT")
	r.index(table, "org", "at")
	r.putRows(table, 4000, func(i int) []any { return []any{i, i % 8, i * 37 % 1009} })
	members := r.create("members", catalog.Shared, 1, 2, "member TEXT", "org BIGINT")
	r.write(r.put(members, "ann", 2), r.put(members, "ann", 4), r.put(members, "ann", 7), r.put(table, 4000, 4, nil))
	r.setPolicy(table, "p", "org IN (SELECT org FROM members WHERE member = current_user_id())")
	for _, sql := range []string{
		"SELECT id FROM t WHERE true ORDER BY at DESC, id DESC LIMIT 9",
		"SELECT id FROM t WHERE true ORDER BY at NULLS FIRST, id DESC LIMIT 9",
		"SELECT min(at) AS a, max(at) AS b FROM t WHERE true",
	} {
		r.opensLike(t, sql, strings.Replace(sql, "true", "org + 0 IN (2, 4, 7)", 1), 2, 150)
	}
}

func TestOwnerOrMemberPolicy(t *testing.T) {
	t.Parallel()
	const member = "org IN (SELECT org FROM members WHERE member = current_user_id())"
	for _, policies := range [][]string{{"owner = current_user_id()", member}, {"lower(owner) = current_user_id() OR " + member}} {
		r, table := orgRows(t)
		members := r.create("members", catalog.Shared, 1, 2, "member TEXT", "org BIGINT")
		r.write(r.put(members, "ann", 2), r.put(members, "ann", 4))
		for i, using := range policies {
			r.setPolicy(table, fmt.Sprint("p", i), using)
		}
		var s *Subscription
		for _, sql := range []string{
			"SELECT id FROM t WHERE true ORDER BY id DESC LIMIT 5",
			"SELECT count(*) AS n FROM t WHERE true AND id > 3",
			"SELECT id FROM t WHERE true",
		} {
			s = r.opensLike(t, sql, strings.Replace(sql, "true", "(org IN (2, 4) OR id = 500)", 1), 41, 110)
		}
		r.readsAtMost(70, "leaving", func() {
			r.write(r.remove(members, "ann", 2))
			if got, _ := rowEventsUntil(t, s, event.Progress); len(got) != 19 {
				t.Errorf("got %v, want 19 deletes", got)
			}
		})
	}
}

func TestQueriesShareThousandsOfParents(t *testing.T) {
	t.Parallel()
	r, table := orgRows(t)
	r.putRows(table, 8000, func(i int) []any { return []any{8000 + i, 0, "bob"} })
	parents := r.create("parents", catalog.Shared, 1, 1, "id BIGINT", "owner TEXT")
	r.putRows(parents, 1200, func(i int) []any { return []any{399 + i, "ann"} })
	r.setPolicy(table, "p", "EXISTS (SELECT 1 FROM parents p WHERE p.id = t.org AND p.owner = current_user_id())")
	r.opensLike(t, "SELECT id FROM t", "SELECT id FROM t WHERE org = 399", 1200, 2300)
	for id := 7990; id < 7995; id++ {
		sql := fmt.Sprint("SELECT id FROM t WHERE id = ", id)
		if n := len(r.opensLike(t, sql, sql, 1, 1).table.guard.State().Text); n > 100 {
			t.Errorf("the query has compiled a policy of %d bytes", n)
		}
	}
	const sql = "SELECT id FROM t WHERE id IN (20, 7999)"
	s := r.opensLike(t, sql, "SELECT id FROM t WHERE id = 7999", 2, 2)
	r.readsAtMost(4, "changed parents", func() {
		r.write(r.put(parents, 1, "ann"), r.remove(parents, 399))
		if got, _ := rowEventsUntil(t, s, event.Progress); len(got) != 2 {
			t.Errorf("got %v, want a delete and an insert", got)
		}
	})
}
