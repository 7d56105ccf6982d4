package shared

import (
	"fmt"
	"testing"
)

// TestSleepingResult checks that a result skips the changes of other rows, and none of its own.
func TestSleepingResult(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for i, where := range []string{"room = 'a'", "room IN ('a', 'c')", "room < 'b' AND id >= 0", "room LIKE 'a%'"} {
		table := r.create(fmt.Sprint("t", i), 2, "id BIGINT", "room TEXT")
		reader := r.open(r.compile(table, "SELECT count(*) AS n FROM "+table.Name+" WHERE "+where), nil, false)
		expectResult(t, reader)
		s := reader.shared
		step := func() { r.must(s.work(t.Context(), nil)) }
		others := 0
		miss := func() {
			for s.result.misses < missesBeforeSleep {
				others++
				r.write(r.put(table, others, "b"))
				step()
			}
		}
		for n, room := range []string{"a", "b"} { // a row enters and leaves
			miss()
			skipped := r.write(r.remove(table, others)).Position
			own := r.write(r.put(table, 0, room)).Position
			step()
			if at := s.result.at; !at.Covers(skipped) || at.Covers(own) {
				t.Fatalf("%s: woke at %s, want between %s and %s", where, at, skipped, own)
			}
			expectResult(t, reader, fmt.Sprintf(`update {"old":{"n":%d},"new":{"n":%d}}`, n, 1-n))
		}

		// A new subscriber needs a later position, although no change matches.
		miss()
		done := make(chan struct{})
		go func() {
			defer close(done)
			expectResult(t, reader, `update {"old":{"n":0},"new":{"n":1}}`)
		}()
		r.write(r.remove(table, others))
		expectResult(t, r.open(reader.query, nil, true), `row {"row":{"n":0}}`)
		r.write(r.put(table, 0, "a"))
		<-done
	}
}
