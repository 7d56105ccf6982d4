package dataflow

import (
	"bytes"
	"encoding/binary"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// openSessionPart lists the sessions of which only some timers have fired, in the state of the first Admit.
const openSessionPart = 1

// gapExpiry frees a session when the timers of all its rows have fired, each a gap after its event.
func (g *grouping) gapExpiry() expiry {
	subject := func(d *delta.Delta) []byte {
		if g.sortKeys(d, make([][]byte, len(g.aggregates))) != nil { // the group does not count the row
			return nil
		}
		return append(codec.AppendBytes(nil, groupKey(nil, d.Values, g.keys...)), d.ID...)
	}
	return expiry{subject: subject, free: g.countTimer}
}

// countTimer is expiry.free for gapExpiry.
func (g *grouping) countTimer(r *Run, subject []byte) bool {
	in := codec.Decoder{Src: subject}
	id := in.Bytes()
	counter := g.key(len(g.Aggregates)+2, id, nil)
	stored, since, fired := r.get(counter), eventtime.Read(r.Watermark.firstTimer), int64(0)
	if stored != nil {
		since = eventtime.Read(stored)
		fired, _ = binary.Varint(stored[eventtime.Size:])
	}
	name := codec.AppendBytes(binary.AppendUvarint(since.Append(nil), uint64(g.label)), id)
	if rows, _ := binary.Varint(r.get(g.key(0, id, nil))); fired+1 < rows {
		r.set(counter, stored != nil, binary.AppendVarint(since.Append(nil), fired+1))
		if stored == nil {
			r.listSession(name)
		}
		return true
	}
	if !g.freeGroup(r, id) {
		return false
	}
	if stored != nil {
		freeEntry(r, counter)
		r.unlistSession(name)
	}
	return true
}

// oldestSession returns where the first name in openSessionPart is kept.
func (p *Program) oldestSession(progress *Progress) *[]byte {
	return &progress.slots[p.sources[p.timers.firstSource()].number].cursor
}

// listSession adds an open session. Names arrive in ascending order, like timers.
func (r *Run) listSession(name []byte) {
	r.set(r.program.timers.key(openSessionPart, nil, name), false, []byte{1})
	if oldest := r.program.oldestSession(r.Progress); len(*oldest) == 0 {
		*oldest = name
	}
}

func (r *Run) unlistSession(name []byte) {
	prefix, key := r.program.timers.key(openSessionPart, nil, nil), r.program.timers.key(openSessionPart, nil, name)
	freeEntry(r, key)
	if oldest := r.program.oldestSession(r.Progress); bytes.Equal(*oldest, name) {
		*oldest = nil
		for _, e := range r.scan(key, storage.After(prefix), 1) {
			*oldest = e.Key[len(prefix):]
		}
	}
}

// forgetting adds Node.Forgets to e: the timer of the newest row frees the rest of its partition. It
// waits while a change of the partition may be pending.
func (s *sequence) forgetting(e expiry) expiry {
	const remains = 3 // the row, an older one that freeLast has kept, and the end marker
	freeRow := e.free
	e.free = func(r *Run, subject []byte) bool {
		key := subject
		if s.Reverse {
			key = inverted(subject)
		}
		if !s.Forgets || !s.isNewest(r, key) {
			return freeRow(r, subject)
		}
		if !r.Current() {
			return false
		}
		for _, rest := range r.scan(key, storage.After(s.partitionOf(key)), remains) {
			freeEntry(r, rest.Key)
		}
		return true
	}
	return e
}

// isNewest reports whether a partition whose Order ascends has no later event than the one at key.
func (s *sequence) isNewest(r *Run, key []byte) bool {
	if s.Reverse {
		return len(r.scan(s.partitionOf(key), key, 1)) == 0
	}
	return len(r.scan(successor(key), append(s.partitionOf(key), sequenceEnd), 1)) == 0
}
