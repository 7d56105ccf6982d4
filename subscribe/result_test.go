package subscribe

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/event"
)

func TestResultEvents(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "room TEXT", "score BIGINT")
	r.write(r.put(table, 1, "a", 10), r.put(table, 2, "b", 30), r.put(table, 3, "a", 20))
	rooms := r.subscribe(testContext(t), Request{SQL: "SELECT room, count(*) AS n, sum(score) FROM t GROUP BY room", Snapshot: true})
	best := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t ORDER BY score DESC LIMIT $1", Params: r.values(table, []any{2}), Snapshot: true})
	expectResult(t, rooms, `row {"row":{"room":"a","n":2,"sum(score)":30}}`, `row {"row":{"room":"b","n":1,"sum(score)":30}}`)
	expectResult(t, best, `row {"row":{"id":2},"index":0}`, `row {"row":{"id":3},"index":1}`)

	r.write(r.put(table, 1, "c", 25), r.put(table, 4, "b", 0), r.remove(table, 4))
	expectResult(t, rooms, `update {"old":{"room":"a","n":2,"sum(score)":30},"new":{"room":"a","n":1,"sum(score)":20}}`, `insert {"row":{"room":"c","n":1,"sum(score)":25}}`)
	expectResult(t, best, `delete {"row":{"id":3},"index":1}`, `insert {"row":{"id":1},"index":1}`)
	r.write(r.put(table, 1, "c", 35), r.remove(table, 3))
	expectResult(t, rooms, `update {"old":{"room":"c","n":1,"sum(score)":25},"new":{"room":"c","n":1,"sum(score)":35}}`, `delete {"row":{"room":"a","n":1,"sum(score)":20}}`)
	expectResult(t, best, `update {"old":{"id":1},"new":{"id":1},"old_index":1,"index":0}`)
}

// expectResult receives events up to the next position and compares those before it.
func expectResult(t *testing.T, s *Subscription, want ...string) {
	t.Helper()
	var got []string
	for _, e := range until(t, s, func(e received) bool { return e.Type == event.Ready || e.Type == event.Progress }) {
		if e.Type != event.Subscribed && e.Type != event.Ready && e.Type != event.Progress {
			got = append(got, string(e.Type)+" "+e.Data)
		}
	}
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestResultOfEmptyTable(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v DOUBLE")
	all := r.subscribe(testContext(t), Request{SQL: "SELECT count(*) AS n, sum(v) AS total, max(id) AS last FROM t", Snapshot: true})
	expectResult(t, all, `row {"row":{"n":0,"total":null,"last":null}}`)
	r.write(r.put(table, 1, 0.1), r.put(table, 2, 0.2), r.put(table, 3, 1e300))
	expectResult(t, all, `update {"old":{"n":0,"total":null,"last":null},"new":{"n":3,"total":1e+300,"last":3}}`)
	r.write(r.remove(table, 2), r.remove(table, 3))
	expectResult(t, all, `update {"old":{"n":3,"total":1e+300,"last":3},"new":{"n":1,"total":0.1,"last":1}}`)
}

// TestResultIsShared subscribes several times to one query. All subscribers share one result, which
// any of them updates for the others.
func TestResultIsShared(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	const sql = "SELECT count(*) AS n FROM t"
	var all []*Subscription
	for range 5 {
		s := r.subscribe(testContext(t), Request{SQL: sql, Snapshot: true})
		expectResult(t, s, `row {"row":{"n":0}}`)
		all = append(all, s)
	}
	impatient, cancel := context.WithCancel(testContext(t))
	left := make(chan error)
	go func() {
		_, err := all[0].Next(impatient) // it waits for the others too
		left <- err
	}()
	late := r.subscribe(testContext(t), Request{SQL: sql, Snapshot: true})
	expectResult(t, late, `row {"row":{"n":0}}`)
	cancel()
	if err := <-left; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	for i := range 3 {
		r.write(r.put(table, i))
		for _, s := range all[1:] {
			expectResult(t, s, fmt.Sprintf(`update {"old":{"n":%d},"new":{"n":%d}}`, i, i+1))
		}
	}
	expectResult(t, all[0], `update {"old":{"n":0},"new":{"n":3}}`)
	if n, _ := r.registry.results.Len(); n != 1 {
		t.Errorf("%d results", n)
	}
	late.Close()
	for _, s := range all {
		s.Close()
	}
	if _, n := r.registry.results.Len(); n != 1 {
		t.Errorf("%d results are kept", n)
	}
	// Who comes back finds it, as it was at the position and as it is now.
	from := r.log.Position()
	r.write(r.put(table, 9))
	read := r.rowsRead()
	back := r.subscribe(testContext(t), Request{SQL: sql, From: &from})
	expectResult(t, back)
	if r.rowsRead() != read {
		t.Error("the result is made again")
	}
	expectResult(t, back, `update {"old":{"n":3},"new":{"n":4}}`)
	if _, n := r.registry.results.Len(); n != 0 {
		t.Errorf("%d results are idle", n)
	}
}

func TestResultOfOwnRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("notes", catalog.User, 4, 1, "id BIGINT", "n BIGINT")
	r.write(r.put(table, "ann", 1, 1), r.put(table, "bob", 1, 2), r.put(table, "bob", 2, 5))
	const sql = "SELECT sum(n) AS n FROM notes"
	ann := r.subscribe(as(testContext(t), "ann"), Request{SQL: sql, Snapshot: true})
	bob := r.subscribe(as(testContext(t), "bob"), Request{SQL: sql, Snapshot: true})
	root := r.subscribe(testContext(t), Request{SQL: sql, Snapshot: true})
	expectResult(t, ann, `row {"row":{"n":1}}`)
	expectResult(t, bob, `row {"row":{"n":7}}`)
	expectResult(t, root, `row {"row":{"n":8}}`)
	r.write(r.put(table, "bob", 2, 6), r.put(table, "ann", 3, 10))
	expectResult(t, ann, `update {"old":{"n":1},"new":{"n":11}}`)
	expectResult(t, bob, `update {"old":{"n":7},"new":{"n":8}}`)
	expectResult(t, root, `update {"old":{"n":8},"new":{"n":19}}`)
}

