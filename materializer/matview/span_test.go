package matview

import (
	"errors"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
)

func TestSpans(t *testing.T) {
	const last = 10 * (keptSpans + 2)
	l := Spans{new(apply.Ordered)}
	record := func(i log.Index, torn bool) error { return l.record(log.EntryMeta{Index: i}, torn) }
	for i := log.Index(10); i <= last; i += 10 { // two results that meet in one entry
		if err := errors.Join(record(i, true), record(i+2, false), record(i+2, true), record(i+5, false)); err != nil {
			t.Fatal(err)
		}
	}
	for at, from := range map[log.Index]log.Index{12: 30, 34: 30, 35: 40, 5002: 5000, last + 4: last, last + 5: never} {
		if s, err := l.First(func(s Span) bool { return s.To > at }); err != nil || s.From != from || s.Exists() && s.To != from+5 {
			t.Errorf("after %d: %+v, %v", at, s, err)
		}
	}
	if n := len(l.Store.Scan(nil, nil, last)); n != keptSpans+1 {
		t.Errorf("%d entries", n)
	}
}
