package dataflow

import (
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/system/baretree"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/internal/sorter"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// pending has the last delta for each key that an operator has yet to apply. The deltas are stored
// only if they outlast a Run.
type pending struct {
	run    *Run
	prefix []byte // differs between publications, so that no scan meets the deleted keys of another
	memory baretree.Tree[string, *delta.Delta]
	stored bool
	page   []storage.Entry // the first stored deltas
	from   []byte          // no stored key is less

	// A build has no output to retract, and so never looks up a key. It adds up its deltas in a sorter,
	// which stores many of them in one entry.
	build *sorter.Sorter
	first delta.Delta // of build

	position []byte // where the operator has stopped
}

// deferChanges sets the drain of an operator that applies its changes in key order, once its input is
// complete. In their own order, each piece of a large change could revise the whole output.
func deferChanges(op *operator, absorb func(*Run, *pending, *delta.Delta), apply func(*Run, *pending) bool) {
	op.drain = func(r *Run) bool {
		if r.matches == 0 && r.queues.drained(op) {
			return true
		}
		p := r.pendingOf(op)
		r.matches = 1 // there are pending changes
		for d := range r.queues.input(op) {
			absorb(r, p, d)
		}
		if !r.queues.drained(op) || !r.complete() {
			return r.queues.drained(op)
		}
		if p.stored {
			p.save()
		}
		if !apply(r, p) {
			r.cursor = append(codec.AppendBytes(nil, p.from), p.position...)
			return false
		}
		delete(r.pending, op)
		r.cursor, r.matches = nil, 0
		return true
	}
}

func (r *Run) pendingOf(op *operator) *pending {
	if p := r.pending[op]; p != nil {
		return p
	}
	p := &pending{run: r, stored: r.matches != 0 && r.Settled()}
	if !r.Settled() {
		_, p.build = r.sortersOf(op.number) // release uses it only afterwards
	}
	p.prefix = binary.BigEndian.AppendUint64(binary.AppendUvarint([]byte{keyPending}, uint64(op.number)), uint64(r.Published))
	if len(r.cursor) > 0 {
		in := codec.Decoder{Src: r.cursor}
		p.from = in.Bytes()
		p.position = in.Src
	}
	if r.pending == nil {
		r.pending = map[*operator]*pending{}
	}
	r.pending[op] = p
	return p
}

func (p *pending) set(key []byte, d *delta.Delta) {
	p.run.budget -= d.Units()
	if p.build == nil {
		baretree.Of(&p.memory).Set(string(key), new(*d))
		return
	}
	unweighted := delta.Delta{ID: d.ID, Values: d.Values, Port: d.Port}
	p.build.Add(delta.Sorted{Key: key, Raw: unweighted.Append(make([]byte, 0, d.SizeHint())), Weight: d.Weight})
}

// retractsOutput reports whether d retracts a row that the operator has applied.
func (p *pending) retractsOutput(key []byte, d *delta.Delta) bool {
	return d.Weight < 0 && p.build == nil && p.get(key) == nil
}

// get returns the delta of a key, or nil.
func (p *pending) get(key []byte) *delta.Delta {
	if d, ok := baretree.Of(&p.memory).Get(string(key)); ok || !p.stored {
		return d
	}
	if raw := p.run.get(slices.Concat(p.prefix, key)); raw != nil {
		return new(decodeDelta(raw))
	}
	return nil
}

// ready must precede peek. It returns false if the budget is spent before the least key is known.
func (p *pending) ready() bool {
	return p.build == nil || p.build.Prepare() || p.build.Size() == 0
}

// peek returns the least key and its delta, or nil. The delta is valid until the next call.
func (p *pending) peek() ([]byte, *delta.Delta) {
	if p.build != nil && p.build.Size() > 0 {
		row := p.build.First()
		p.first = decodeDelta(row.Raw)
		p.first.Weight = row.Weight
		return row.Key, &p.first
	}
	if p.stored && len(p.page) == 0 {
		p.page = p.run.scan(slices.Concat(p.prefix, p.from), storage.After(p.prefix), max(1, p.run.pageSize()/4))
		p.stored = len(p.page) > 0
	}
	if p.stored {
		return p.page[0].Key[len(p.prefix):], new(decodeDelta(p.page[0].Value))
	}
	key, d, _ := baretree.Of(&p.memory).Min()
	return []byte(key), d
}

// pop removes what peek has returned.
func (p *pending) pop() {
	p.run.budget--
	switch {
	case p.build != nil:
		p.build.Pop()
	case p.stored:
		p.run.store.Set(p.page[0].Key, nil)
		p.from, p.page = p.page[0].Key[len(p.prefix):], p.page[1:]
	default:
		baretree.Of(&p.memory).PopMin()
	}
}

func (p *pending) save() {
	for key, d := range baretree.Of(&p.memory).Scan {
		p.run.store.Set(append(slices.Clip(p.prefix), key...), d.Append(nil))
	}
	baretree.Of(&p.memory).Clear()
}

// savePending stores the pending deltas that are still in memory.
func (r *Run) savePending() {
	for _, p := range r.pending {
		p.save()
	}
}
