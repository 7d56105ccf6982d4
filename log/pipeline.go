package log

import (
	"cmp"
	"time"

	"kalamlog.dev/kalam/internal/problem"
)

// ProposeOptions says how a batch is proposed. The zero value asks for nothing special.
type ProposeOptions struct {
	// FreesSpace says that the batch gives disk space back, as dropping a table does: a nearly full
	// disk takes it out of the first half of its reserve.
	FreesSpace bool

	// Pipeline keeps the batch behind those that were queued in the same Pipeline before; nil: the
	// batch needs no order.
	Pipeline *Pipeline
	// Queued is called when the batch is queued: the next one of the Pipeline may be proposed then.
	// It must not block. Default none.
	Queued func()
	// Idempotent reports whether the i-th batch of the call takes effect only once, however often
	// it is proposed. It matters only in a Pipeline. Default: no batch is idempotent.
	Idempotent func(i int) bool
}

// Pipeline keeps batches in order whose writer does not wait for each answer: those proposed to one
// group with one Pipeline are applied in the order in which they were queued. They share entries
// with all others, but no two entries with batches of a Pipeline are in flight at once. An
// idempotent batch whose outcome is unknown is proposed again before any later one, until its
// context ends. The zero value is ready for use. Safe for concurrent use.
type Pipeline struct {
	_ byte // so that each has an address of its own
}

// repeatPause is how long a Pipeline pauses before its batches are proposed again.
const repeatPause = 20 * time.Millisecond

// fail answers the proposals of a bundle that has failed with err, except for those that are
// proposed again. These return to the front of the queue while b still holds their pipelines.
func (p *proposer) fail(b *bundle, err error) {
	unknown := problem.Is(err, problem.Timeout)
	passes := p.failure.err() == nil && (unknown || problem.Is(err, problem.Overloaded))
	var again []*proposal
	p.mu.Lock()
	for _, w := range b.proposals {
		if unknown && w.unknown == nil {
			w.unknown = err
		}
		if !w.repeatable || w.unknown == nil || !passes || p.mu.closed {
			w.answer <- Answer{Err: cmp.Or(w.unknown, err)}
			continue
		}
		w.encoded = nil
		p.mu.bytes += len(w.batch)
		again = append(again, w)
	}
	p.mu.waiting = append(again, p.mu.waiting...)
	p.mu.Unlock()
	if len(again) > 0 {
		<-time.After(repeatPause)
	}
}
