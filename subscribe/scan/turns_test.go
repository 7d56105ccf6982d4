package scan

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/security/identity"
)

// scanFor runs a scan that needs some time in all, and counts it in running while it has a whole turn.
func scanFor(ctx context.Context, s *Scanner, user string, needed time.Duration, running *atomic.Int32) error {
	ctx = WithClient(ctx, identity.NewContext(context.Background(), identity.Caller{Name: user}))
	var turns Turns
	for {
		paused, err := s.Step(ctx, &turns, func(ctx context.Context) error {
			if end, _ := ctx.Deadline(); time.Until(end) > freeTurn {
				defer running.Add(-1)
				if running.Add(1) > 2 {
					return errors.New("more scans run than there are slots")
				}
			}
			for ; needed > 0; needed -= time.Millisecond {
				if ctx.Err() != nil {
					return context.Cause(ctx)
				}
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		if !paused {
			return err
		}
	}
}

func TestScansTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &Scanner{Slots: admission.NewGate(admission.GateOptions{Limit: 2})}
		var running atomic.Int32
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if err := scanFor(t.Context(), s, "ann", time.Second, &running); err != nil {
					t.Error(err)
				}
			})
		}
		time.Sleep(time.Second)
		for _, c := range []struct {
			user         string
			needed, most time.Duration
		}{{"ann", time.Millisecond, time.Millisecond}, {"bob", 100 * time.Millisecond, 2 * firstTurn}} {
			began := time.Now()
			if err := scanFor(t.Context(), s, c.user, c.needed, &running); err != nil || time.Since(began) > c.most {
				t.Errorf("a scan of %v by %s has taken %v: %v", c.needed, c.user, time.Since(began), err)
			}
		}
		interrupted := errors.New("interrupted")
		ctx, cancel := context.WithTimeoutCause(t.Context(), 10*time.Millisecond, interrupted)
		defer cancel()
		if err := scanFor(ctx, s, "ann", time.Second, &running); !errors.Is(err, interrupted) {
			t.Errorf("an interrupted wait returns %v", err)
		}
		all.Wait()
		if s.Slots.Held() != 0 {
			t.Error("a slot is still held")
		}
	})
}

// A SELECT on data files starts again after an interruption.
func TestReadThatCannotBeResumedCompletes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &Scanner{Slots: NewSlots(nil)}
		var turns Turns
		for range 8 {
			paused, err := s.Step(t.Context(), &turns, func(ctx context.Context) error {
				select {
				case <-time.After(10 * time.Second):
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
			if err != nil {
				t.Fatal(err)
			} else if !paused {
				return
			}
		}
		t.Error("the read is always interrupted")
	})
}
