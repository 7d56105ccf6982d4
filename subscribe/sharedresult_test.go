package subscribe

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
)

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
	if len(got) != 4 || got[1].Data != `{"old":{"n":0},"new":{"n":2}}` || got[2].Type != event.Progress || !got[3].Cursor.Covers(written) {
		t.Errorf("got %v; the last write is at %s", got, written)
	}
}
