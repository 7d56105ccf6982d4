package dataflow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// awaitsState reports whether the plan has an Extension, and the handover is still to come. Until then
// it ignores all rows.
func (r *Run) awaitsState() bool { return r.program.extension != nil && r.inheriting == recomputing }

// succeed is Program.Succeed for a plan with an Extension.
func (e Extension) succeed(next, old *Progress) {
	last := max(next.Received, old.Received) // lists store the numbers of transactions
	next.Received, next.Published, next.started = last, last, last
	next.Now, next.Rows, next.Errors, next.listed = old.Now, old.Rows, old.Errors, old.listed
	next.Watermark, next.phase, next.inheriting = old.Watermark, adopting, firstPass
	next.Watermark.freeing = nil // the parts of a Group may get other numbers
	for i, a := range e {
		if a.Stage > 0 {
			to, from := &next.slots[i+1], &old.slots[a.Stage]
			to.due, to.matches, to.cursor, to.lookup = from.due, from.matches, from.cursor, from.lookup
		}
	}
}

// adopt continues to copy the errors and the state of the predecessor.
func (r *Run) adopt() {
	old := r.Predecessor
	passes := []statePass{{old.Store, []byte{keyError}, func(r *Run, e storage.Entry) { r.store.Set(e.Key, e.Value) }}}
	for _, op := range r.program.operators {
		if n := op.ancestor.Stage; n > 0 {
			a := adoption{op.ancestor, old.Program.operators[n-1], op}
			passes = append(passes, statePass{old.Store, op.statePrefix(), a.copyEntry})
		}
	}
	if r.continuePasses(passes...) {
		r.phase = idle
	}
}

// adoption converts the entries of one stage.
type adoption struct {
	*Ancestor
	old, next *operator
}

func (a adoption) copyEntry(r *Run, e storage.Entry) {
	switch part, _, _ := splitKey(e.Key); a.next.Op {
	case flowplan.Group:
		a.copyGroupEntry(r, e)
		return
	case flowplan.Window, flowplan.AsOf:
		a.markEnd(r, e.Key)
		e.Value = a.sequenceEntry(e, slices.Concat(a.next.statePrefix(), r.cursor))
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin:
		e.Value = padAfterNumber(e.Value, a.Inputs[part%hiddenParts])
	case flowplan.Top:
		e.Value = a.topEntry(part, e.Value)
	case flowplan.Temporal, flowplan.Tick:
		if e.Value[0] != 0 || a.next.Op == flowplan.Tick { // a closedRow has no values
			e.Value = padEncoded(nil, e.Value, a.Inputs[0])
		}
	case flowplan.Admit, flowplan.Source, flowplan.Unit, flowplan.Filter, flowplan.Project, flowplan.Union, flowplan.Collect, flowplan.Expand, flowplan.Freeze: // timers have no values
	}
	r.set(e.Key, false, e.Value)
}

// padEncoded appends the padded form of an encoded row to dst.
func padEncoded(dst, raw []byte, places []int) []byte {
	in := codec.Decoder{Src: raw}
	values := delta.ReadValues(&in)
	delta.Intact(!in.Bad)
	return delta.AppendValues(dst, padded(values, places))
}

// padAfterNumber pads an entry that has a varint and a row.
func padAfterNumber(raw []byte, places []int) []byte {
	_, n := binary.Uvarint(raw)
	return padEncoded(bytes.Clone(raw[:n]), raw[n:], places)
}

func (a adoption) topEntry(part int, raw []byte) []byte {
	if part == topOthers {
		return padAfterNumber(raw, a.Inputs[0])
	}
	g := decodeRanking(nil, raw)
	raw = binary.AppendVarint(nil, g.others)
	for _, e := range g.leaders {
		raw = codec.AppendBytes(codec.AppendBytes(raw, e.Key), padAfterNumber(e.Value, a.Inputs[0]))
	}
	return raw
}

func (a adoption) copyGroupEntry(r *Run, e storage.Entry) {
	g, keys := a.next.grouping, len(a.next.Keys)
	part, id, rest := splitKey(e.Key)
	switch beyond := part - len(a.old.Aggregates); {
	case part == 0:
		old, own := a.old.grouping.decode(id, e.Value), g.decode(id, nil)
		own.rows = old.rows
		for i, from := range a.Outputs[keys:] {
			if from < 0 {
				own.accumulators[i].gaps.earlier = 1
			} else {
				own.accumulators[i] = old.accumulators[from-keys]
			}
		}
		g.write(r, own)
	case beyond == 1: // the output of its Collect
		r.set(g.key(len(g.Aggregates)+beyond, id, rest), false, padEncoded(nil, e.Value, a.Outputs))
	case beyond > 1: // about a session
		r.set(g.key(len(g.Aggregates)+beyond, id, rest), false, e.Value)
	default:
		for i, from := range a.Outputs[keys:] {
			if from == keys+part-1 {
				r.set(g.key(i+1, id, rest), false, e.Value)
			}
		}
	}
}

// sequenceEntry converts a row or an end marker. previous begins with the key of the entry before it.
func (a adoption) sequenceEntry(e storage.Entry, previous []byte) []byte {
	old := a.old.sequence
	partition := old.partitionOf(e.Key)
	raw := a.carry(old.carryOf(&e), !old.freesFirst() && !bytes.HasPrefix(previous, partition))
	if e.Key[len(partition)] == sequenceEnd {
		return raw
	}
	d := decodeSequenceRow(e.Value)
	if d.Port == left && len(d.Values) > old.width {
		d.Values = padded(d.Values, a.Outputs)
	} else if d.Port < len(a.Inputs) { // otherwise it is a number of peers
		d.Values = padded(d.Values, a.Inputs[d.Port])
	}
	return d.Append(raw)
}

// carry returns the beginning of an entry. isFirst tells that no row has ever preceded it.
func (a adoption) carry(raw []byte, isFirst bool) []byte {
	old, next := a.old.sequence, a.next.sequence
	before, carries := old.decode(raw), make([]carry, len(next.functions))
	for i, from := range a.Outputs[next.width:] {
		if from >= 0 {
			carries[i] = before[from-old.width]
		} else if !isFirst {
			carries[i] = next.functions[i].unknownCarry()
		}
	}
	return codec.AppendBytes(nil, next.encode(carries))
}

// markEnd adds the end marker of a partition if only the new functions need one.
func (a adoption) markEnd(r *Run, key []byte) {
	s := a.next.sequence
	end := append(s.partitionOf(key), sequenceEnd)
	if slices.Contains(a.Outputs[s.width:], -1) && r.get(end) == nil && r.Predecessor.Store.Get(end) == nil {
		r.set(end, false, a.carry(a.old.sequence.noCarry, false))
	}
}
