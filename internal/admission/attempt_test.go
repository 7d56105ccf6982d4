package admission

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestAttemptsStayWithinTheBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, c := NewMemoryBudget(nil, testBudget), newCrowd()
		var used, attempts atomic.Int64
		grow := func(total int) func(context.Context) error {
			return func(ctx context.Context) error {
				return b.Repeat(ctx, func(a *Attempt) error {
					attempts.Add(1)
					for n := mib; n <= total; n += mib {
						if !a.Fits(n) {
							return ErrOutgrown
						}
						defer used.Add(-mib)
						if all := used.Add(mib); all > 2*testBudget {
							t.Errorf("%d MiB are in use", all/mib)
						}
						time.Sleep(100 * time.Microsecond)
					}
					return nil
				})
			}
		}
		all := []*tally{c.add("ann", 30, 0, grow(100*mib)), c.add("bob", 30, 0, grow(6*mib))}
		time.Sleep(2 * time.Second)
		completed := 0
		for i, clients := range all {
			requests, _ := clients.reset()
			if completed += requests; requests < 60 {
				t.Errorf("group %d has completed only %d requests", i, requests)
			}
		}
		if n := int(attempts.Load()); n > 4*completed {
			t.Errorf("%d requests have needed %d attempts", completed, n)
		}
		c.stop()
		requireEmpty(t, b)
	})
}

// The work may have gone on after a failed Fits, and have had an effect.
func TestAttemptIsNotRepeatedAfterOtherErrors(t *testing.T) {
	t.Parallel()
	b, calls, unknown := NewMemoryBudget(nil, testBudget), 0, errors.New("the outcome is unknown")
	release, err := b.Reserve(t.Context(), 10*testBudget)
	if err != nil {
		t.Fatal(err)
	}
	err = b.Repeat(t.Context(), func(a *Attempt) error {
		calls++
		if a.Fits(10 * testBudget) {
			t.Error("a second request of that size fits")
		}
		return unknown
	})
	if !errors.Is(err, unknown) || calls != 1 {
		t.Errorf("got %v after %d calls", err, calls)
	}
	release()
	requireEmpty(t, b)
}
