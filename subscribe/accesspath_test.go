package subscribe

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/event"
)

// index creates an index on columns, or on one expression, of an empty table.
func (r *rig) index(t *catalog.Table, columns ...string) {
	r.t.Helper()
	name, c := t.Name+"_"+strings.NewReplacer("(", "", ")", "").Replace(strings.Join(columns, "_")), r.state.Catalog()
	mutations, err := ddl.Edit(c).CreateIndex(c.TableByID(t.ID), name, columns, 1).Result()
	if strings.Contains(columns[0], "(") {
		n, _ := parse.Expr(columns[0])
		mutations, err = ddl.Edit(c).DeclareIndex(c.TableByID(t.ID), name, &catalog.Key{Parts: []catalog.KeyPart{{Expr: expr.Encode(n)}}}, true, 1).Result()
	}
	if err != nil {
		r.t.Fatal(err)
	}
	r.write(mutations...)
	c = r.state.Catalog()
	t = c.TableByID(t.ID)
	if mutations, err = ddl.Edit(c).IndexBuilt(t, t.Index(name), 1).Result(); err != nil {
		r.t.Fatal(err)
	}
	r.write(mutations...)
}

// putRows writes n rows in one batch.
func (r *rig) putRows(t *catalog.Table, n int, row func(i int) []any) {
	mutations := make([]mutation.Mutation, n)
	for i := range mutations {
		mutations[i] = r.put(t, row(i)...)
	}
	r.write(mutations...)
}

// rowsRead returns the number of rows that live queries and their policies have read.
func (r *rig) rowsRead() int {
	families, _ := r.metrics.Gather()
	for _, f := range families {
		if f.GetName() == "kalam_subscribe_rows_read_total" {
			return int(f.GetMetric()[0].GetCounter().GetValue()) + int(r.registry.visibility.Policies.RowsRead())
		}
	}
	r.t.Fatal("the metric is missing")
	return 0
}

// readsAtMost fails if f reads no rows, or more than most.
func (r *rig) readsAtMost(most int, what string, f func()) {
	r.t.Helper()
	before := r.rowsRead()
	f()
	if n := r.rowsRead() - before; n == 0 || n > most {
		r.t.Errorf("%s: read %d rows, want 1 to %d", what, n, most)
	}
}

// rowEventsUntil returns the sorted events with rows, and the last event, which has a given type.
func rowEventsUntil(t *testing.T, s *Subscription, last event.Type) (rows []string, end received) {
	t.Helper()
	for _, end = range until(t, s, func(e received) bool { return e.Type == last }) {
		if end.Type != event.Subscribed && end.Type != event.Ready && end.Type != event.Progress {
			data, _, _ := strings.Cut(end.Data, `"timestamp"`)
			rows = append(rows, string(end.Type)+data)
		}
	}
	slices.Sort(rows)
	return rows, end
}

