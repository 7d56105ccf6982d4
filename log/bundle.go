package log

import (
	"cmp"
	"encoding/binary"
	"runtime"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/spool"
)

// bundle is the proposals that share an entry.
type bundle struct {
	proposals []*proposal
	batches   [][]byte
	pipelines []*Pipeline // held
	entry     []byte
	spooled   spool.Spooled // the places of its batches
	command   []byte        // what Raft gets: the entry, or its stub
	timestamp int64
	size      int // of the batches
	encoded   chan struct{}
	number    uint64 // from 1
}

// reset empties b, whose proposals have their answers.
func (b *bundle) reset() {
	b.encoded = make(chan struct{})
	b.proposals, b.batches, b.size = b.proposals[:0], b.batches[:0], 0
}

func (b *bundle) add(w *proposal) {
	w.encoded = b.encoded
	b.proposals, b.batches = append(b.proposals, w), append(b.batches, w.batch)
	b.size += len(w.batch)
}

// sequencer ensures that bundles are proposed in the order in which they left the queue. Batches
// are therefore reordered only if an entry is lost together with a leader.
type sequencer struct {
	sync.Mutex

	last     uint64 // the bundle proposed last
	advanced sync.Cond
}

// run calls propose after all bundles with lower numbers have been proposed. It must be called
// exactly once for each number.
func (t *sequencer) run(number uint64, propose func()) {
	t.Lock()
	defer t.Unlock()
	for t.last+1 != number {
		t.advanced.Wait()
	}
	propose()
	t.last = number
	t.advanced.Broadcast()
}

// take waits for proposals and moves as many to b, whose last ones have been answered, as fit an
// entry, but at least one. It assigns b its timestamp, number and spool positions. It returns false
// when closed.
func (p *proposer) take(b *bundle) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, held := range b.pipelines {
		delete(p.mu.pipelines, held)
	}
	b.pipelines = b.pipelines[:0]
	b.reset()
	for p.moveLocked(b); len(b.proposals) == 0; p.moveLocked(b) {
		if p.mu.closed {
			return false
		}
		p.work.Wait()
		// The runtime has a sender run before those who are about to write. They shall share the entry.
		p.mu.Unlock()
		runtime.Gosched()
		p.mu.Lock()
	}
	if len(p.mu.waiting) > 0 {
		p.work.Signal()
	}
	p.mu.taken++
	b.timestamp, b.number = clock.Micros(p.clock), p.mu.taken // apply keeps timestamps in order
	if p.spooler != nil {
		b.spooled = p.spooler.Place(b.batches)
	}
	return true
}

// moveLocked moves what may go now from those that wait to b.
func (p *proposer) moveLocked(b *bundle) {
	rest, full := p.mu.waiting[:0], false
	for _, w := range p.mu.waiting {
		full = full || len(b.proposals) > 0 && b.size+len(w.batch) > p.limits.entry
		if full || !p.holdLocked(w.pipeline, b) {
			rest = append(rest, w)
			continue
		}
		b.add(w)
	}
	clear(p.mu.waiting[len(rest):])
	p.mu.waiting = rest
}

// holdLocked gives pipeline to b, unless another bundle has it.
func (p *proposer) holdLocked(pipeline *Pipeline, b *bundle) bool {
	holder := p.mu.pipelines[pipeline]
	if pipeline == nil || holder == b {
		return true
	}
	if holder != nil {
		return false
	}
	if p.mu.pipelines == nil {
		p.mu.pipelines = make(map[*Pipeline]*bundle)
	}
	p.mu.pipelines[pipeline] = b
	b.pipelines = append(b.pipelines, pipeline)
	return true
}

func (p *proposer) encode(b *bundle) {
	b.entry = slices.Grow(b.entry[:0], b.size+entry.MaxHeaderSize+binary.MaxVarintLen64*len(b.batches))
	b.entry = entry.Append(b.entry, b.timestamp, b.batches)
	clear(b.batches)
	close(b.encoded)
}

// ProposeOptions says how a batch is proposed. The zero value asks for nothing special.
type ProposeOptions struct {
	// FreesSpace says that the batch gives disk space back, as dropping a table does: a nearly full
	// disk takes it out of the first half of its reserve.
	FreesSpace bool
	// UsesReserved says that Options.Reserved is for this batch.
	UsesReserved bool
	// Work estimates what applying the batches costs beyond their size, as the number of bytes that take
	// equally long to append. It counts in the group's admission.Window.
	Work int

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
	passes := p.failure.Err() == nil && (unknown || problem.Is(err, problem.Overloaded))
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
		again = append(again, w)
	}
	p.mu.waiting = append(again, p.mu.waiting...)
	p.mu.Unlock()
	if len(again) > 0 {
		<-time.After(repeatPause)
	}
}
