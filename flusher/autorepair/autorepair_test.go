package autorepair

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestFailedRepairIsRepeatedAfterAPause(t *testing.T) {
	t.Parallel()
	now, repairs := clock.NewManual(time.Unix(1, 0)), 0
	var trigger Trigger
	want := func(n int, when string) {
		t.Helper()
		trigger.running.Wait()
		if repairs != n {
			t.Fatalf("%d repairs %s, want %d", repairs, when, n)
		}
	}
	for _, path := range []string{"listed", "listed", "replaced"} {
		trigger.Report(path)
	}
	trigger.Start(Options{
		Clock: now, Logger: slog.New(slog.DiscardHandler),
		TableOf: func(path string) *catalog.Table { return map[string]*catalog.Table{"listed": {Name: "t"}}[path] },
		Repair:  func(context.Context, *catalog.Table) error { repairs++; return errors.New("lost") },
	})
	defer trigger.Close()
	want(1, "at the start")
	trigger.Report("listed")
	want(1, "during the pause")
	now.Move(failurePause)
	trigger.Report("listed")
	want(2, "after the pause")
	if got := trigger.During(t.Context(), func() { trigger.Report("listed") }); !slices.Equal(got, []string{"lost"}) {
		t.Errorf("the outcomes are %q", got)
	}
	want(3, "after a check")
}
