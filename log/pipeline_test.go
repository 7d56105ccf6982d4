package log

import (
	"bytes"
	"context"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
)

// TestPipelineKeepsOrder makes many proposals at once, each as soon as the one before is queued,
// beside others that take the senders.
func TestPipelineKeepsOrder(t *testing.T) {
	t.Parallel()
	l := openTestLog(t, testOptions(t.TempDir()))
	const proposals, others = 2000, 8
	ordered, noise := Partition{Table: 1, ID: 0}, Partition{Table: 2, ID: 0}
	var pipeline Pipeline
	var inOrder, beside sync.WaitGroup
	stop := make(chan struct{})
	for range others {
		beside.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if _, err := l.Propose(testContext(t), batchOf(write{noise, "x"})); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for i := range proposals {
		queued := make(chan struct{})
		inOrder.Go(func() {
			o := ProposeOptions{Pipeline: &pipeline, Queued: func() { close(queued) }}
			if _, err := l.ProposeTo(testContext(t), firstGroup, batchOf(write{ordered, strconv.Itoa(i)}), o); err != nil {
				t.Error(err)
			}
		})
		<-queued
	}
	inOrder.Wait()
	close(stop)
	beside.Wait()
	records, err := l.Read(ordered, 0, 1<<20)
	if err != nil || len(records) != proposals {
		t.Fatalf("%d records, %v", len(records), err)
	}
	for i, r := range records {
		if string(r.Data) != strconv.Itoa(i) {
			t.Fatalf("%s stands where %d was due", r.Data, i)
		}
	}
}

// TestProposeAll applies batches that are proposed at once in their order, without the one that is too
// large. Those of a caller who has gone are not written.
func TestProposeAll(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir())
	o.MaxBatchBytes = 100
	l := openTestLog(t, o)
	p := Partition{Table: 1, ID: 0}
	var batches [][]byte
	for _, text := range []string{"a", "b", strings.Repeat("c", 100), "d"} {
		batches = append(batches, batchOf(write{p, text}))
	}
	queued := 0
	options := ProposeOptions{Pipeline: new(Pipeline), Queued: func() { queued++ }}
	for i, a := range l.ProposeAll(testContext(t), firstGroup, batches, options) {
		if refused := problem.Is(a.Err, problem.BodyTooLarge); refused != (i == 2) || !refused && (a.Err != nil || a.Receipt.Position.IsZero()) {
			t.Errorf("batch %d: %+v", i, a)
		}
	}
	gone, cancel := context.WithCancel(testContext(t))
	cancel()
	for i, a := range l.ProposeAll(gone, firstGroup, batches[:2], options) {
		if !problem.Is(a.Err, problem.Cancelled) {
			t.Errorf("batch %d of nobody: %+v", i, a)
		}
	}
	records, err := l.Read(p, 0, 1<<20)
	var text []byte
	for _, r := range records {
		text = append(text, r.Data...)
	}
	if string(text) != "abd" || err != nil || queued != 1 {
		t.Errorf("%s, %v, queued %d times", text, err, queued)
	}
}

// losingHost shows the entries that are proposed, and loses them.
type losingHost chan []byte

func (h losingHost) Submit(_ GroupID, entry []byte) (Pending, error) {
	h <- bytes.Clone(entry)
	return unanswered{}, nil
}

// TestPipelineKeepsOrderAtALeaderChange loses entries with their leaders. An idempotent batch is
// proposed again before later ones, and its outcome remains unknown if its writer gives up.
func TestPipelineKeepsOrderAtALeaderChange(t *testing.T) {
	t.Parallel()
	m := metrics.New(nil)
	var leader leadership
	leader.init()
	leader.set(Leader{Replica: 1, Term: 1})
	host := make(losingHost, 8)
	p := &proposer{
		host: host, clock: clock.System{}, metrics: m, failure: replica.NewFailure(func(error) {}), leader: &leader,
		barrier: func(context.Context) (Position, error) { return Position{}, nil },
		limits:  proposerLimits{entry: 1 << 20, batch: 1 << 20, timeout: time.Hour, takeover: time.Millisecond, senders: 2},
	}
	p.start()
	defer p.close()
	var pipeline Pipeline
	propose := func(ctx context.Context, batch string, idempotent bool) <-chan error {
		queued, answer := make(chan struct{}), make(chan error, 1)
		o := ProposeOptions{Pipeline: &pipeline, Queued: func() { close(queued) }, Idempotent: func(int) bool { return idempotent }}
		go func() { _, err := p.propose(ctx, []byte(batch), o); answer <- err }()
		<-queued
		return answer
	}
	ctx, giveUp := context.WithCancel(testContext(t))
	defer giveUp()
	first := propose(ctx, "first", true)
	<-host
	second := propose(testContext(t), "second", false)
	leader.set(Leader{Replica: 2, Term: 2})
	if entry := <-host; !bytes.Contains(entry, []byte("first")) || bytes.Index(entry, []byte("second")) < bytes.Index(entry, []byte("first")) {
		t.Errorf("the entry for the new leader is %q", entry)
	}
	leader.set(Leader{Replica: 3, Term: 3})
	if entry := <-host; !bytes.Contains(entry, []byte("first")) || bytes.Contains(entry, []byte("second")) {
		t.Errorf("the entry for the third leader is %q", entry)
	}
	giveUp()
	for _, answer := range []<-chan error{first, second} {
		if err := <-answer; !problem.Is(err, problem.Timeout) {
			t.Errorf("a batch that may have been applied: %v", err)
		}
	}
	leader.set(Leader{Replica: 1, Term: 4})
}
