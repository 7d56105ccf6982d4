package restart

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

var errLost = errors.New("lost")

func counting() (*Loop, map[Reason]int) {
	counts := map[Reason]int{}
	return &Loop{Clock: clock.System{}, Count: func(r Reason) { counts[r]++ }}, counts
}

func TestRunCountsEachRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, counts := counting()
		reasons := []Reason{Catalog, Conflict, Conflict, Method, None}
		err := l.Run(t.Context(), func() (r Reason, _ error) {
			r, reasons = reasons[0], reasons[1:]
			return r, errLost
		})
		if want := (map[Reason]int{Catalog: 1, Conflict: 2, Method: 1}); !errors.Is(err, errLost) || !maps.Equal(counts, want) {
			t.Errorf("got %v after %v, want the last error after %v", err, counts, want)
		}
	})
}

func TestLimits(t *testing.T) {
	for _, c := range []struct {
		reason   Reason
		takes    time.Duration
		attempts int
		delays   bool
	}{
		{Rows, 0, maxAttempts, false},
		{Rows, time.Minute, maxAttempts, false},
		{Lag, 0, maxLagAttempts, false},
		{Conflict, 0, maxAttempts, true},
		{Conflict, 20 * time.Second, 3, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			attempts, began := 0, time.Now()
			err := (*Loop)(nil).Run(t.Context(), func() (Reason, error) {
				attempts++
				time.Sleep(c.takes)
				return c.reason, errLost
			})
			delayed := time.Since(began) > time.Duration(attempts)*c.takes
			if !errors.Is(err, errLost) || attempts != c.attempts || delayed != c.delays {
				t.Errorf("%+v: got %v after %d attempts, delayed: %v", c, err, attempts, delayed)
			}
		})
	}
}

func TestNestedLoopsDoNotMultiplyAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, counts := counting()
		err := l.Replan(t.Context(), func() error {
			return l.Replan(t.Context(), func() error { return fmt.Errorf("open: %w", ErrCatalogChanged) })
		})
		if !problem.Is(err, problem.Overloaded) || counts[Catalog] != maxAttempts-1 {
			t.Errorf("got %v after %d restarts", err, counts[Catalog])
		}
	})
}

func TestCancellationEndsTheLoop(t *testing.T) {
	for reason, want := range map[Reason]error{Catalog: context.Canceled, Conflict: errLost, Rows: errLost} {
		ctx, cancel := context.WithCancel(t.Context())
		l, counts := counting()
		err := l.Run(ctx, func() (Reason, error) {
			cancel()
			return reason, errLost
		})
		if !errors.Is(err, want) || len(counts) > 0 {
			t.Errorf("%s: got %v after %v", reason, err, counts)
		}
	}
}
