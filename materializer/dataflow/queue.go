package dataflow

import (
	"encoding/binary"
	"iter"

	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/slab"
)

// queues holds the inbox and the queue of each operator during a Run. Each removed delta costs one
// unit of the budget.
type queues struct {
	all     []queue
	slots   []slot // with the stored chunks of each
	store   *apply.Ordered
	backlog *int64 // see Progress
	budget  *int64
}

// queue holds the deltas that wait for an operator: front, then the stored chunks, then back. Only
// what remains at the end of a Run is stored, so a view that keeps up never writes a queue.
type queue struct {
	front, back []delta.Delta
	buffer      slab.Buffer[delta.Delta] // of back, except in the inbox
	excess      int64                    // rows that the operator has emitted in this Run, less maxFanOut for each input
}

// inbox is the number of the queue that holds submitted transactions.
const inbox = 0

// chunkBytes is the size at which a stored chunk ends.
const chunkBytes = 4 << 10

func chunkKey(queue int, n int64) []byte {
	return binary.BigEndian.AppendUint64(binary.AppendUvarint([]byte{keyQueue}, uint64(queue)), uint64(n))
}

func (qs *queues) push(n int, d delta.Delta) {
	q := &qs.all[n]
	q.back = q.buffer.Push(q.back, d, &deltaArrays)
}

// peek returns the first delta of a queue, or nil if it is empty. It is valid until the next push.
func (qs *queues) peek(n int) *delta.Delta {
	q, s := &qs.all[n], &qs.slots[n]
	if len(q.front) == 0 && s.head < s.tail {
		var ok bool
		key := chunkKey(n, s.head)
		q.front, ok = delta.DecodeAll(qs.store.Get(key))
		delta.Intact(ok && len(q.front) > 0)
		for i := range q.front {
			*qs.backlog -= q.front[i].Units()
		}
		qs.store.Set(key, nil)
		s.head++
	}
	switch {
	case len(q.front) > 0:
		return &q.front[0]
	case len(q.back) > 0:
		return &q.back[0]
	}
	return nil
}

// pop removes the delta that peek has returned.
func (qs *queues) pop(n int) {
	q := &qs.all[n]
	q.excess -= maxFanOut
	if len(q.front) > 0 {
		q.front = q.front[1:]
	} else {
		q.back = q.back[1:]
	}
	*qs.budget--
}

// input removes and yields the deltas of an operator's queue while there is budget.
func (qs *queues) input(op *operator) iter.Seq[*delta.Delta] {
	return func(yield func(*delta.Delta) bool) {
		for *qs.budget > 0 {
			d := qs.peek(op.number)
			if d == nil {
				return
			}
			if qs.pop(op.number); !yield(d) {
				return
			}
		}
	}
}

// drained reports whether an operator's queue is empty.
func (qs *queues) drained(op *operator) bool {
	q, s := &qs.all[op.number], &qs.slots[op.number]
	return len(q.front)+len(q.back) == 0 && s.head == s.tail
}

// save stores the deltas that are still in memory.
func (qs *queues) save() {
	for n, q := range qs.all {
		s := &qs.slots[n]
		if len(q.front) > 0 { // the remainder of one chunk
			s.head--
			qs.saveChunk(chunkKey(n, s.head), q.front)
		}
		for ; len(q.back) > 0; s.tail++ {
			q.back = qs.saveChunk(chunkKey(n, s.tail), q.back)
		}
		q.buffer.Release(&deltaArrays)
		qs.all[n] = queue{}
	}
}

// saveChunk stores the first deltas, and returns the others.
func (qs *queues) saveChunk(key []byte, deltas []delta.Delta) []delta.Delta {
	var chunk []byte
	for ; len(deltas) > 0 && len(chunk) < chunkBytes; deltas = deltas[1:] {
		chunk = deltas[0].Append(chunk)
		*qs.backlog += deltas[0].Units()
	}
	qs.store.Set(key, chunk)
	return deltas
}

func decodeDelta(raw []byte) delta.Delta {
	in := codec.Decoder{Src: raw}
	d := delta.Read(&in)
	delta.Intact(!in.Bad && len(in.Src) == 0)
	return d
}
