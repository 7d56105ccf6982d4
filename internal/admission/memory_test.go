package admission

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

const (
	mib        = 1 << 20
	testBudget = 256 * mib
)

// reserveWithin tries to reserve memory for a second, and returns nil if it is refused.
func reserveWithin(ctx context.Context, t *testing.T, b *MemoryBudget, bytes int64) (release func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	release, err := b.Reserve(ctx, bytes)
	if err != nil && !problem.Is(err, problem.Overloaded) {
		t.Fatalf("got %v, want overloaded", err)
	}
	return release
}

// hoard reserves pieces until it is refused, and returns their total and a function that releases them.
func hoard(ctx context.Context, t *testing.T, b *MemoryBudget, piece int64) (total int64, release func()) {
	t.Helper()
	var all []func()
	for total <= 4*testBudget {
		r := reserveWithin(ctx, t, b, piece)
		if r == nil {
			break
		}
		total, all = total+piece, append(all, r)
	}
	return total, func() {
		for _, r := range all {
			r()
		}
	}
}

func requireEmpty(t *testing.T, b *MemoryBudget) {
	t.Helper()
	if requests, results := b.Used(); requests != 0 || results != 0 || len(b.byUser) > 0 {
		t.Errorf("requests still hold %d bytes, and results %d", requests, results)
	}
	for _, l := range []*memoryLane{b.input, b.bulk, b.medium, b.large, b.oversized} {
		if len(l.users) > 0 || l.spareForInput.Held()+l.spareForLocks.Held()+b.bulkTurn.Held() > 0 {
			t.Errorf("a lane still has %d users, or a spare is held", len(l.users))
		}
	}
}

func TestMemoryStaysWithinTheBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, c := NewMemoryBudget(nil, testBudget), newCrowd()
		var used atomic.Int64
		use := func(bytes int64) func(context.Context) error {
			return func(ctx context.Context) error {
				release, err := b.Reserve(ctx, bytes)
				if err != nil {
					return err
				}
				defer release()
				if n := used.Add(bytes); n > testBudget {
					t.Errorf("%d MiB are in use", n/mib)
				}
				time.Sleep(10 * time.Millisecond)
				used.Add(-bytes)
				return nil
			}
		}
		all := []*tally{c.add("ann", 40, 0, use(40*mib)), c.add("bob", 40, 0, use(10*mib)), c.add("cy", 40, 0, use(5*mib)), c.add("ann", 200, 0, use(mib))}
		time.Sleep(time.Second)
		for i, clients := range all {
			if requests, _ := clients.reset(); requests < 80 {
				t.Errorf("group %d has completed only %d requests", i, requests)
			}
		}
		c.stop()
		requireEmpty(t, b)
	})
}

func TestOneUserLeavesMemoryForOthers(t *testing.T) {
	t.Parallel()
	for _, piece := range []int64{100 << 10, mib, 3 * mib, 79 * mib, 80 * mib} {
		synctest.Test(t, func(t *testing.T) {
			b := NewMemoryBudget(nil, testBudget)
			total, release := hoard(connect(t.Context(), "ann"), t, b, piece)
			if total == 0 || total > testBudget/8*5 {
				t.Errorf("one user holds %d bytes in pieces of %d", total, piece)
			}
			other := reserveWithin(connect(t.Context(), "bob"), t, b, piece)
			if other == nil {
				t.Fatalf("another user cannot get %d bytes", piece)
			}
			other()
			release()
			requireEmpty(t, b)
		})
	}
}

func TestSmallerRequestsDoNotWaitForLargerOnes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, ctx := NewMemoryBudget(nil, testBudget), connect(t.Context(), "ann")
		if total, _ := hoard(ctx, t, b, 2*testBudget); total != 2*testBudget {
			t.Errorf("requests above the budget hold %d MiB, want one of them", total/mib)
		}
		for _, piece := range []int64{10 * mib, mib} {
			if total, _ := hoard(ctx, t, b, piece); total < testBudget/16 {
				t.Errorf("requests of %d bytes get only %d bytes", piece, total)
			}
		}
		if reserveWithin(ctx, t, b, Negligible) == nil {
			t.Error("a small request is refused")
		}
	})
}

func TestHolderOfLocksIsNotBlockedByItsWaiters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := NewMemoryBudget(nil, testBudget)
		_, releaseWaiters := hoard(connect(t.Context(), "ann"), t, b, 10*mib)
		first, err := b.Reserve(WithLocks(connect(t.Context(), "ann")), 10*mib)
		if err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		_, err = b.Reserve(WithLocks(connect(t.Context(), "ann")), 10*mib)
		if !problem.Is(err, problem.Overloaded) || time.Since(began) != DeadlockPatience {
			t.Errorf("a second holder gets %v after %v", err, time.Since(began))
		}
		time.AfterFunc(time.Second, first)
		second, err := b.Reserve(WithLocks(connect(t.Context(), "ann")), 10*mib)
		if err != nil {
			t.Fatal(err)
		}
		second()
		second()
		releaseWaiters()
		requireEmpty(t, b)
	})
}

// fill opens accounts until one is refused.
func fill(ctx context.Context, t *testing.T, b *MemoryBudget, bytes int) (all []*MemoryAccount) {
	t.Helper()
	for len(all)*bytes <= testBudget {
		a := b.NewAccount(ctx)
		if err := a.Resize(bytes); problem.Is(err, problem.Overloaded) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, a)
	}
	t.Fatal("no account is refused")
	return nil
}

func TestLiveResultsAreRefusedBeyondTheirShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, ann := NewMemoryBudget(nil, testBudget), connect(t.Context(), "ann")
		all := fill(ann, t, b, mib)
		if len(all) != 126 {
			t.Errorf("the first user has %d MiB", len(all))
		}
		if all[0].Establish(); all[0].Resize(10*mib) != nil {
			t.Error("an established result cannot grow")
		}
		for _, next := range []struct {
			user  string
			bytes int
		}{{"ann", Negligible}, {"bob", mib}, {"cy", mib}, {"dee", mib}} {
			more := fill(connect(t.Context(), next.user), t, b, next.bytes)
			if len(more) == 0 {
				t.Errorf("%s gets no result of %d bytes", next.user, next.bytes)
			}
			all = append(all, more...)
		}
		if _, results := b.Used(); results > testBudget/4*3 {
			t.Errorf("the results have %d MiB", results/mib)
		}
		total, release := hoard(ann, t, b, 2*mib)
		if total != testBudget/16 {
			t.Errorf("requests get %d MiB beside the results", total/mib)
		}
		release()
		for _, a := range all {
			a.Close()
		}
		requireEmpty(t, b)
		if err := b.NewAccount(ann).Resize(2 * testBudget); err != nil {
			t.Errorf("the only result is refused: %v", err)
		}
	})
}