func TestResultAfterAlter(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v BIGINT", "w BIGINT")
	r.write(r.put(table, 1, 1, 1))
	ofV := r.subscribe(testContext(t), Request{SQL: "SELECT sum(v) AS v FROM t", Snapshot: true})
	ofW := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t ORDER BY w LIMIT 1", Snapshot: true})
	expectResult(t, ofV, `row {"row":{"v":1}}`)
	expectResult(t, ofW, `row {"row":{"id":1},"index":0}`)
	table = r.alter(table, func(s *row.Schema) { s.Columns = append(s.Columns, numbered(column(t, "x TEXT"), 10)) })
	r.write(r.put(table, 2, 5, 0, "new"))
	expectResult(t, ofV, `update {"old":{"v":1},"new":{"v":6}}`)
	expectResult(t, ofW, `delete {"row":{"id":1},"index":0}`, `insert {"row":{"id":2},"index":0}`)
	table = r.alter(table, func(s *row.Schema) { s.Columns = append(s.Columns[:2:2], s.Columns[3:]...) })
	r.write(r.put(table, 3, 1, "without w"))
	expectResult(t, ofV, `update {"old":{"v":6},"new":{"v":7}}`)
	if got := exactly(t, ofW, 1); got[0].Type != event.Failed || !strings.Contains(got[0].Data, `"unknown_column"`) {
		t.Errorf("got %v", got)
	}
	left := r.subscribe(testContext(t), Request{SQL: "SELECT max(v) AS v FROM t", Snapshot: true})
	until(t, left, isReady)
	left.Close()
	drop, err := ddl.Edit(r.state.Catalog()).DropTable(table, false).Result()
	if err != nil {
		t.Fatal(err)
	}
	r.write(drop...)
	if got := exactly(t, ofV, 1); got[0].Type != event.Failed || !strings.Contains(got[0].Data, `"unknown_table"`) {
		t.Errorf("got %v", got)
	}
	if _, n := r.registry.results.Len(); n != 0 {
		t.Errorf("%d results of a dropped table are kept", n)
	}
}

