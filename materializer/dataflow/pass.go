package dataflow

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// pass merges pending changes into one partition of a sequence. It starts at a change, and ends at
// the first stored row whose carry is still correct.
type pass struct {
	*sequence
	run       *Run
	partition []byte
	from      []byte  // the rows before this key are finished
	incoming  []byte  // the encoded carry after these rows
	carries   []carry // the same, but moving frames may have advanced towards the next row
	changed   []byte  // the last changed key, while it is within a moving frame

	page     []storage.Entry // the next stored rows
	pageSize int
	lastPage bool
}

// merge applies the pending changes while there is budget, and reports whether it has finished.
func (s *sequence) merge(r *Run, changes *pending) bool {
	p := s.resume(r, changes.position)
	changes.position = nil
	for changes.ready() {
		key, d := changes.peek()
		if p == nil && d == nil {
			return true
		}
		if p == nil {
			p = &pass{sequence: s, run: r, partition: s.partitionOf(key), from: key}
			p.incoming = s.carryOf(p.stored())
			p.carries = s.decode(p.incoming)
		}
		if p.step(changes, key, d) {
			p = nil
		}
		if r.budget <= 0 {
			break
		}
	}
	changes.position = p.position()
	return false
}

// position encodes an interrupted pass, which may be nil.
func (p *pass) position() (raw []byte) {
	if p == nil {
		return nil
	}
	for _, part := range [][]byte{p.from, p.incoming, p.encode(p.carries), p.changed} {
		raw = codec.AppendBytes(raw, part)
	}
	return raw
}

// resume is the inverse of position.
func (s *sequence) resume(r *Run, position []byte) *pass {
	if len(position) == 0 {
		return nil
	}
	in := codec.Decoder{Src: position}
	p := &pass{sequence: s, run: r, from: in.Bytes(), incoming: in.Bytes(), carries: s.decode(in.Bytes()), changed: in.Bytes()}
	delta.Intact(!in.Bad)
	p.partition = s.partitionOf(p.from)
	return p
}

// stored returns the next entry of the partition, or nil. Most passes are short, so pages start small.
func (p *pass) stored() *storage.Entry {
	if len(p.page) == 0 && !p.lastPage && p.run.Settled() { // a build has no later entries
		p.pageSize = min(2*max(1, p.pageSize), p.run.pageSize())
		p.page = p.run.scan(p.from, storage.After(p.partition), p.pageSize)
		p.lastPage = len(p.page) < p.pageSize
	}
	if len(p.page) == 0 {
		return nil
	}
	return &p.page[0]
}

// step handles the next change or the next stored row, and reports whether the pass has ended.
func (p *pass) step(changes *pending, key []byte, d *delta.Delta) bool {
	switch old := p.stored(); {
	case bytes.HasPrefix(key, p.partition) && (old == nil || bytes.Compare(key, old.Key) <= 0):
		if p.change(key, *d, old != nil && bytes.Equal(key, old.Key)) {
			changes.pop()
		}
	case len(p.changed) == 0 && bytes.Equal(p.incoming, p.carryOf(old)) && (old != nil || !p.marksEnd()):
		return true
	case old == nil || old.Key[len(p.partition)] == sequenceEnd:
		var raw []byte
		if !bytes.Equal(p.incoming, p.noCarry) || p.marksEnd() {
			raw = codec.AppendBytes(nil, p.incoming)
		}
		p.run.set(append(p.partition, sequenceEnd), old != nil, raw)
		return true
	default:
		p.revise(old)
	}
	return false
}

// change inserts or deletes a row, and reports whether it has finished.
func (p *pass) change(key []byte, d delta.Delta, replaces bool) bool {
	var raw []byte
	if d.Weight > 0 {
		if !p.compute(key, &d) {
			return false
		}
		if d.Port == left {
			p.emitRow(p.run, d, 1)
		}
		raw = p.entry(&d)
	}
	p.changed = key
	p.write(key, replaces, raw)
	return true
}

// revise computes a stored row again.
func (p *pass) revise(old *storage.Entry) {
	before := decodeSequenceRow(old.Value)
	after := before
	if !p.compute(old.Key, &after) {
		return
	}
	if after.Error != before.Error || !delta.SameValues(after.Values, before.Values) {
		p.emitRow(p.run, before, -1)
		p.emitRow(p.run, after, 1)
	}
	p.write(old.Key, true, p.entry(&after))
}

func (p *pass) entry(d *delta.Delta) []byte {
	return d.Append(codec.AppendBytes(make([]byte, 0, len(p.incoming)+d.SizeHint()), p.incoming))
}

// write stores or deletes an entry, and moves past it.
func (p *pass) write(key []byte, existed bool, raw []byte) {
	p.run.set(key, existed, raw)
	p.run.budget -= int64(len(p.incoming)) / delta.BytesPerUnit
	if existed {
		p.page = p.page[1:]
	}
	if i := p.exhausted(); i >= 0 { // all further rows get the same carry
		clear(p.carries)
		p.carries[i].rows, p.changed = p.functions[i].Limit, nil
	}
	p.from, p.incoming = successor(key), p.encode(p.carries)
	for i := range p.functions {
		if p.functions[i].Moving && bytes.Compare(p.carries[i].tail, p.changed) <= 0 {
			return
		}
	}
	p.changed = nil
}

// exhausted returns a function that has reached its Limit, or -1.
func (p *pass) exhausted() int {
	for i := range p.functions {
		if limit := p.functions[i].Limit; limit > 0 && p.carries[i].rows >= limit {
			return i
		}
	}
	return -1
}

// compute adds a row to the carries and sets its results. It returns false if it must be repeated.
func (p *pass) compute(key []byte, d *delta.Delta) bool {
	before := d.Values
	if d.Port == left {
		d.Values, d.Error = slices.Clip(d.Values[:p.width]), ""
	}
	if p.exhausted() >= 0 {
		return true
	}
	for i := range p.functions {
		if f := &p.functions[i]; d.Port == right {
			f.observe(&p.carries[i], d)
		} else if f.Moving && !p.moveFrame(f, &p.carries[i], key, d.Values) {
			return false
		}
	}
	if d.Port == left {
		p.addResults(key, d, before[p.width:])
	}
	return true
}

// addResults appends the results to d. One that was unknown before stays so, because the row may be final.
func (p *pass) addResults(key []byte, d *delta.Delta, before []datum.Value) {
	d.Values = append(make([]datum.Value, 0, len(p.fields)), d.Values...)
	for i := range p.functions {
		v, err := p.functions[i].next(&p.carries[i], key, d.Values)
		if p.functions[i].added && (p.carries[i].gaps.exist() || i < len(before) && isUnknown(before[i])) {
			v, err = unknownValue, nil
		}
		if cause := problem.As(err); cause != nil {
			d.Error = cause.Message
		} else if err != nil {
			d.Error = err.Error()
		}
		d.Values = append(d.Values, v)
	}
}
