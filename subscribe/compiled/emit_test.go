package compiled

import (
	"testing"

	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/event"
)

func TestEventOf(t *testing.T) {
	t.Parallel()
	const ins, upd, del = row.Inserted, row.Updated, row.Deleted
	for _, c := range []struct {
		name     string
		op       row.ChangeOp
		old, new bool
		event    event.Type
		how      string
	}{
		{"insert that matches", ins, false, true, event.Inserted, "insert"},
		{"insert that does not", ins, false, false, "", ""},
		{"update within the filter", upd, true, true, event.Updated, ""},
		{"update into the filter", upd, false, true, event.Inserted, "enter"},
		{"update out of the filter", upd, true, false, event.Deleted, "leave"},
		{"update outside the filter", upd, false, false, "", ""},
		{"delete of a match", del, true, false, event.Deleted, "delete"},
		{"delete of another", del, false, false, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			got := eventOf(c.op, c.old, c.new)
			if want := (rowEvent{typ: c.event, transition: c.how}); got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}
