package dataflow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// windowFunction is a compiled Call. The position of a missing column is -1.
type windowFunction struct {
	flowplan.Call
	arg, other, ahead int
	order, start      ordering
	compare           func(a, b datum.Value) int // for other
	tally             *aggregator                // nil for the functions above
	result            datum.Type
	added             bool // by an Extension
}

// carry is what a function retains of the rows that it has seen.
type carry struct {
	rows   int64         // counted so far, or in a moving frame
	values []datum.Value // the last arguments, or those of the chosen row
	key    []byte        // of the chosen row
	total  accumulator
	gaps   gaps

	tail   []byte // a moving frame starts at this key
	unseen []byte // the search for a new chosen row continues at this key

	// For a moving Min or Max: none of the last sorted rows is better than an earlier one of them, and last
	// is the latest compared value. If they fill the frame, its first value is the best.
	sorted int64
	last   datum.Value
}

func (c *compiler) windowFunction(s *sequence, call flowplan.Call) windowFunction {
	optional := func(name string) (int, datum.Type) {
		if name == "" {
			return -1, datum.Type{Kind: datum.BigInt}
		}
		i, field := c.column(s.fields, name)
		return i, field.Type
	}
	other, compared := optional(call.Other)
	f := windowFunction{Call: call, other: other, compare: compared.Comparer(), order: s.order[left]}
	f.arg, f.result = optional(call.Arg)
	f.added = s.isAdded(len(s.fields))
	f.ahead, _ = optional(call.Ahead)
	for i, name := range call.Start {
		f.start = append(f.start, f.order[i])
		f.start[i].place, _ = c.column(s.fields[:s.width], name)
	}
	switch call.Func {
	case flowplan.RowNumber, flowplan.Rank, flowplan.DenseRank, flowplan.Lag, flowplan.FirstPeer, flowplan.FirstValue, flowplan.LastValue, flowplan.Min, flowplan.Max:
	case flowplan.Preceding:
		f.result = datum.ListType(f.result)
	default:
		f.tally = new(c.aggregator(flowplan.Aggregate{Func: call.Func, Arg: call.Arg, Wide: call.Wide}, s.fields))
		f.result = f.tally.result
	}
	return f
}

// observe adds a right row to c.
func (f *windowFunction) observe(c *carry, d *delta.Delta) {
	switch f.Func {
	case flowplan.Rank:
		c.rows += d.Weight
	case flowplan.DenseRank:
		c.rows++
	case flowplan.Nearest:
		c.values = d.Values[f.arg:][:1]
	}
}

// next adds a left row to c, and returns its result.
func (f *windowFunction) next(c *carry, key []byte, values []datum.Value) (datum.Value, error) {
	switch f.Func {
	case flowplan.RowNumber:
		c.rows++
		return datum.IntOf(datum.BigInt, c.rows), nil
	case flowplan.Rank, flowplan.DenseRank:
		return datum.IntOf(datum.BigInt, c.rows+1), nil
	case flowplan.Lag, flowplan.Preceding:
		return f.shift(c, values), nil
	case flowplan.FirstPeer:
		peers, err := f.order.key(nil, &delta.Delta{Values: values})
		if c.gaps.exist() { // it has not seen whether the previous row is a peer
			*c = carry{key: peers, values: []datum.Value{unknownValue}}
		} else if len(c.values) == 0 || !bytes.Equal(peers, c.key) {
			c.key, c.values = peers, values[f.arg:][:1]
		}
		return c.chosen(), err
	case flowplan.Nearest:
		return c.chosen(), nil
	}
	if f.Moving {
		c.rows++
	}
	if f.isMovingExtreme() {
		f.countSorted(c, values)
	}
	f.add(c, key, values, 1)
	return f.framed(*c, values)
}

func (f *windowFunction) isMovingExtreme() bool { return f.Moving && f.other >= 0 }

// countSorted updates c.sorted for a new row. It retains nothing of the rows before the frame.
func (f *windowFunction) countSorted(c *carry, values []datum.Value) {
	c.sorted = min(c.sorted+1, c.rows)
	if len(c.values) == 0 {
		c.last = datum.Value{}
	}
	v := values[f.other]
	if v.IsNull() || values[f.arg].IsNull() || f.misses(values) {
		return
	}
	if !c.last.IsNull() {
		if order := f.compare(v, c.last); order != 0 && order > 0 == (f.Func == flowplan.Max) {
			c.sorted = 1
		}
	}
	c.last = v
}

