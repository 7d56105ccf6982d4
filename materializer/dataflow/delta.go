package dataflow

import (
	"bytes"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// Delta is the insertion or the retraction of a row. An update is a retraction followed by an
// insertion. Its slices are immutable.
type Delta struct {
	ID     []byte // distinguishes the row from all others in its relation
	Values []datum.Value
	Weight int64  // 1 or -1
	Port   int    // the source of the plan, or the input of an operator
	Error  string // why a source row could not be read; it then has no Values
}

// bytesPerUnit is the amount of data that counts as one unit of work.
const bytesPerUnit = 512

// units returns the work of passing d on.
func (d *Delta) units() int64 { return 1 + int64(len(d.ID)+SizeOf(d.Values))/bytesPerUnit }

// SizeOf returns a size that, unlike Value.Size, is the same for a decoded copy.
func SizeOf(values []datum.Value) (n int) {
	for i := range values {
		if p := values[i].Kind().Physical(); p == datum.PhysicalBytes {
			n += len(values[i].Str())
		} else if p == datum.PhysicalList {
			n += SizeOf(values[i].List())
		}
	}
	return n + 16*len(values)
}

// sizeHint returns a capacity with which Append rarely allocates.
func (d *Delta) sizeHint() int { return 8 + len(d.ID) + SizeOf(d.Values) }

// Append appends the encoding of d.
func (d *Delta) Append(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendUvarint(dst, uint64(d.Port)), d.Weight)
	return appendValues(codec.AppendBytes(codec.AppendBytes(dst, d.ID), d.Error), d.Values)
}

// DecodeDeltas reads a sequence of encoded deltas. The result shares the memory of raw.
func DecodeDeltas(raw []byte) (all []Delta, ok bool) {
	d := codec.Decoder{Src: raw}
	for len(d.Src) > 0 && !d.Bad {
		all = append(all, readDelta(&d))
	}
	return all, !d.Bad
}

func readDelta(d *codec.Decoder) Delta {
	return Delta{Port: int(d.Uint16()), Weight: d.Varint(), ID: d.Bytes(), Error: string(d.Bytes()), Values: readValues(d)}
}

func decodeDelta(raw []byte) Delta {
	in := codec.Decoder{Src: raw}
	d := readDelta(&in)
	intact(!in.Bad && len(in.Src) == 0)
	return d
}

func appendValues(dst []byte, values []datum.Value) []byte {
	dst = binary.AppendUvarint(slices.Grow(dst, SizeOf(values)), uint64(len(values)))
	for _, v := range values {
		dst = datum.AppendValue(dst, v)
	}
	return dst
}

func readValues(d *codec.Decoder) []datum.Value {
	return fillValues(make([]datum.Value, d.Count(1)), d)
}

// readValues allocates less often than the function of this name.
func (r *Run) readValues(d *codec.Decoder) []datum.Value {
	return fillValues(r.values.Make(d.Count(1)), d)
}

func fillValues(values []datum.Value, d *codec.Decoder) []datum.Value {
	for i := range values {
		if len(d.Src) > 0 && datum.Kind(d.Src[0]) == datum.BigInt { // the most common kind needs no check
			values[i] = datum.IntOf(datum.Kind(d.Byte()), d.Varint())
		} else {
			values[i] = readValue(d)
		}
	}
	return values
}

func readValue(d *codec.Decoder) datum.Value {
	v, n, err := datum.DecodeValue(d.Src)
	if d.Src = d.Src[n:]; err != nil {
		d.Fail()
	}
	return v
}

// SameValues reports whether two rows have the same encoding.
func SameValues(a, b []datum.Value) bool {
	return slices.EqualFunc(a, b, func(x, y datum.Value) bool {
		var one, other [32]byte
		return x == y || bytes.Equal(datum.AppendValue(one[:0], x), datum.AppendValue(other[:0], y))
	})
}

func withValue(values []datum.Value, v datum.Value) []datum.Value {
	return append(append(make([]datum.Value, 0, len(values)+1), values...), v)
}
