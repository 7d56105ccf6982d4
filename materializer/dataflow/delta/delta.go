// Package delta encodes, sorts and consolidates the changed rows that flow through a view.
package delta

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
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

// BytesPerUnit is the amount of data that counts as one unit of work.
const BytesPerUnit = 512

// Units returns the work of passing d on.
func (d *Delta) Units() int64 { return 1 + int64(len(d.ID)+SizeOf(d.Values))/BytesPerUnit }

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

// SizeHint returns a capacity with which Append rarely allocates.
func (d *Delta) SizeHint() int { return 8 + len(d.ID) + SizeOf(d.Values) }

// Append appends the encoding of d.
func (d *Delta) Append(dst []byte) []byte {
	dst = binary.AppendVarint(binary.AppendUvarint(dst, uint64(d.Port)), d.Weight)
	return AppendValues(codec.AppendBytes(codec.AppendBytes(dst, d.ID), d.Error), d.Values)
}

// DecodeAll reads a sequence of encoded deltas. The result shares the memory of raw.
func DecodeAll(raw []byte) (all []Delta, ok bool) {
	d := codec.Decoder{Src: raw}
	for len(d.Src) > 0 && !d.Bad {
		all = append(all, Read(&d))
	}
	return all, !d.Bad
}

// Read decodes the result of Delta.Append.
func Read(d *codec.Decoder) Delta {
	return Delta{Port: int(d.Uint16()), Weight: d.Varint(), ID: d.Bytes(), Error: string(d.Bytes()), Values: ReadValues(d)}
}

// AppendValues appends the number of values and their encodings.
func AppendValues(dst []byte, values []datum.Value) []byte {
	dst = binary.AppendUvarint(slices.Grow(dst, SizeOf(values)), uint64(len(values)))
	for _, v := range values {
		dst = datum.AppendValue(dst, v)
	}
	return dst
}

// ReadValues decodes the result of AppendValues.
func ReadValues(d *codec.Decoder) []datum.Value {
	return FillValues(make([]datum.Value, d.Count(1)), d)
}

// FillValues decodes one value for each element of values, and returns them.
func FillValues(values []datum.Value, d *codec.Decoder) []datum.Value {
	for i := range values {
		if len(d.Src) > 0 && datum.Kind(d.Src[0]) == datum.BigInt { // the most common kind needs no check
			values[i] = datum.IntOf(datum.Kind(d.Byte()), d.Varint())
		} else {
			values[i] = ReadValue(d)
		}
	}
	return values
}

// ReadValue decodes one value.
func ReadValue(d *codec.Decoder) datum.Value {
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

// WithValue returns a copy of values with v at its end.
func WithValue(values []datum.Value, v datum.Value) []datum.Value {
	return append(append(make([]datum.Value, 0, len(values)+1), values...), v)
}

// ErrDamaged reports stored state that the operators cannot have written.
var ErrDamaged = fmt.Errorf("operator state: %w", row.ErrDamaged)

// Intact ends a dataflow.Run with ErrDamaged unless ok. It panics, and the Run recovers.
func Intact(ok bool) {
	if !ok {
		panic(ErrDamaged)
	}
}