// TestQueriesOpenByKeyAndIndex compares each query with one whose columns, marked with #, are
// expressions, which need a scan. The small buffer interrupts the reading of initial rows.
func TestQueriesOpenByKeyAndIndex(t *testing.T) {
	t.Parallel()
	r := newStoringRig(t, Options{Progress: time.Hour, BufferBytes: 1024})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "org BIGINT", "score BIGINT", "flag BIGINT")
	r.index(table, "org", "id")
	r.index(table, "score")
	r.index(table, "flag")
	r.index(table, "abs(score)")
	partial := *r.state.Catalog().TableByID(table.ID)
	where, _ := parse.Expr("flag = 0")
	part, _ := parse.Expr("abs(id)")
	partial.LastIndex++
	partial.Keys = []*catalog.Key{{ID: partial.LastIndex, Name: "partial", Parts: []catalog.KeyPart{{Expr: expr.Encode(part)}}, Where: expr.Encode(where)}}
	mutations, err := ddl.Edit(r.state.Catalog()).ReplaceTable(&partial, 1).Result()
	if err != nil {
		t.Fatal(err)
	}
	r.write(mutations...)
	r.putRows(table, 4000, func(i int) []any {
		if i%100 == 0 {
			return []any{i, i % 10, nil, 0}
		}
		return []any{i, i % 10, i % 199, 0}
	})
	for _, c := range []struct {
		Request
		most int
	}{
		{Request{SQL: "SELECT id FROM t WHERE id# = 21"}, 1},
		{Request{SQL: "SELECT id FROM t WHERE id# IN (1, 2, 3, 4, 5, 6, -1)", Name: "named"}, 6},
		{Request{SQL: "SELECT id FROM t WHERE id# >= 3950"}, 50},
		{Request{SQL: "SELECT id FROM t WHERE org# IN (2, 3) AND id# < 500"}, 100},
		{Request{SQL: "SELECT id FROM t WHERE org# = 2", LastRows: 3}, 400},
		{Request{SQL: "SELECT count(*) AS n, max(score) AS m FROM t WHERE org# = 2"}, 400},
		{Request{SQL: "SELECT id FROM t ORDER BY id# DESC LIMIT 20"}, 160},
		{Request{SQL: "SELECT id FROM t WHERE org# = 2 ORDER BY id# DESC LIMIT 10 OFFSET 10"}, 160},
		{Request{SQL: "SELECT id FROM t WHERE org# = 2 AND id# < 3000 ORDER BY id# DESC LIMIT 20"}, 160},
		{Request{SQL: "SELECT id FROM t ORDER BY score# DESC LIMIT 30"}, 250},
		{Request{SQL: "SELECT id FROM t ORDER BY score# NULLS FIRST LIMIT 50"}, 300},
		{Request{SQL: "SELECT id FROM t ORDER BY flag# LIMIT 20"}, 160},
		{Request{SQL: "SELECT id FROM t ORDER BY flag# DESC LIMIT 20"}, 4000}, // ties are in ascending order
		{Request{SQL: "SELECT -id AS id FROM t WHERE org# = 2 ORDER BY id LIMIT 5"}, 400},
		{Request{SQL: "SELECT id FROM t WHERE id# = 7 OR score# = 7 OR org# = 7 AND id# < 3000"}, 330},
		{Request{SQL: "SELECT count(*) AS n FROM t WHERE id# < 250 OR score# IS NULL OR score# > 197 OR id# IN (0, 999)"}, 320},
		{Request{SQL: "SELECT id FROM t WHERE score# IS NULL"}, 40},
		{Request{SQL: "SELECT id FROM t WHERE abs(score#) IN (5, 6)"}, 42},
		{Request{SQL: "SELECT id FROM t WHERE abs(id#) = '5' AND flag# = 0"}, 1},
		{Request{SQL: "SELECT min(score#) AS a, max(score#) AS b, max(flag#) AS c FROM t"}, 110},
		{Request{SQL: "SELECT max(id#) AS m FROM t WHERE org# = 2"}, 34},
		{Request{SQL: "SELECT max(score#) AS m FROM t WHERE score# IS NULL"}, 40},
		{Request{SQL: "SELECT id FROM t ORDER BY score# DESC, id LIMIT 30"}, 250},
		{Request{SQL: "SELECT id FROM t ORDER BY score#, -id LIMIT 30"}, 250},
		{Request{SQL: "SELECT id FROM t WHERE (score#, id#) < (150, 2000) ORDER BY score# DESC, id DESC LIMIT 30"}, 250},
		{Request{SQL: "SELECT id FROM t ORDER BY flag#, -id LIMIT 3"}, 4000},
		{Request{SQL: "SELECT id FROM t ORDER BY abs(score#) DESC LIMIT 30"}, 250},
		{Request{SQL: "SELECT max(abs(score#)) AS m FROM t"}, 40},
		{Request{SQL: "SELECT id FROM t WHERE abs(id#) < 10 AND flag# = 0 OR abs(score#) = 5 OR id# = 5"}, 35},
	} {
		scan := Request{SQL: strings.ReplaceAll(c.SQL, "#", " + 0"), LastRows: c.LastRows, Snapshot: true}
		want, _ := rowEventsUntil(t, r.subscribe(testContext(t), scan), event.Ready)
		c.SQL, c.Snapshot = strings.ReplaceAll(c.SQL, "#", ""), true
		r.readsAtMost(c.most, c.SQL, func() {
			if got, _ := rowEventsUntil(t, r.subscribe(testContext(t), c.Request), event.Ready); len(got) == 0 || !slices.Equal(got, want) {
				t.Errorf("%s:\ngot  %v\nwant %v", c.SQL, got, want)
			}
		})
	}
}

func TestTopRowsOfManyPartitions(t *testing.T) {
	t.Parallel()
	const firstReserve = 16 // rows that a new result reads beyond its limit
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 16, 1, "id BIGINT", "org BIGINT", "n BIGINT")
	r.index(table, "org", "n")
	r.putRows(table, 3000, func(i int) []any { return []any{i, i % 2, i * 7 % 3000} })
	for sql, most := range map[string]int{
		"SELECT id FROM t WHERE org# = 1 ORDER BY n# DESC LIMIT 20": 20 + firstReserve + 2,
		"SELECT id FROM t WHERE org# = 1 ORDER BY n# LIMIT 600":     600 + firstReserve + 2,
		"SELECT id FROM t ORDER BY id# LIMIT 5 OFFSET 5":            10 + firstReserve + 2,
		"SELECT max(n#) AS m FROM t WHERE org# = 1":                 firstReserve + 1,
	} {
		scan := Request{SQL: strings.ReplaceAll(sql, "#", " + 0"), Snapshot: true}
		want, _ := rowEventsUntil(t, r.subscribe(testContext(t), scan), event.Ready)
		r.readsAtMost(most, sql, func() {
			s := r.subscribe(testContext(t), Request{SQL: strings.ReplaceAll(sql, "#", ""), Snapshot: true})
			if got, _ := rowEventsUntil(t, s, event.Ready); len(got) == 0 || !slices.Equal(got, want) {
				t.Errorf("%s:\ngot  %v\nwant %v", sql, got, want)
			}
		})
	}
}

func TestTopRowsRefillAndResumeInKeyOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	r.putRows(table, 3000, func(i int) []any { return []any{i} })
	const sql = "SELECT id FROM t ORDER BY id LIMIT 1"
	s := r.subscribe(testContext(t), Request{SQL: sql, Snapshot: true})
	_, ready := rowEventsUntil(t, s, event.Ready)
	var removals []mutation.Mutation
	for i := range 200 {
		removals = append(removals, r.remove(table, i))
	}
	r.write(removals...)
	check := func(s *Subscription) {
		got := fmt.Sprint(until(t, s, func(e received) bool { return e.Type == event.Inserted }))
		if !strings.Contains(got, `{"id":0}`) || !strings.Contains(got, `{"id":200}`) {
			t.Errorf("got %s, want row 200 to replace row 0", got)
		}
	}
	r.readsAtMost(300, "refill", func() { check(s) })
	r.restart()
	r.readsAtMost(200, "resume", func() { check(r.subscribe(testContext(t), Request{SQL: sql, From: &ready.Cursor})) })
}

// TestExtremesWithUnreadDuplicates removes rows that the build has not counted.
func TestExtremesWithUnreadDuplicates(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "n BIGINT")
	r.index(table, "n")
	r.putRows(table, 3000, func(i int) []any { return []any{i, i / 100} })
	const sql = "SELECT min(n) AS a, max(n) AS b FROM t"
	s := r.subscribe(testContext(t), Request{SQL: sql, Snapshot: true})
	_, ready := rowEventsUntil(t, s, event.Ready)
	r.putRows(table, 199, func(i int) []any { return []any{(2901 + i) % 3000, 15} }) // one 29 remains
	check := func(s *Subscription) {
		got := fmt.Sprint(until(t, s, func(e received) bool { return e.Type == event.Updated }))
		if !strings.Contains(got, `"old":{"a":0,"b":29}`) || !strings.Contains(got, `"new":{"a":1,"b":29}`) {
			t.Errorf("got %s, want only the minimum to change", got)
		}
	}
	r.readsAtMost(300, "refill", func() { check(s) })
	r.restart()
	r.readsAtMost(400, "resume", func() { check(r.subscribe(testContext(t), Request{SQL: sql, From: &ready.Cursor})) })
}

func TestTopRowsWithTruncatedIndexEntries(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "name TEXT")
	r.index(table, "name")
	r.putRows(table, 100, func(i int) []any {
		return []any{i, fmt.Sprintf("%s%02d", strings.Repeat("x", catalog.MaxIndexedText), (i+1)%100)}
	})
	s := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t ORDER BY name LIMIT 1", Snapshot: true})
	if got, _ := rowEventsUntil(t, s, event.Ready); !strings.Contains(got[0], `{"id":99}`) {
		t.Errorf("got %v", got)
	}
	s = r.subscribe(testContext(t), Request{SQL: "SELECT min(name) FROM t", Snapshot: true})
	if got, _ := rowEventsUntil(t, s, event.Ready); !strings.Contains(got[0], `x00"`) {
		t.Errorf("got %v", got)
	}
}

func TestPolicyWithManyParents(t *testing.T) {
	t.Parallel()
	c := chatOn(newStoringRig(t, Options{Progress: time.Hour}))
	c.indexRooms()
	c.putRows(c.members, 10_100, func(i int) []any { return []any{"ann", fmt.Sprint("r", i)} })
	c.putRows(c.messages, 2000, func(i int) []any { return []any{100 + i, "secret", "hidden"} })
	c.say(1, "r1", "old")
	c.say(2, "attic", "mine")
	open := func(q Request) *Subscription { return c.subscribe(as(testContext(t), "ann"), q) }
	want := func(s *Subscription, last, events string) {
		t.Helper()
		if got := told(t, s, last); got != events {
			t.Fatalf("got %q, want %q", got, events)
		}
	}
	var some *Subscription
	c.readsAtMost(1010, "two rooms", func() {
		some = open(Request{SQL: "SELECT body FROM messages WHERE room IN ('r1', 'attic')", Snapshot: true})
		want(some, "ready", "row old, ready")
	})
	request := Request{SQL: "SELECT body FROM messages", Snapshot: true, Name: "all"}
	all := open(request)
	want(all, "ready", "row old, ready")
	c.readsAtMost(20, "changed memberships", func() {
		c.join("ann", "attic")
		want(some, "mine", "insert mine")
		want(all, "mine", "insert mine")
		c.leave("ann", "r1")
		want(some, "old", "delete old")
		want(all, "old", "delete old")
	})
	// This version exists only while ann is no member.
	c.leave("ann", "r2")
	c.say(3, "r2", "hidden")
	c.say(3, "r2", "late")
	written := c.log.Position()
	c.join("ann", "r2")
	want(all, "late", "insert late")
	for !all.entry.Sent().Covers(written) { // a late alarm can separate the row from its position
		next(t, all)
	}

	at := all.entry.Sent()
	c.restart()
	c.say(4, "r4", "more")
	want(open(Request{SQL: request.SQL, From: &at}), "more", "ready, insert more")
	c.leave("ann", "attic")
	request.From = &at
	want(open(request), "mine", "ready, insert more, delete mine")
}