func (c *carry) chosen() datum.Value {
	if len(c.values) == 0 {
		return datum.Value{}
	}
	return c.values[0]
}

func (f *windowFunction) shift(c *carry, values []datum.Value) (v datum.Value) {
	full := int64(len(c.values)) == f.Rows
	switch {
	case f.Func == flowplan.Preceding && f.added && slices.ContainsFunc(c.values, isUnknown):
		v = unknownValue
	case f.Func == flowplan.Preceding:
		v = datum.ListOf(slices.Clip(c.values))
	case full:
		v = c.values[0]
	case f.other >= 0:
		v = values[f.other]
	}
	if full {
		c.values = c.values[1:]
	}
	c.values = append(c.values, values[f.arg])
	return v
}

// add adds a row to a frame. Only a tally and the gaps can remove one.
func (f *windowFunction) add(c *carry, key []byte, values []datum.Value, weight int64) {
	if f.misses(values) {
		c.gaps.rows += weight
	} else if f.tally != nil {
		f.tally.add(nil, nil, &c.total, &delta.Delta{Values: values, Weight: weight}, nil)
	} else if weight > 0 {
		f.pick(c, key, values)
	}
}

// framed returns the result for the rows in c and those ahead.
func (f *windowFunction) framed(c carry, values []datum.Value) (datum.Value, error) {
	if anyUnknown(values, f.ahead) {
		return unknownValue, nil
	}
	if f.ahead >= 0 {
		later := slices.Clone(values)
		extend := func(weight int64) {
			for _, later[f.arg] = range slices.Backward(values[f.ahead].List()) {
				f.add(&c, nil, later, weight)
			}
		}
		extend(1)
		defer extend(-1) // copies of a sum of floats share memory
	}
	if c.gaps.exist() {
		return unknownValue, nil
	}
	if f.tally != nil {
		return f.tally.value(&c.total)
	}
	return c.chosen(), nil
}

// pick chooses a row if the function prefers it to the earlier ones.
func (f *windowFunction) pick(c *carry, key []byte, values []datum.Value) {
	if !f.prefers(c, values) {
		return
	}
	c.values = []datum.Value{values[f.arg]}
	if f.other >= 0 && f.other != f.arg {
		c.values = append(c.values, values[f.other])
	}
	if f.Moving {
		c.key = key
	}
}

func (f *windowFunction) prefers(c *carry, values []datum.Value) bool {
	switch {
	case f.misses(values), f.SkipsNulls && values[f.arg].IsNull():
		return false
	case f.other < 0:
		return len(c.values) == 0 || f.Func == flowplan.LastValue
	case values[f.arg].IsNull() || values[f.other].IsNull():
		return false
	case len(c.values) == 0:
		return true
	}
	order := f.compare(values[f.other], c.values[len(c.values)-1])
	if order == 0 {
		return f.Moving && f.other == f.arg // the later of equal values stays in the frame for longer
	}
	return order > 0 == (f.Func == flowplan.Max)
}

func (f *windowFunction) encode(dst []byte, c *carry) []byte {
	dst = binary.AppendVarint(dst, c.rows)
	if f.added {
		dst = appendNumbers(dst, c.gaps.numbers())
	}
	if f.Moving {
		dst = codec.AppendBytes(codec.AppendBytes(dst, c.tail), c.unseen)
	}
	if f.isMovingExtreme() {
		dst = datum.AppendValue(binary.AppendVarint(dst, c.sorted), c.last)
	}
	if f.tally != nil {
		return f.tally.encode(dst, &c.total)
	}
	return delta.AppendValues(codec.AppendBytes(dst, c.key), c.values)
}

func (f *windowFunction) decode(in *codec.Decoder, c *carry) {
	c.rows = in.Varint()
	if f.added {
		readNumbers(in, c.gaps.numbers())
	}
	if f.Moving {
		c.tail, c.unseen = in.Bytes(), in.Bytes()
	}
	if f.isMovingExtreme() {
		c.sorted, c.last = in.Varint(), delta.ReadValue(in)
	}
	if f.tally != nil {
		f.tally.decode(in, &c.total)
	} else {
		c.key, c.values = in.Bytes(), delta.ReadValues(in)
	}
}
