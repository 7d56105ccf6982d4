package shared

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/ddl"
)

// TestResultLeftDuringBuild closes the last subscriber while the result is built, for the first
// time or again. The next subscriber must not get the rows that were read until then.
func TestResultLeftDuringBuild(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	table := r.create("t", 2, "id BIGINT", "room TEXT")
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
			q := r.compile(table, c.sql)
			first := r.open(q, nil, true)
			if again {
				expectResult(t, first, c.initial)
			}
			if err := first.shared.result.startBuild(t.Context()); err != nil {
				t.Fatal(err)
			}
			first.Close()

			second := r.open(q, nil, true)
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
		r := newRig(t)
		table := r.create("t", 2, "id BIGINT")
		first := r.open(r.compile(table, sql), nil, false)
		expectResult(t, first)
		for _, rebuilt := range []bool{false, true} {
			between := r.write(r.put(table, 1)).Position
			r.write(r.remove(table, 1))
			if rebuilt {
				if err := first.shared.result.startBuild(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			expectResult(t, r.open(r.compile(table, sql), nil, false))

			resumed := r.open(first.query, &between, false)
			if resumed.restoring == nil {
				t.Fatalf("%s: the present result is taken for that at %s", sql, between)
			}
			expectResult(t, resumed)
			expectResult(t, resumed, want)
		}
	}
}

// TestResultFailureIsFinal lets a subscriber take its turn to update a result that has failed since
// it looked, and then leave without having seen the failure.
func TestResultFailureIsFinal(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	table := r.create("t", 1, "id BIGINT", "v TEXT")
	q := r.compile(table, "SELECT sum(CAST(v AS BIGINT)) AS n FROM t")
	s := r.open(q, nil, true)
	expectResult(t, s, `row {"row":{"n":null}}`)
	shared, sent := s.shared, s.sent
	_, moved, _ := shared.check(sent.number, sent.until)
	for _, v := range []string{"no number", "1"} {
		r.write(r.put(table, len(v), v))
		if err := shared.work(t.Context(), moved); err != nil {
			t.Fatal(err)
		}
		if _, _, err := shared.check(sent.number, sent.until); problem.As(err) == nil {
			t.Fatalf("after %q: got %v", v, err)
		}
	}
	s.Close()
	r.write(r.remove(table, len("no number")))
	expectResult(t, r.open(q, nil, true), `row {"row":{"n":1}}`)
}

func TestResumeAfterTheTableWasDropped(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	table := r.create("t", 1, "id BIGINT")
	result, from := newLiveResult(&r.results.options, r.compile(table, "SELECT count(*) FROM t")), r.log.Position()
	defer result.close()
	drop, err := ddl.Edit(r.state.Catalog()).DropTable(table, false).Result()
	r.must(err)
	r.write(drop...)
	if err := result.startBuildAt(from); !problem.Is(err, problem.UnknownTable) {
		t.Errorf("got %v", err)
	}
}
