package log

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
)

// gatedLog returns a log whose Fold holds up every commit until gate is closed.
func gatedLog(t *testing.T, change func(*Options)) (l *Log, fold *mapFold, gate chan struct{}) {
	t.Helper()
	o := testOptions(t.TempDir())
	o.Senders = 1
	change(&o)
	fold = o.Fold.(*mapFold)
	gate = make(chan struct{})
	fold.onCommit = func(Checkpoint) error { <-gate; return nil }
	l = openTestLog(t, o)
	t.Cleanup(func() { // a test that has failed before must not keep the log from closing
		select {
		case <-gate:
		default:
			close(gate)
		}
	})
	return l, fold, gate
}

func TestCancelledProposals(t *testing.T) {
	t.Parallel()
	l, _, gate := gatedLog(t, func(*Options) {})
	p := Partition{Table: 1, ID: 0}
	inFlight, cancelInFlight := context.WithCancel(testContext(t))
	queued, cancelQueued := context.WithCancel(testContext(t))
	answers := make(chan error, 2)
	propose := func(ctx context.Context, data string) {
		batch := batchOf(write{p, data})
		_, err := l.Propose(ctx, batch)
		clear(batch) // it is the caller's again
		answers <- err
	}
	go propose(inFlight, "in flight")
	waitFor(t, func() bool { return l.groups()[0].replica.Applying() > 0 && waitingBatches(l) == 0 })
	go propose(queued, "queued")
	waitFor(t, func() bool { return waitingBatches(l) == 1 })
	cancelQueued()
	if err := <-answers; !problem.Is(err, problem.Cancelled) {
		t.Errorf("cancelled in the queue: %v", err)
	}
	cancelInFlight()
	if err := <-answers; !problem.Is(err, problem.Timeout) {
		t.Errorf("cancelled in flight: %v", err)
	}
	close(gate)
	if _, err := l.Propose(testContext(t), batchOf(write{p, "last"})); err != nil {
		t.Fatal(err)
	}
	if got := readAll(t, l, p); !slices.Equal(got, []string{"in flight", "last"}) {
		t.Errorf("changes %q", got)
	}
}

// The entry of a cancelled writer occupies its sender until it is answered, and later writers wait.
// Otherwise cancelled writers could leave any number of entries in flight.
func TestCancelledEntryOccupiesItsSender(t *testing.T) {
	t.Parallel()
	l, _, gate := gatedLog(t, func(*Options) {})
	p := Partition{Table: 1, ID: 0}
	giveUp := func(data string, when func() bool) error {
		ctx, cancel := context.WithCancel(testContext(t))
		answer := make(chan error)
		go func() {
			_, err := l.Propose(ctx, batchOf(write{p, data}))
			answer <- err
		}()
		waitFor(t, when)
		cancel()
		return <-answer
	}
	applying := func() bool { return l.groups()[0].replica.Applying() > 0 }
	if err := giveUp("by a sender", applying); !problem.Is(err, problem.Timeout) {
		t.Errorf("cancelled with a sender: %v", err)
	}
	if err := giveUp("queued", func() bool { return waitingBatches(l) == 1 }); !problem.Is(err, problem.Cancelled) {
		t.Errorf("cancelled in the queue: %v", err)
	}
	close(gate)
	if _, err := l.Propose(testContext(t), batchOf(write{p, "last"})); err != nil {
		t.Fatal(err)
	}
	if got := readAll(t, l, p); !slices.Equal(got, []string{"by a sender", "last"}) {
		t.Errorf("changes %q", got)
	}
}

func waitingBatches(l *Log) int {
	l.groups()[0].proposer.mu.Lock()
	defer l.groups()[0].proposer.mu.Unlock()
	return len(l.groups()[0].proposer.mu.waiting)
}

// A write that misses its deadline before it is admitted is never applied. One that was admitted gets
// its outcome, however late.
func TestDeadlineBeforeAndAfterAdmission(t *testing.T) {
	t.Parallel()
	l, _, gate := gatedLog(t, func(*Options) {})
	p, large := Partition{Table: 1, ID: 0}, strings.Repeat("x", 2<<20)
	propose := func(ctx context.Context, data string) (expire func(), _ <-chan error) {
		ctx, cancel := context.WithCancelCause(ctx)
		answer := make(chan error, 1)
		go func() { _, err := l.Propose(ctx, batchOf(write{p, data})); answer <- err }()
		return func() { cancel(context.DeadlineExceeded) }, answer
	}
	client := func() context.Context { return admission.NewConnection(testContext(t)) }
	expireAdmitted, admitted := propose(client(), "a"+large)
	waitFor(t, func() bool { return l.groups()[0].replica.Busy() && waitingBatches(l) == 0 })
	expireAdmitted()
	expireLate, late := propose(client(), "b"+large)
	_, small := propose(client(), "c")
	waitFor(t, func() bool { return waitingBatches(l) > 0 })
	_, own := propose(testContext(t), "d"+large)
	waitFor(t, func() bool { return waitingBatches(l) > 1 })
	expireLate()
	if err := <-late; !problem.Is(err, problem.Overloaded) {
		t.Errorf("the write that was not admitted returns %v", err)
	}
	close(gate)
	if err := errors.Join(<-admitted, <-small, <-own); err != nil {
		t.Error(err)
	}
	got := ""
	for _, data := range allOf(t, l, p) {
		got += data[:1]
	}
	if got != "acd" {
		t.Errorf("the writes %q are applied", got)
	}
}

