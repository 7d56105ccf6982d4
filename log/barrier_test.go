package log

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
)

// laggingFold takes delay to begin each step.
type laggingFold struct {
	Fold
	delay atomic.Int64
}

func (f *laggingFold) Begin() Step {
	time.Sleep(time.Duration(f.delay.Load()))
	return f.Fold.Begin()
}

func TestBarrierOnANodeThatKeepsLagging(t *testing.T) {
	t.Parallel()
	c := &laggard{T: t, network: newNetwork(t, 3), dirs: []string{t.TempDir(), t.TempDir(), t.TempDir()}}
	o := c.options(3)
	fold := &laggingFold{Fold: o.Fold}
	o.Fold = fold
	logs := openNodes(t, c.options(1), c.options(2), o)
	if err := logs[0].Membership().TransferLeader(testContext(t), firstGroup, 1); err != nil {
		t.Fatal(err)
	}
	fold.delay.Store(int64(logs[2].groups()[0].answerTime() * 5 / 4))
	ctx, stop := context.WithCancel(testContext(t))
	var writer sync.WaitGroup
	writer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			_, _ = logs[0].Propose(ctx, batchOf(write{bulk, "x"})) // only the load matters
		}
	})
	waitFor(t, func() bool { return logs[0].End(bulk) > 0 })
	written := logs[0].End(bulk)
	if _, err := logs[2].Barrier(ctx); err != nil || logs[2].End(bulk) < written {
		t.Errorf("the barrier ends at %d of %d changes: %v", logs[2].End(bulk), written, err)
	}
	fold.delay.Store(0)
	stop()
	writer.Wait()
}

func TestLatestFailsWithoutAMajority(t *testing.T) {
	t.Parallel()
	logs := openThree(t, newNetwork(t, 3))
	if _, err := logs[0].Latest(testContext(t)); err != nil {
		t.Fatal(err)
	}
	closeNodes(t, logs[1:]...)
	ctx := testContext(t)
	if _, err := logs[0].Latest(ctx); ctx.Err() != nil || !problem.Is(err, problem.Timeout) {
		t.Errorf("got %v, want a timeout before the caller's deadline", err)
	}
	closeNodes(t, logs[0])
}

func TestRequestsToAClosedReplica(t *testing.T) {
	t.Parallel()
	l := openNodes(t, newNetwork(t, 1).options(t.TempDir(), datadir.FirstIdentity(1, 1)))[0]
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	got := make(map[string]error)
	for _, closed := range []error{dragonboat.ErrShardClosed, dragonboat.ErrShardNotFound} { // before markRemoved
		_, got[closed.Error()] = readAgain(ctx, l.groups()[0], func(context.Context) (int, error) { return 0, closed })
	}
	closeNodes(t, l)
	_, got["Barrier"] = l.Barrier(ctx)
	_, got["Members"] = l.Members(ctx)
	got["TransferLeader"] = l.Membership().TransferLeader(ctx, firstGroup, 2)
	for name, err := range got {
		if !problem.Is(err, problem.ShuttingDown) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
