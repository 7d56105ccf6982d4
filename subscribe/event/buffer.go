package event

import "sync"

// Pool reuses batches. It is safe for concurrent use.
type Pool struct {
	BufferBytes int // memory limit of one subscriber
	batches     sync.Pool
}

// Get returns an empty batch.
func (p *Pool) Get() *Batch {
	if b, ok := p.batches.Get().(*Batch); ok {
		return b
	}
	return new(Batch)
}

// Put makes b, which may be nil, available for reuse, unless it has grown large.
func (p *Pool) Put(b *Batch) {
	if b == nil || b.Memory() > p.BufferBytes {
		return
	}
	b.Reset()
	p.batches.Put(b)
}

// Buffer holds the events that are being collected for one subscriber, or were last returned to it.
type Buffer struct {
	Pool  *Pool
	batch *Batch // nil: none

	warnings warnings
}

// Budget returns the number of bytes of changes to read, and of events to collect, in one step.
// Changes, events and their encoded form together stay within BufferBytes, because nothing is read
// while events are being sent.
func (b *Buffer) Budget() int { return max(1, b.Pool.BufferBytes/4) }

// Batch returns the events being collected.
func (b *Buffer) Batch() *Batch {
	if b.batch == nil {
		b.batch = b.Pool.Get()
	}
	return b.batch
}

// HasEvents reports whether there are events to return.
func (b *Buffer) HasEvents() bool { return b.batch != nil && len(b.batch.events) > 0 }

// Coalesce merges the changes of each row in the events that are about to be returned.
func (b *Buffer) Coalesce() {
	if !b.HasEvents() || len(b.batch.events) == 1 {
		return
	}
	merged := b.Pool.Get()
	merged.AddCoalesced(b.batch.Finish().Events)
	b.Pool.Put(b.batch)
	b.batch = merged
}

// FirstReset returns the first Reset event, without its payload, or nil.
func (b *Buffer) FirstReset() *Event {
	for i := 0; b.batch != nil && i < b.batch.Len(); i++ {
		if e := &b.batch.events[i]; e.Type == Reset {
			return e
		}
	}
	return nil
}

// Release frees the events, so that a waiting subscriber holds no memory.
func (b *Buffer) Release() {
	b.Pool.Put(b.batch)
	b.batch = nil
}
