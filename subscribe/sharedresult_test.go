package subscribe

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/catalog"
)

// TestResultLeftDuringBuild closes the last subscriber while the result is built, for the first
// time or again. The next subscriber must not get the rows that were read until then.
func TestResultLeftDuringBuild(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 2, 1, "id BIGINT", "room TEXT")
	for _, c := range []struct{ sql, initial, change string }{
		{
			"SELECT room, count(*) AS n FROM t GROUP BY room",
			`row {"row":{"room":"a","n":2}}`,
			`update {"old":{"room":"a","n":2},"new":{"room":"a","n":1}}`,
		},
		{
			"SELECT id FROM t ORDER BY id LIMIT 1 OFFSET 1",
			`row {"row":{"id":2},"index":0}`,
			`delete {"row":{"id":2},"index":0}`,
		},
	} {
		for _, again := range []bool{false, true} {
			r.write(r.put(table, 1, "a"), r.put(table, 2, "a"))
			request := Request{SQL: c.sql, Snapshot: true}
			first := r.subscribe(testContext(t), request)
			if again {
				expectResult(t, first, c.initial)
			}
			if err := first.result.shared.result.startBuild(); err != nil {
				t.Fatal(err)
			}
			first.Close()

			second := r.subscribe(testContext(t), request)
			expectResult(t, second, c.initial)
			r.write(r.remove(table, 1))
			expectResult(t, second, c.change)
			second.Close()
		}
	}
}

// TestResultThatChangedBack resumes between two changes that cancel out, and that the shared result
// has passed in one step. Another node may have sent the result of that position.
func TestResultThatChangedBack(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		"SELECT count(*) AS n FROM t":          `update {"old":{"n":1},"new":{"n":0}}`,
		"SELECT id FROM t ORDER BY id LIMIT 5": `delete {"row":{"id":1},"index":0}`,
	} {
		r := newRig(t, Options{Progress: time.Hour})
		table := r.create("t", catalog.Shared, 2, 1, "id BIGINT")
		first := r.subscribe(testContext(t), Request{SQL: sql})
		expectResult(t, first)
		for _, rebuilt := range []bool{false, true} {
			between := r.write(r.put(table, 1)).Position
			r.write(r.remove(table, 1))
			if rebuilt {
				if err := first.result.shared.result.startBuild(); err != nil {
					t.Fatal(err)
				}
			}
			expectResult(t, r.subscribe(testContext(t), Request{SQL: sql}))

			resumed := r.subscribe(testContext(t), Request{SQL: sql, From: &between})
			if resumed.result.restoring == nil {
				t.Fatalf("%s: the present result is taken for that at %s", sql, between)
			}
			expectResult(t, resumed)
			expectResult(t, resumed, want)
		}
	}
}

// TestResultFromPositionOfSeveralGroups starts at a position that also names a Raft group in which
// the table is not.
func TestResultFromPositionOfSeveralGroups(t *testing.T) {
	t.Parallel()
	r := &rig{t: t, dir: t.TempDir(), options: Options{Progress: time.Hour}, others: 1}
	r.start()
	t.Cleanup(r.stop)
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	r.write(r.put(r.create("other", catalog.Shared, 1, 1, "id BIGINT"), 1))
	from := r.log.Position()
	if len(from.Parts()) != 2 {
		t.Fatalf("the position is %s", from)
	}
	s := r.subscribe(testContext(t), Request{SQL: "SELECT count(*) AS n FROM t", From: &from})
	expectResult(t, s)
	r.write(r.put(table, 1))
	expectResult(t, s, `update {"old":{"n":0},"new":{"n":1}}`)
}

// TestResultFailureIsFinal lets a subscriber take its turn to update a result that has failed since
// it looked, and then leave without having seen the failure.
func TestResultFailureIsFinal(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT", "v TEXT")
	request := Request{SQL: "SELECT sum(CAST(v AS BIGINT)) AS n FROM t", Snapshot: true}
	s := r.subscribe(testContext(t), request)
	expectResult(t, s, `row {"row":{"n":null}}`)
	shared, sent := s.result.shared, s.result.sent
	_, moved, _ := shared.check(sent.number, sent.until)
	for _, v := range []string{"no number", "1"} {
		r.write(r.put(table, len(v), v))
		if err := shared.work(testContext(t), moved); err != nil {
			t.Fatal(err)
		}
		if _, _, err := shared.check(sent.number, sent.until); problem.As(err) == nil {
			t.Fatalf("after %q: got %v", v, err)
		}
	}
	s.Close()
	r.write(r.remove(table, len("no number")))
	expectResult(t, r.subscribe(testContext(t), request), `row {"row":{"n":1}}`)
}

// TestResumeSkipsOutdatedResult resumes when the shared result is at a version that another
// subscriber has left behind.
func TestResumeSkipsOutdatedResult(t *testing.T) {
	t.Parallel()
	r := newRig(t, Options{Progress: time.Hour})
	table := r.create("t", catalog.Shared, 1, 1, "id BIGINT")
	const sql = "SELECT count(*) AS n FROM t"
	from := r.log.Position()
	other := r.subscribe(testContext(t), Request{SQL: sql})
	expectResult(t, other)
	r.write(r.put(table, 1))
	expectResult(t, other, `update {"old":{"n":0},"new":{"n":1}}`)
	other.Close()
	written := r.write(r.put(table, 2)).Position

	got := until(t, r.subscribe(testContext(t), Request{SQL: sql, From: &from, AtLeast: written}), isReady)
	if len(got) != 4 || got[1].Data != `{"old":{"n":0},"new":{"n":2}}` || got[2].Type != Progress || !got[3].Cursor.Covers(written) {
		t.Errorf("got %v; the last write is at %s", got, written)
	}
}
