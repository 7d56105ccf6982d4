package webhook

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

// awaitFree returns the result of await, and how long it has waited.
func awaitFree(t *testing.T, th *throttle) (free int, waited time.Duration) {
	t.Helper()
	began := time.Now()
	free, err := th.await(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return free, time.Since(began)
}

func TestThrottlePauses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		th := newThrottle(clock.System{}, 8)
		for i, c := range []struct{ retryAfter, want time.Duration }{
			{0, time.Second},
			{0, 2 * time.Second},
			{90 * time.Second, 90 * time.Second},
			{-time.Hour, 4 * time.Second}, // a date in the past
			{24 * time.Hour, longestPause},
			{0, 8 * time.Second},
			{0, 16 * time.Second},
			{0, 32 * time.Second},
			{0, maxBackoff},
			{0, maxBackoff},
		} {
			if !th.slowDown(c.retryAfter) || !th.paused() {
				t.Fatalf("reply %d has not begun a pause", i)
			}
			if free, waited := awaitFree(t, th); free != 1 || waited != c.want {
				t.Errorf("reply %d: %d requests after %v, want 1 after %v", i, free, waited, c.want)
			}
		}
		th.succeed()
		th.slowDown(0)
		if _, waited := awaitFree(t, th); waited != firstPause {
			t.Errorf("after a success, the pause is %v", waited)
		}
	})
}

func TestThrottleIgnoresRepliesDuringAPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		th := newThrottle(clock.System{}, 8)
		th.slowDown(5 * time.Second)
		for _, retryAfter := range []time.Duration{0, 7 * time.Second, time.Second} {
			if th.slowDown(retryAfter) {
				t.Error("a second pause has begun")
			}
		}
		th.succeed()
		if free, waited := awaitFree(t, th); free != 1 || waited != 7*time.Second {
			t.Errorf("%d requests after %v", free, waited)
		}
	})
}

func TestThrottleRecoversGradually(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		th := newThrottle(clock.System{}, 3)
		th.slowDown(0)
		var limits []int
		for range 8 {
			free, _ := awaitFree(t, th)
			limits = append(limits, free)
			th.succeed()
		}
		if want := []int{1, 2, 2, 3, 3, 3, 3, 3}; !slices.Equal(limits, want) {
			t.Errorf("got %v, want %v", limits, want)
		}
	})
}

func TestThrottleWaitsForRunningDeliveries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		th := newThrottle(clock.System{}, 2)
		time.AfterFunc(time.Hour, th.begin())
		th.begin()
		if free, waited := awaitFree(t, th); free != 1 || waited != time.Hour {
			t.Errorf("%d requests after %v", free, waited)
		}
		th.begin()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := th.await(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v without a free request", err)
		}
	})
}
