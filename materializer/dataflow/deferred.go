package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// Deferred counts the transactions that a plan of version 2 processes only after its build. They are stored
// like those in the inbox, but with chunk numbers that no build reaches.
type Deferred struct {
	transactions int64
	lastWhole    int64 // the number of the last one that is not partial, or 0
	chunks       int64
	backlog      int64 // see Progress
	index, since int64 // of the first one
}

// firstDeferredChunk exceeds the number of chunks that a build writes to the inbox.
const firstDeferredChunk = 1 << 48

// Add stores a transaction. The caller must pass the changes of the tables to Run.Announce.
func (d *Deferred) Add(store *apply.Ordered, t Transaction) {
	if d.transactions == 0 {
		d.index, d.since = t.Index, t.Time
	}
	d.transactions++
	if !t.Partial {
		d.lastWhole = d.transactions
	}
	qs := queues{store: store, backlog: &d.backlog}
	for rest := slices.Concat([]delta.Delta{t.header(true)}, t.Deltas); len(rest) > 0; d.chunks++ {
		rest = qs.saveChunk(chunkKey(inbox, firstDeferredChunk+d.chunks), rest)
	}
}

// Release makes the transactions the inbox of p, which must be Current and not Busy.
func (d *Deferred) Release(p *Progress) {
	if d.transactions == 0 {
		return
	}
	if d.lastWhole > 0 {
		p.lastWhole = p.Received + d.lastWhole
	}
	p.slots[inbox].head, p.slots[inbox].tail = firstDeferredChunk, firstDeferredChunk+d.chunks
	p.Received, p.Backlog, p.Index, p.Since = p.Received+d.transactions, p.Backlog+d.backlog, d.index, d.since
}

func (d *Deferred) numbers() []*int64 {
	return []*int64{&d.transactions, &d.lastWhole, &d.chunks, &d.backlog, &d.index, &d.since}
}

// Append appends the encoding of d.
func (d *Deferred) Append(dst []byte) []byte { return appendNumbers(dst, d.numbers()) }

// Decode reads the output of Append.
func (d *Deferred) Decode(in *codec.Decoder) { readNumbers(in, d.numbers()) }
