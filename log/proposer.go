package log

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/metrics"
	"kalamlog.dev/kalam/log/internal/replica"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

// proposer bundles the batches of concurrent writers into Raft entries. A few senders each have one
// entry in flight. Batches that arrive while all senders are busy share the next entry.
type proposer struct {
	host    submitter
	group   GroupID
	clock   clock.Clock
	metrics *metrics.Metrics
	failure *replica.Failure
	leader  *leadership
	barrier func(context.Context) (Position, error) // Log.Barrier
	applies func(lately time.Duration) bool         // Replica.Applies
	spooler *spool.Spooler                          // nil: entries are proposed whole
	limits  proposerLimits
	done    sync.WaitGroup // senders

	mu struct {
		sync.Mutex
		waiting []*proposal

		// those that have proposals in an entry in flight
		pipelines map[*Pipeline]*bundle

		closed bool
		taken  uint64 // bundles so far
	}
	sequencer sequencer // orders the bundles
	work      sync.Cond // on mu: waiting is not empty, or closed
}

type proposerLimits struct {
	entry   int           // bytes of batches that share an entry
	batch   int           // bytes of one batch
	timeout time.Duration // for one entry, and more if it is large

	// for an entry proposed before an election, once what the new leader took over is applied
	takeover time.Duration

	senders int
}

// submitter is the part of a Host that proposes.
type submitter interface {
	Submit(group GroupID, command []byte) (Pending, error)
}

// proposal is one batch on its way.
type proposal struct {
	batch    []byte
	pipeline *Pipeline     // nil: none
	encoded  chan struct{} // closed when batch is no longer needed; nil while the proposal waits
	answer   chan Answer   // gets one

	// The rest is guarded by proposer.mu.
	repeatable bool  // it is proposed again if its outcome is unknown
	unknown    error // why the outcome of an earlier attempt is unknown; nil: there was none
}

// Answer is what became of one batch of several.
type Answer struct {
	Receipt Receipt
	Err     error
}

// start starts the senders. The fields before mu are set.
func (p *proposer) start() {
	p.work.L, p.sequencer.advanced.L = &p.mu, &p.sequencer
	for range p.limits.senders {
		p.done.Go(p.send)
	}
}

// closeGrace is how long closing waits for entries in flight, which a group without a majority
// never answers.
const closeGrace = 3 * time.Second

// close refuses what waits and returns when nothing is in flight any more, or after closeGrace;
// then closing the host ends it.
func (p *proposer) close() {
	p.mu.Lock()
	p.mu.closed = true
	waiting := p.mu.waiting
	p.mu.waiting = nil
	p.work.Broadcast()
	p.mu.Unlock()
	for _, w := range waiting {
		w.answer <- Answer{Err: cmp.Or(w.unknown, types.ErrClosing())}
	}
	idle := make(chan struct{})
	go func() {
		p.done.Wait()
		close(idle)
	}()
	select {
	case <-idle:
	case <-time.After(closeGrace):
	}
}

// propose is Log.Propose.
func (p *proposer) propose(ctx context.Context, batch []byte, o ProposeOptions) (Receipt, error) {
	w, err := p.newProposal(batch, 0, o)
	if err != nil {
		return Receipt{}, err
	}
	if err := p.enqueue(ctx, w); err != nil {
		return Receipt{}, err
	}
	if o.Queued != nil {
		o.Queued()
	}
	return p.await(ctx, w)
}

// proposeAll is Log.ProposeAll.
func (p *proposer) proposeAll(ctx context.Context, batches [][]byte, o ProposeOptions) []Answer {
	answers := make([]Answer, len(batches))
	all := make([]*proposal, 0, len(batches))
	for i, batch := range batches {
		w, err := p.newProposal(batch, i, o)
		if answers[i].Err = err; err == nil {
			all = append(all, w)
		}
	}
	err := p.enqueue(ctx, all...)
	if err == nil && o.Queued != nil {
		o.Queued()
	}
	for i := range answers {
		switch {
		case answers[i].Err != nil:
			continue
		case err != nil:
			answers[i].Err = err
		default:
			answers[i].Receipt, answers[i].Err = p.await(ctx, all[0])
		}
		all = all[1:]
	}
	return answers
}