func TestWaitingBatchesShareAnEntry(t *testing.T) {
	t.Parallel()
	l, _, gate := gatedLog(t, func(*Options) {})
	p := Partition{Table: 1, ID: 0}
	var wg sync.WaitGroup
	propose := func() {
		if _, err := l.Propose(testContext(t), batchOf(write{p, "x"})); err != nil {
			t.Error(err)
		}
	}
	wg.Go(propose)
	waitFor(t, func() bool { return l.groups()[0].replica.Applying() > 0 })
	for range 50 {
		wg.Go(propose)
	}
	waitFor(t, func() bool { return waitingBatches(l) == 50 })
	close(gate)
	wg.Wait()
	records, err := l.Read(p, 0, 1<<20)
	if err != nil || len(records) != 51 || records[1].Index != records[50].Index {
		t.Errorf("%d records, entries %d to %d: %v", len(records), records[1].Index, records[50].Index, err)
	}
}

// A Fold that cannot commit stops the node, and the next start applies the entry again.
func TestFailedCommitStopsTheLog(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	fold := o.Fold.(*mapFold)
	l := openTestLog(t, o)
	proposeN(t, l, 2)
	fold.mu.Lock()
	fold.onCommit = func(Checkpoint) error { return errInjected }
	fold.mu.Unlock()
	if _, err := l.Propose(testContext(t), batchOf(write{Partition{Table: 1, ID: 0}, "committed"})); !problem.Is(err, problem.Timeout) {
		t.Errorf("write that the Fold failed on: %v", err)
	}
	<-l.Failed()
	if !errors.Is(l.Err(), errInjected) {
		t.Error(l.Err())
	}
	if got := len(readAll(t, l, Partition{Table: 1, ID: 0})); got != 1 {
		t.Errorf("%d changes readable after the failure, want 1", got)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = openTestLog(t, testOptions(o.Dir))
	if got := readAll(t, l, Partition{Table: 1, ID: 0}); len(got) != 2 || got[1] != "committed" {
		t.Errorf("changes after the restart: %q", got)
	}
}

// deafHost takes proposals and never answers them.
type deafHost struct{ taken chan struct{} }

func (h deafHost) Submit(GroupID, []byte) (Pending, error) {
	h.taken <- struct{}{}
	return unanswered{}, nil
}

// unanswered is a proposal that never ends.
type unanswered struct{ Pending }

func (unanswered) Ended() <-chan dragonboat.RequestResult { return nil }

// An entry that was on its way to a leader which another has followed is given up, but not before
// what that one took over is applied.
func TestEntryOnItsWayToAFormerLeader(t *testing.T) {
	t.Parallel()
	m := metrics.New(nil)
	var leader leadership
	leader.init()
	leader.set(Leader{Replica: 1, Term: 1})
	host, asked, applied := deafHost{make(chan struct{}, 1)}, make(chan struct{}), make(chan struct{})
	p := &proposer{
		host: host, clock: clock.System{}, metrics: m, failure: replica.NewFailure(func(error) {}), leader: &leader,
		barrier: func(ctx context.Context) (Position, error) {
			close(asked)
			select {
			case <-applied:
				return Position{}, nil
			case <-ctx.Done():
				return Position{}, ctx.Err()
			}
		},
		limits: proposerLimits{entry: 1 << 20, batch: 1 << 20, timeout: time.Hour, takeover: time.Millisecond, senders: 1},
	}
	p.start()
	defer p.close()
	answers := make(chan error, 1)
	go func() { _, err := p.propose(testContext(t), []byte("batch"), ProposeOptions{}); answers <- err }()
	<-host.taken
	leader.set(Leader{Term: 2})
	leader.set(Leader{Replica: 2, Term: 2})
	<-asked
	select {
	case err := <-answers:
		t.Fatalf("given up before what the new leader took over is applied: %v", err)
	default:
	}
	close(applied)
	if err := <-answers; !problem.Is(err, problem.Timeout) || !errors.Is(err, errDeposed) {
		t.Errorf("the entry: %v", err)
	}
}

func TestLargeChanges(t *testing.T) {
	t.Parallel()
	rng := seed.Rand(t)
	o := testOptions(t.TempDir())
	o.SegmentBytes = 5 << 20
	l := openTestLog(t, o)
	var want []string
	for i := range 12 {
		var writes []write
		for j := range 1 + rng.IntN(4) {
			data := strings.Repeat(fmt.Sprintf("%d.%d ", i, j), rng.IntN([]int{3, 10_000, 700_000}[rng.IntN(3)])/4)
			writes = append(writes, write{Partition{Table: 1, ID: 0}, data})
			want = append(want, data)
		}
		if _, err := l.Propose(testContext(t), batchOf(writes...)); err != nil {
			t.Fatal(err)
		}
	}
	if got := readAll(t, l, Partition{Table: 1, ID: 0}); !slices.Equal(got, want) {
		t.Error("large changes differ")
	}
	tail, err := l.Tail(1, 1, Position{})
	if err != nil {
		t.Fatal(err)
	}
	for i, r := range collect(t, tail, len(want), 100) {
		if string(r.Data) != want[i] {
			t.Fatalf("change %d differs", i)
		}
	}
	for i := range want {
		records, err := l.Read(Partition{Table: 1, ID: 0}, Offset(i), 1)
		if err != nil || len(records) != 1 || string(records[0].Data) != want[i] {
			t.Fatalf("change %d: %d records, %v", i, len(records), err)
		}
	}
}
