package log

import (
	"encoding/binary"
	"runtime"
	"slices"
	"sync"

	"kalamlog.dev/kalam/internal/system/clock"
)

// bundle is the proposals that share an entry.
type bundle struct {
	proposals []*proposal
	batches   [][]byte
	pipelines []*Pipeline // held
	entry     []byte
	spooled   spooled // the places of its batches
	command   []byte  // what Raft gets: the entry, or its stub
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
	p.mu.bytes -= b.size
	p.wakeRoomLocked()
	if len(p.mu.waiting) > 0 {
		p.work.Signal()
	}
	p.mu.taken++
	b.timestamp, b.number = clock.Micros(p.clock), p.mu.taken // apply keeps timestamps in order
	if p.spooler != nil {
		b.spooled = p.spooler.place(b.batches)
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
	b.entry = slices.Grow(b.entry[:0], b.size+entryHead+binary.MaxVarintLen64*len(b.batches))
	b.entry = appendEntry(b.entry, b.timestamp, b.batches)
	clear(b.batches)
	close(b.encoded)
}
