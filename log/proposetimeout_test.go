package log

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
)

// Entries that wait behind one which takes longer to apply than they have time are answered all the
// same.
func TestSlowEntryIsAnswered(t *testing.T) {
	t.Parallel()
	l, _, gate := gatedLog(t, func(o *Options) { o.Senders = 2 })
	var wg sync.WaitGroup
	propose := func() {
		if _, err := l.Propose(testContext(t), batchOf(write{Partition{Table: 1, ID: 0}, "x"})); err != nil {
			t.Error(err)
		}
	}
	wg.Go(propose)
	waitFor(t, func() bool { return l.groups()[0].replica.Busy() })
	// Only now, as the disk may take any time to commit the first entry.
	const short = 20 * time.Millisecond
	sender := l.groups()[0].proposer
	sender.mu.Lock()
	sender.limits.timeout = short
	sender.mu.Unlock()
	wg.Go(propose)
	waitFor(t, func() bool { return waitingBatches(l) == 0 })
	over := time.NewTimer(10 * short)
	<-over.C
	close(gate)
	wg.Wait()
}

// A group that takes an entry and does nothing more has no majority: the outcome is unknown soon.
func TestEntryThatNobodyCommits(t *testing.T) {
	t.Parallel()
	m := metrics.New(nil)
	var leader leadership
	leader.init()
	p := &proposer{
		host: deafHost{make(chan struct{}, 1)}, clock: clock.System{}, metrics: m, failure: replica.NewFailure(func(error) {}), leader: &leader,
		applies: func(time.Duration) bool { return false },
		limits:  proposerLimits{entry: 1 << 20, batch: 1 << 20, timeout: time.Millisecond, senders: 1},
	}
	p.start()
	defer p.close()
	if _, err := p.propose(testContext(t), []byte("batch"), ProposeOptions{}); !problem.Is(err, problem.Timeout) ||
		!problem.HasReason(err, problem.OutcomeUnknown) || !errors.Is(err, dragonboat.ErrTimeout) {
		t.Errorf("the entry: %v", err)
	}
}

// The group has applied nothing for a second when the deadline of an admitted write passes.
func TestLateWriterOutwaitsAStall(t *testing.T) {
	t.Parallel()
	for stall, wantUnknown := range map[time.Duration]bool{0: true, time.Minute: false} {
		w := &proposal{answer: make(chan Answer, 1), encoded: make(chan struct{})}
		close(w.encoded)
		p := &proposer{applies: func(lately time.Duration) bool {
			if lately > time.Second {
				w.answer <- Answer{}
			}
			return lately > time.Second
		}}
		ctx, cancel := context.WithTimeout(admission.WithRequest(t.Context(), &admission.Request{Stall: stall}), 0)
		_, err := p.await(ctx, w)
		cancel()
		if problem.HasReason(err, problem.OutcomeUnknown) != wantUnknown {
			t.Errorf("with a stall of %v: %v", stall, err)
		}
	}
}