// newProposal returns the proposal of the i-th batch of a call.
func (p *proposer) newProposal(batch []byte, i int, o ProposeOptions) (*proposal, error) {
	if len(batch) > p.limits.batch {
		return nil, problem.New(problem.BodyTooLarge, "a write of %d bytes is over the limit of %d", len(batch), p.limits.batch).
			WithHint("send the rows in smaller requests")
	}
	repeatable := o.Pipeline != nil && o.Idempotent != nil && o.Idempotent(i)
	return &proposal{batch: batch, pipeline: o.Pipeline, repeatable: repeatable, answer: make(chan Answer, 1)}, nil
}

// stallTime is how long a group must have applied nothing for a late writer to give up.
const stallTime = 500 * time.Millisecond

// await returns what became of a proposal that is queued. A writer whose deadline has passed keeps
// waiting while the group applies entries, because an unknown outcome would cause a duplicate.
func (p *proposer) await(ctx context.Context, w *proposal) (Receipt, error) {
	select {
	case a := <-w.answer:
		return a.Receipt, a.Err
	case <-ctx.Done():
	}
	p.mu.Lock()
	w.repeatable = false
	p.mu.Unlock()
	for errors.Is(context.Cause(ctx), context.DeadlineExceeded) && p.applies(max(stallTime, admission.StallOf(ctx))) {
		select {
		case a := <-w.answer:
			return a.Receipt, a.Err
		case <-time.After(stallTime / 5):
		}
	}
	return p.abandon(ctx, w)
}

// enqueue puts proposals behind those that wait.
func (p *proposer) enqueue(ctx context.Context, all ...*proposal) error {
	if err := ctx.Err(); err != nil {
		return errNotSent(ctx)
	}
	if err := p.failure.Err(); err != nil {
		return errFailed(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.closed {
		return types.ErrClosing()
	}
	p.mu.waiting = append(p.mu.waiting, all...)
	p.work.Signal()
	return nil
}

// abandon ends the wait for w: a batch that still waits is taken back, the outcome of one in flight
// is unknown.
func (p *proposer) abandon(ctx context.Context, w *proposal) (Receipt, error) {
	p.mu.Lock()
	encoded, unknown := w.encoded, w.unknown
	if encoded == nil {
		if i := slices.Index(p.mu.waiting, w); i >= 0 {
			p.mu.waiting = slices.Delete(p.mu.waiting, i, i+1)
		}
	}
	p.mu.Unlock()
	select {
	case a := <-w.answer:
		return a.Receipt, a.Err // it came just now, or close refused it
	default:
	}
	if encoded == nil {
		return Receipt{}, cmp.Or(unknown, errNotSent(ctx))
	}
	<-encoded // batch belongs to the caller again
	return Receipt{}, errUnknown(context.Cause(ctx))
}

func errNotSent(ctx context.Context) error {
	cause := context.Cause(ctx)
	if errors.Is(cause, context.DeadlineExceeded) {
		return problem.New(problem.Overloaded, "the write waited too long for its turn").NothingWritten().
			WithHint("retry with a longer timeout").Because(cause)
	}
	return problem.New(problem.Cancelled, "the caller went away before the write was sent").NothingWritten().Because(cause)
}

func errUnknown(cause error) error {
	return problem.New(problem.Timeout, "the write was not confirmed in time; its outcome is unknown").WithReason(problem.OutcomeUnknown).
		WithHint("repeat it with the same idempotency key, or read back what it should have written").Because(cause)
}

// errFailed is what a node answers that is about to end: others take the write, and so may this one when it
// has started again.
func errFailed(cause error) error {
	p := problem.New(problem.ShuttingDown, "the node's storage has failed, and it ends")
	if errors.Is(cause, ErrRemoved) {
		p = problem.New(problem.ShuttingDown, "this node was removed from its cluster").NothingWritten()
	}
	return p.WithHint("ask another node, or see the server's log").Because(cause)
}

// send proposes bundle after bundle until the proposer closes.
func (p *proposer) send() {
	var b bundle
	for p.take(&b) {
		p.encode(&b)
		receipts, err := p.deliver(&b)
		if err != nil {
			p.fail(&b, err)
			continue
		}
		for i, w := range b.proposals {
			w.answer <- Answer{Receipt: receipts[i]}
		}
	}
}
