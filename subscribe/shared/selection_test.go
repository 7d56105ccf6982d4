package shared

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/subscribe/scan"
)

// A result reads none of the changes of other rows, and all of its own.
func TestResultReadsItsSelection(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for i, where := range []string{"room = 'a'", "room IN ('a', 'c')", "room < 'b' AND id >= 0", "room LIKE 'a%'"} {
		table := r.create(fmt.Sprint("t", i), 2, "id BIGINT", "room TEXT", "body TEXT")
		reader := r.open(r.compile(table, "SELECT count(*) AS n FROM "+table.Name+" WHERE "+where), nil, false)
		expectResult(t, reader)
		s := reader.shared
		for s.result.selection == nil {
			r.must(s.work(t.Context(), nil))
		}
		for n, room := range []string{"a", "b"} { // a row enters and leaves
			r.write(r.put(table, 1, "b", n), r.put(table, 0, room, ""), r.put(table, 2, "b", n))
			if r.must(s.result.read(t.Context())); len(s.result.unapplied) != 1 {
				t.Fatalf("%s: read %d changes", where, len(s.result.unapplied))
			}
			expectResult(t, reader, fmt.Sprintf(`update {"old":{"n":%d},"new":{"n":%d}}`, n, 1-n))
		}

		// These rows exceed a selection.
		var large []mutation.Mutation
		for id := range 30 {
			large = append(large, r.put(table, 10+id, "a", strings.Repeat("x", 10_000)))
		}
		r.write(large...)
		expectResult(t, reader, `update {"old":{"n":0},"new":{"n":30}}`)

		// A new subscriber needs a later position, although no change matches.
		done := make(chan struct{})
		go func() {
			defer close(done)
			expectResult(t, reader, `update {"old":{"n":30},"new":{"n":31}}`)
		}()
		r.write(r.remove(table, 1))
		expectResult(t, r.open(reader.query, nil, true), `row {"row":{"n":30}}`)
		r.write(r.put(table, 0, "a", ""))
		<-done
	}
}

// A cached result that nobody has followed reads only its own changes of the backlog.
func TestCachedResultSkimsItsBacklog(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	table := r.create("t", 2, "id BIGINT", "room TEXT")
	q := r.compile(table, "SELECT count(*) AS n FROM t WHERE room = 'a'")
	first := r.open(q, nil, false)
	expectResult(t, first)
	s, from := first.shared, first.Position()
	first.Close()
	for batch := range 3 {
		rows := []mutation.Mutation{r.put(table, -1-batch, "a")}
		for id := range 1000 {
			rows = append(rows, r.put(table, 1000*batch+id, "b"))
		}
		r.write(rows...)
	}
	resumed := r.open(q, &from, false)
	if r.must(s.result.read(t.Context())); resumed.shared != s || len(s.result.unapplied) != 3 {
		t.Fatalf("read %d changes", len(s.result.unapplied))
	}
	expectResult(t, resumed)
	expectResult(t, resumed, `update {"old":{"n":0},"new":{"n":3}}`)
}

// Many results would otherwise hold a large entry at once, and keep it afterwards.
func TestResultReadsALargeEntryInItsTurn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	slots := scan.NewSlots(nil)
	r.results.options.Scanner.Slots = slots
	table := r.create("t", 1, "id BIGINT")
	reader := r.open(r.compile(table, "SELECT count(*) AS n FROM t WHERE id % 2 = 0"), nil, false)
	expectResult(t, reader)
	result := reader.shared.result
	for result.selection == nil {
		r.must(reader.shared.work(t.Context(), nil))
	}
	rows := make([]mutation.Mutation, largeStep)
	for id := range rows {
		rows[id] = r.put(table, id)
	}
	r.write(rows...)
	taken := int64(0)
	for slots.TryAcquire(1) {
		taken++
	}
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	for result.read(brief) == nil && len(result.unapplied) == 0 {
		result.at = result.readTo
	}
	if len(result.unapplied) > 0 {
		t.Errorf("it has read %d changes without a slot", len(result.unapplied))
	}
	slots.Release(taken)
	if expectResult(t, reader, `update {"old":{"n":0},"new":{"n":5000}}`); result.tail != nil {
		t.Error("it keeps the tail")
	}
}