// TestResultReset resumes when the log has lost changes, and at a position after which too much has
// changed.
func TestResultReset(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour, ResultBytes: 20_000, BufferBytes: 2000})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v TEXT")
	old := r.write(r.put(table, 1, "x")).Position
	r.write(r.put(table, 2, "y"))
	r.retain(table)
	const sql = "SELECT count(*) AS n FROM t"
	lost := r.subscribe(testContext(t), Request{SQL: sql, From: &old})
	got := until(t, lost, isReady)
	if len(got) != 4 || got[1].Type != event.Reset || !strings.Contains(got[1].Data, "no longer kept") || got[2].Data != `{"row":{"n":2}}` {
		t.Errorf("got %v", got)
	}
	before := r.log.Position()
	for i := range 20 {
		var batch []mutation.Mutation
		for j := range 50 {
			batch = append(batch, r.put(table, 100+i*50+j, "z"))
		}
		r.write(batch...)
	}
	// not the result that is at hand
	far := r.subscribe(testContext(t), Request{SQL: sql + " WHERE id > 0", From: &before})
	if got := until(t, far, isReady); got[1].Type != event.Reset || !strings.Contains(got[1].Data, "too much has changed") || got[2].Data != `{"row":{"n":1002}}` {
		t.Errorf("got %v", got)
	}
	until(t, lost, func(e received) bool { return strings.Contains(e.Data, `"new":{"n":1002}`) })
}

func TestResultMemory(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour, ResultBytes: 30_000})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "v TEXT")
	groups := r.subscribe(testContext(t), Request{SQL: "SELECT v, count(*) AS n FROM t GROUP BY v", Snapshot: true})
	first := r.subscribe(testContext(t), Request{SQL: "SELECT v FROM t ORDER BY id DESC LIMIT 5", Snapshot: true})
	until(t, groups, isReady)
	until(t, first, isReady)
	for i := range 10 {
		var batch []mutation.Mutation
		for j := range 100 {
			batch = append(batch, r.put(table, i*100+j, strconv.Itoa(i*100+j)))
		}
		r.write(batch...)
	}
	got := until(t, groups, func(e received) bool { return e.Type == event.Failed })
	if last := got[len(got)-1]; !strings.Contains(last.Data, "limits.live_result") {
		t.Errorf("got %v", last)
	}
	fold := heldResult{ordered: true}
	for !strings.Contains(strings.Join(fold.rows, ""), `"999"`) {
		for _, e := range until(t, first, func(e received) bool { return e.Type == event.Progress }) {
			if err := fold.apply(e); err != nil && len(fold.rows) > 0 {
				t.Fatal(err)
			}
		}
	}
	again := r.subscribe(testContext(t), Request{SQL: "SELECT v, count(*) AS n FROM t GROUP BY v", Snapshot: true})
	if got := until(t, again, func(e received) bool { return e.Type == event.Failed }); len(got) != 2 {
		t.Errorf("of a table that is too large: %v", got)
	}
}

// TestResultOfAQueue removes the first row again and again, so that the result must be rebuilt
// several times.
func TestResultOfAQueue(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
	const rows = 400
	var batch []mutation.Mutation
	for i := range rows {
		batch = append(batch, r.put(table, i))
	}
	r.write(batch...)
	first := r.subscribe(testContext(t), Request{SQL: "SELECT id FROM t ORDER BY id LIMIT 2", Snapshot: true})
	least := r.subscribe(testContext(t), Request{SQL: "SELECT min(id) AS id FROM t", Snapshot: true})
	expectResult(t, first, `row {"row":{"id":0},"index":0}`, `row {"row":{"id":1},"index":1}`)
	expectResult(t, least, `row {"row":{"id":0}}`)
	for i := range rows - 2 {
		r.write(r.remove(table, i))
		expectResult(t, first, fmt.Sprintf(`delete {"row":{"id":%d},"index":0}`, i), fmt.Sprintf(`insert {"row":{"id":%d},"index":1}`, i+2))
		expectResult(t, least, fmt.Sprintf(`update {"old":{"id":%d},"new":{"id":%d}}`, i, i+1))
	}
}

