package event

import (
	"testing"

	"kalamlog.dev/kalam/log"
)

func TestCoalescedProgressEndsACommit(t *testing.T) {
	for end, want := range map[log.Part]int{{Group: 1, Index: 7, Seen: 2}: 0, {Group: 1, Index: 7}: 1} {
		out := Buffer{Pool: new(Pool)}
		b := out.Batch()
		b.After = []byte(`{"id":1}`)
		b.AddRow(Inserted, "insert", b.After, Metadata{}, log.PositionOf(log.Part{Group: 1, Index: 7, Seen: 1}))
		b.SetNetChange([]byte("1"), "insert", Metadata{})
		b.AddRow(Deleted, "delete", b.After, Metadata{}, log.PositionOf(end))
		b.SetNetChange([]byte("1"), "delete", Metadata{})
		out.Coalesce()
		got := out.Batch().Finish().Events
		if len(got) != want || want > 0 && (got[0].Type != Progress || got[0].Cursor.Part(1) != end) {
			t.Errorf("changes that cancel out at %v become %v", end, got)
		}
	}
}
