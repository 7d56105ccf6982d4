package objstore_test

import (
	"slices"
	"testing"
)

func TestDelayedDeletions(t *testing.T) {
	t.Parallel()
	s := stores(t)["memory"]
	s.DelayDeletions()
	all := []string{"deleted", "kept", "rewritten"}
	for _, name := range all {
		put(t, s, name, "old")
	}
	for _, name := range []string{"deleted", "rewritten"} {
		if err := s.Delete(name); err != nil {
			t.Fatal(err)
		}
	}
	delayed := s.Delayed()
	put(t, s, "rewritten", "new")

	release := s.Hold()
	if err := s.DeleteDelayed(delayed); err != nil || !slices.Equal(list(t, s, ""), all) {
		t.Errorf("during a hold, %v remain: %v", list(t, s, ""), err)
	}
	if err := release(); err != nil || !slices.Equal(s.Delayed(), all[:1]) {
		t.Errorf("after the hold, %v are delayed: %v", s.Delayed(), err)
	}
	if err := s.DeleteDelayed(delayed); err != nil || !slices.Equal(list(t, s, ""), all[1:]) || len(s.Delayed()) > 0 {
		t.Errorf("%v remain, and %v are delayed: %v", list(t, s, ""), s.Delayed(), err)
	}
}
