package leader

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// trace records the calls of a loop with their times. The clock is that of a synctest bubble.
type trace struct {
	start time.Time
	mu    sync.Mutex
	calls []string
}

func newTrace() *trace { return &trace{start: time.Now()} }

// call returns a function for Recover or Step that returns the given results, and then true.
func (tr *trace) call(name string, results ...bool) func(context.Context) bool {
	return func(context.Context) bool {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.calls = append(tr.calls, fmt.Sprint(name, " ", time.Since(tr.start)))
		if len(results) == 0 {
			return true
		}
		ok := results[0]
		results = results[1:]
		return ok
	}
}

// advanceTo advances the clock to d after the start, and waits until the loop is blocked.
func (tr *trace) advanceTo(d time.Duration) {
	time.Sleep(time.Until(tr.start.Add(d)))
	synctest.Wait()
}

func (tr *trace) expect(t *testing.T, want string) {
	t.Helper()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if got := strings.Join(tr.calls, ", "); got != want {
		t.Errorf("got calls %q, want %q", got, want)
	}
}

func TestRecoversAtEachLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrace()
		var leads atomic.Bool
		defer Loop{
			Leads:    leads.Load,
			Recover:  tr.call("recover", false),
			Step:     tr.call("step"),
			Interval: 5 * time.Second,
		}.Start(t.Context())()
		tr.advanceTo(1500 * time.Millisecond)
		leads.Store(true)
		tr.advanceTo(14 * time.Second)
		leads.Store(false)
		tr.advanceTo(19500 * time.Millisecond)
		leads.Store(true)
		tr.advanceTo(26 * time.Second)
		tr.expect(t, "recover 2s, recover 3s, step 8s, step 13s, recover 20s, step 25s")
	})
}

func TestPausesOnlyAfterFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrace()
		work := make(chan struct{}, 4)
		for range cap(work) {
			work <- struct{}{}
		}
		defer Loop{
			Await:         Receive(work),
			Step:          tr.call("step", true, false),
			RetryInterval: 3 * time.Second,
		}.Start(t.Context())()
		tr.advanceTo(time.Minute)
		tr.expect(t, "step 0s, step 0s, step 3s, step 3s")
	})
}

func TestIdleLoopDoesNotPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrace()
		work, leads := make(chan struct{}), tr.call("leads")
		defer Loop{
			Await: Receive(work),
			Leads: func() bool { return leads(t.Context()) },
			Step:  tr.call("step"),
		}.Start(t.Context())()
		tr.advanceTo(2500 * time.Millisecond)
		work <- struct{}{}
		tr.advanceTo(time.Minute)
		tr.expect(t, "leads 2.5s, step 2.5s")
	})
}

func TestTickerSetsFixedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrace()
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		var leads atomic.Bool
		step := tr.call("step")
		defer Loop{
			Await: Receive(ticker.C),
			Leads: leads.Load,
			Step: func(ctx context.Context) bool {
				defer time.Sleep(300 * time.Millisecond)
				return step(ctx)
			},
		}.Start(t.Context())()
		tr.advanceTo(2500 * time.Millisecond)
		leads.Store(true)
		tr.advanceTo(5500 * time.Millisecond)
		tr.expect(t, "step 3s, step 4s, step 5s")
	})
}

func TestNegativeIntervalOnlyRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrace()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		Loop{Recover: tr.call("recover", false), Step: tr.call("step"), Interval: -1}.Run(ctx)
		tr.expect(t, "recover 0s, recover 1s")
		if ctx.Err() == nil {
			t.Error("Run returned before its context ended")
		}
	})
}

func TestStopWaitsForStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := newTrace()
		finished := tr.call("finished", false)
		stop := Loop{Step: func(ctx context.Context) bool {
			<-ctx.Done()
			time.Sleep(2 * time.Second)
			return finished(ctx)
		}}.Start(t.Context())
		synctest.Wait()
		stop()
		stop()
		tr.call("stopped")(t.Context())
		tr.expect(t, "finished 2s, stopped 2s")
	})
}