func TestResultRefusals(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{})
	r.create("t", catalog.Shared, 1, 1, "id BIGINT", "name TEXT", "day DATE")
	r.create("s", catalog.Stream, 1, 0, "id BIGINT")
	executedAgain := parse.ErrNotIncremental.Message // this rig has no query engine
	for sql, want := range map[string]string{
		"SELECT * FROM t ORDER BY id":                                 executedAgain,
		"SELECT * FROM t LIMIT 5":                                     executedAgain,
		"SELECT DISTINCT name FROM t":                                 executedAgain,
		"SELECT count(*) FROM t a JOIN t b USING (id)":                executedAgain,
		"SELECT id, row_number() OVER (ORDER BY id) AS n FROM t":      executedAgain,
		"SELECT count(*) FROM t UNION SELECT 1":                       executedAgain,
		"SELECT name, id FROM t GROUP BY name":                        `column "id" is neither in GROUP BY`,
		"SELECT * FROM t GROUP BY name":                               "neither in GROUP BY",
		"SELECT count(*) AS n FROM t GROUP BY n":                      "GROUP BY cannot have an aggregate",
		"SELECT count(*) FROM t GROUP BY 2":                           "no column 2",
		"SELECT sum(name) FROM t":                                     "no sum of TEXT",
		"SELECT sum(count(*)) AS n FROM t":                            executedAgain,
		"SELECT id FROM t WHERE count(*) > 1 ORDER BY id LIMIT 1":     executedAgain,
		"SELECT sum(nam) FROM t":                                      `column "nam" does not exist`,
		"SELECT count(*) FILTER (WHERE id > 1) FROM t":                executedAgain,
		"SELECT id FROM t ORDER BY id LIMIT 20000":                    executedAgain,
		"SELECT id FROM t ORDER BY id LIMIT -1":                       executedAgain,
		"SELECT id FROM t ORDER BY nam LIMIT 1":                       `column "nam" does not exist`,
		"SELECT id FROM t ORDER BY _offset DESC LIMIT 1":              executedAgain,
		"SELECT string_agg(name, ',' ORDER BY id) AS names FROM t":    executedAgain,
		"SELECT name, arg_max(id, day) AS a FROM t GROUP BY name":     executedAgain,
		"SELECT name FROM t GROUP BY name HAVING median(id) > 1":      executedAgain,
		"SELECT name, nosuch(id) AS a FROM t GROUP BY name":           `function "nosuch" does not exist`,
		"SELECT * FROM t QUALIFY row_number() OVER (ORDER BY id) = 1": executedAgain,
		"SELECT name, count(*) FROM t GROUP BY ALL":                   executedAgain,
		"SELECT * FROM t ORDER BY ALL LIMIT 3":                        executedAgain,
		"SELECT * FROM t a ASOF JOIN t b ON a.id >= b.id":             executedAgain,
		`SELECT lower(name) AS l, id FROM t GROUP BY lower("NAME")`:   `column "id" is neither in GROUP BY`,
		"SELECT count(*) FROM s":                                      executedAgain,
		"SELECT id FROM t WHERE id IN (SELECT 1) ORDER BY id LIMIT 1": executedAgain,
		"SELECT id FROM t WHERE name > now()":                         executedAgain,
		"SELECT id FROM t WHERE name > current_timestamp":             executedAgain,
		"SELECT id FROM t WHERE id > random()":                        executedAgain,
		"SELECT id, uuid_v7() AS u FROM t":                            executedAgain,
		"SELECT id FROM t WHERE id ^ 2 > 4":                           executedAgain,
		"SELECT id FROM t WHERE levenshtein(name, 'x') > 4":           executedAgain,
		"SELECT string_agg(name) AS n FROM t":                         executedAgain,
		"SELECT id FROM t WHERE day > '1/2/24'":                       "the year comes first",
		"SELECT name FROM t GROUP BY name HAVING max(day) > '1/2/24'": "the year comes first",
		"SELECT id FROM t WHERE":                                      executedAgain,
	} {
		_, err := r.registry.Subscribe(testContext(t), Request{SQL: sql})
		if p := problem.As(err); p == nil || !strings.Contains(p.Message, want) {
			t.Errorf("%s: got %v, want %q", sql, err, want)
		}
	}
	if _, err := r.registry.Subscribe(testContext(t), Request{SQL: "SELECT count(*) FROM t", LastRows: 5, Snapshot: true}); !problem.Is(err, problem.BadRequest) {
		t.Errorf("last_rows: %v", err)
	}
	if n, _ := r.registry.results.Len(); n != 0 {
		t.Errorf("%d results are left", n)
	}
}
