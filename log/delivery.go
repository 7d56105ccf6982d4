package log

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/statemachine"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/spool"
	"kalamlog.dev/kalam/log/internal/types"
)

// deliver proposes b and returns a receipt for each of its batches.
func (p *proposer) deliver(b *bundle) ([]Receipt, error) {
	p.metrics.Entries.Inc()
	p.metrics.Batches.Observe(float64(len(b.proposals)))
	p.metrics.Proposed.Add(float64(len(b.entry)))
	start := p.clock.Now()
	result, err := p.spoolAndCommit(b)
	if err != nil {
		return nil, err
	}
	p.metrics.Commit.Observe(p.clock.Now().Sub(start).Seconds())
	if err := p.failure.Err(); err != nil {
		return nil, errUnknown(err)
	}
	if cap(b.entry) > 2*p.limits.entry {
		b.entry = nil
	}
	return receiptsOf(p.group, result, len(b.proposals))
}

func receiptsOf(group GroupID, result statemachine.Result, count int) ([]Receipt, error) {
	results, err := entry.SplitResults(result.Data, count)
	if err != nil {
		return nil, errUnknown(err)
	}
	position := PositionOf(Part{Group: group, Index: Index(result.Value)})
	receipts := make([]Receipt, count)
	for i := range receipts {
		receipts[i] = Receipt{Position: position, Result: results[i]}
	}
	return receipts, nil
}

// spoolAndCommit commits the entry of b, or its stub if it has places.
func (p *proposer) spoolAndCommit(b *bundle) (statemachine.Result, error) {
	e := b.spooled
	defer func() { b.command, b.spooled = nil, spool.Spooled{} }()
	if len(e.Places) == 0 {
		b.command = b.entry
		return p.commit(b)
	}
	e.Entry = b.entry
	b.command = p.spooler.Write(e)
	result, err := p.commit(b)
	unknown := problem.Is(err, problem.Timeout)
	if err != nil && !unknown {
		p.spooler.Withdraw(e)
	}
	if unknown || e.Mixed {
		b.entry = nil // the next one must not be written over it
	}
	return result, err
}

// commit proposes the command of b. An entry that the group surely did not take, as while it has no leader, is
// proposed again until the timeout.
func (p *proposer) commit(b *bundle) (statemachine.Result, error) {
	var late <-chan time.Time
	for first := true; ; first = false {
		result, again, err := p.commitOnce(b, first)
		if !again {
			return result, err
		}
		if first {
			late = time.After(p.limits.timeout)
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-p.failure.Done():
			return result, errFailed(p.failure.Err())
		case <-late:
			return result, problem.New(problem.Overloaded, "the group did not take the write").NothingWritten().
				WithHint("retry; if it goes on, see whether a majority of the nodes is up").Because(err)
		}
	}
}

// sendRate is how many bytes of an entry the slowest disk and network are thought to take in a
// second.
const sendRate = 1 << 20

// commitOnce reports in again that the entry was surely not taken and may be by a further attempt.
func (p *proposer) commitOnce(b *bundle, first bool) (_ statemachine.Result, again bool, err error) {
	elected := p.leader.another() // before the entry is on its way
	timeout := p.limits.timeout + time.Duration(len(b.entry))*time.Second/sendRate
	var pending Pending
	propose := func() { pending, err = p.host.Submit(p.group, b.command) }
	if first {
		p.sequencer.run(b.number, propose)
	} else {
		propose()
	}
	switch {
	case isReplicaClosed(err):
		return statemachine.Result{}, false, types.ErrClosing()
	case err != nil:
		return statemachine.Result{}, dragonboat.IsTempError(err), err
	}
	ended, err := p.awaitEntry(pending, elected, timeout)
	if err != nil {
		return statemachine.Result{}, false, err
	}
	result, err := pending.Outcome(ended)
	if err == nil || errors.Is(err, dragonboat.ErrShardNotReady) {
		return result, err != nil, err
	}
	return result, false, errUnknown(err)
}

// Causes of an unknown outcome.
var (
	errDeposed = errors.New("the leader changed")
	errLost    = errors.New("the entry got lost on its way to the leader")
)

// awaitEntry returns the end of an entry that was proposed with the given timeout. It reports an
// unknown outcome only if no node can determine the outcome soon:
//
// An entry that was sent to a leader that has since been replaced is either inherited by the new
// leader, forwarded to it soon, or never answered. Waiting longer would delay later entries.
//
// If the timeout has expired and this node has not applied anything recently, the group has no
// majority. Otherwise the node is busy, possibly with this entry. Once it has applied all entries
// committed so far, the entry was either among them or lost.
func (p *proposer) awaitEntry(
	pending Pending, elected <-chan struct{}, timeout time.Duration,
) (dragonboat.RequestResult, error) {
	ctx, cancel := context.WithCancel(context.Background())
	var settling sync.WaitGroup
	defer settling.Wait()
	defer cancel()
	var settled chan struct{}
	why := errLost
	settle := func() {
		if settled == nil {
			settled = make(chan struct{})
			settling.Go(func() {
				defer close(settled)
				p.awaitTakeover(ctx)
			})
		}
	}
	late := time.NewTimer(timeout)
	defer late.Stop()
	for {
		select {
		case r := <-pending.Ended():
			return r, nil
		case <-p.failure.Done():
			return dragonboat.RequestResult{}, errUnknown(p.failure.Err())
		case <-elected:
			elected, why = nil, errDeposed
			settle()
		case <-late.C:
			if !p.applies(timeout) {
				return dragonboat.RequestResult{}, errUnknown(dragonboat.ErrTimeout)
			}
			late.Reset(timeout)
			settle()
		case <-settled:
			select {
			case r := <-pending.Ended():
				return r, nil
			default:
				return dragonboat.RequestResult{}, errUnknown(why)
			}
		}
	}
}

// awaitTakeover returns a little after this node has applied everything that the present leader
// took over from the one before, or when ctx ends.
func (p *proposer) awaitTakeover(ctx context.Context) {
	if _, err := p.barrier(ctx); err != nil {
		<-ctx.Done() // nothing can be told: the entry's own timeout decides
		return
	}
	clock.Sleep(ctx, p.limits.takeover)
}
