package payload

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// messageInput finds the fields of messages, which come in any order and any number of times. A
// message that another one contains uses what lies behind the other's part of the slices.
type messageInput struct {
	found []occurrence
	ends  []chain
	depth int
}

// occurrence is one place where a field has a value.
type occurrence struct {
	value []byte // without tag and length
	wire  protowire.Type
	next  int // of the same field; 0 for none
}

// chain leads to the occurrences of a field: the places of the first and the last in found, plus 1.
type chain struct{ first, last int }

// read appends a message as JSON.
func (in *messageInput) read(dst []byte, t *messageType, message []byte) ([]byte, error) {
	if t.known != nil {
		return t.known(dst, message)
	}
	if in.depth++; in.depth > maxDepth {
		return dst, errDeep
	}
	if len(dst) > maxJSON {
		return dst, errLarge
	}
	found, ends := len(in.found), len(in.ends)
	in.ends = append(in.ends, make([]chain, len(t.fields))...)
	err := in.find(t, t.defaults, ends)
	if err == nil {
		err = in.find(t, message, ends)
	}
	before := byte('{')
	for i := range t.fields {
		f, at := &t.fields[i], in.ends[ends+i].first
		if err != nil || at == 0 && f.optional {
			continue
		}
		dst = append(append(dst, before), f.name...)
		before = ','
		dst, err = in.field(dst, f, at)
	}
	if before == '{' {
		dst = append(dst, '{')
	}
	in.found, in.ends = in.found[:found], in.ends[:ends]
	in.depth--
	return append(dst, '}'), err
}

// find notes where the fields of a message are. ends is where the chains of its fields begin.
func (in *messageInput) find(t *messageType, message []byte, ends int) error {
	next := 0 // fields mostly come in their order
	for len(message) > 0 {
		number, wire, tag := protowire.ConsumeTag(message)
		if tag < 0 {
			return errShort
		}
		size := protowire.ConsumeFieldValue(number, wire, message[tag:])
		if size < 0 {
			return errShort
		}
		value := message[tag : tag+size]
		message = message[tag+size:]
		if next >= len(t.fields) || t.fields[next].number != number {
			place, known := t.places[number]
			if !known {
				continue // of a newer version
			}
			next = place
		}
		if err := in.note(t, next, ends, occurrence{value: value, wire: wire}); err != nil {
			return err
		}
		next++
	}
	return nil
}

func (in *messageInput) note(t *messageType, place, ends int, o occurrence) error {
	f := &t.fields[place]
	packed := f.list && o.wire == protowire.BytesType && wireOf(f.kind) != protowire.BytesType
	if !packed && o.wire != wireOf(f.kind) {
		return fmt.Errorf("field %d of %s has the wire type %d", f.number, t.name, o.wire)
	}
	switch o.wire {
	case protowire.BytesType:
		o.value, _ = protowire.ConsumeBytes(o.value)
	case protowire.StartGroupType:
		o.value, _ = protowire.ConsumeGroup(f.number, o.value)
	default:
	}
	for _, rival := range f.rivals { // the last one of a oneof counts
		in.ends[ends+rival] = chain{}
	}
	c := &in.ends[ends+place]
	switch {
	case c.first == 0:
		in.found = append(in.found, o)
		*c = chain{len(in.found), len(in.found)}
	case f.list || f.object:
		in.found = append(in.found, o)
		in.found[c.last-1].next = len(in.found)
		c.last = len(in.found)
	case f.message != nil: // parts of one message, which is what they are together
		whole := &in.found[c.first-1].value
		*whole = append((*whole)[:len(*whole):len(*whole)], o.value...)
	default:
		in.found[c.first-1] = o
	}
	return nil
}

func wireOf(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.FloatKind, protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind:
		return protowire.Fixed32Type
	case protoreflect.DoubleKind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return protowire.Fixed64Type
	default:
		return protowire.VarintType
	}
}

// field appends the value of a field whose first occurrence is at a place, 0 if it has none.
func (in *messageInput) field(dst []byte, f *messageField, at int) ([]byte, error) {
	switch {
	case f.object:
		return in.object(dst, f, at)
	case f.list:
		return in.list(dst, f, at)
	case at == 0:
		return f.appendZero(dst), nil
	}
	return in.value(dst, f, in.found[at-1].value)
}

func (in *messageInput) list(dst []byte, f *messageField, at int) ([]byte, error) {
	dst = append(dst, '[')
	start := len(dst)
	for ; at != 0; at = in.found[at-1].next {
		o := in.found[at-1]
		for rest := o.value; ; {
			one := rest
			if o.wire != wireOf(f.kind) { // several, packed
				if len(rest) == 0 {
					break
				}
				n := protowire.ConsumeFieldValue(f.number, wireOf(f.kind), rest)
				if n < 0 {
					return dst, errShort
				}
				one, rest = rest[:n], rest[n:]
			}
			if len(dst) > start {
				dst = append(dst, ',')
			}
			var err error
			if dst, err = in.value(dst, f, one); err != nil {
				return dst, err
			}
			if o.wire == wireOf(f.kind) {
				break
			}
		}
	}
	return append(dst, ']'), nil
}

// object appends a map. Its entries are messages of a key and a value, and the last one with a key
// counts.
func (in *messageInput) object(dst []byte, f *messageField, at int) ([]byte, error) {
	key, value := &f.message.fields[0], &f.message.fields[1]
	members := map[string]int{}
	var texts [][]byte
	for ; at != 0; at = in.found[at-1].next {
		found, ends := len(in.found), len(in.ends)
		in.ends = append(in.ends, make([]chain, 2)...)
		err := in.find(f.message, in.found[at-1].value, ends)
		var name, text []byte
		if err == nil {
			name, err = in.field(nil, key, in.ends[ends].first)
		}
		if err == nil {
			if name[0] != '"' {
				name = append(append([]byte{'"'}, name...), '"')
			}
			text, err = in.field(append(slices.Clip(name), ':'), value, in.ends[ends+1].first)
		}
		in.found, in.ends = in.found[:found], in.ends[:ends]
		if err != nil {
			return dst, err
		}
		if before, twice := members[string(name)]; twice {
			texts[before] = text
			continue
		}
		members[string(name)] = len(texts)
		texts = append(texts, text)
	}
	dst = append(dst, '{')
	for i, text := range texts {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, text...)
	}
	return append(dst, '}'), nil
}

// appendZero appends what a field is that was left out because it is zero.
func (f *messageField) appendZero(dst []byte) []byte {
	switch f.kind {
	case protoreflect.StringKind, protoreflect.BytesKind:
		return append(dst, `""`...)
	case protoreflect.BoolKind:
		return append(dst, "false"...)
	case protoreflect.EnumKind:
		return f.appendSymbol(dst, 0)
	case protoreflect.MessageKind, protoreflect.GroupKind: // the value of a map's entry
		return append(dst, "null"...)
	default:
		return append(dst, '0')
	}
}

func (f *messageField) appendSymbol(dst []byte, n protoreflect.EnumNumber) []byte {
	if name := f.symbols[n]; name != nil {
		return append(dst, name...)
	}
	if f.text {
		return append(strconv.AppendInt(append(dst, '"'), int64(n), 10), '"')
	}
	return strconv.AppendInt(dst, int64(n), 10)
}

// value appends one value, of a list an element.
func (in *messageInput) value(dst []byte, f *messageField, raw []byte) ([]byte, error) {
	out, err := in.plainValue(dst, f, raw)
	if err != nil || f.logical == nil {
		return out, err
	}
	return f.to.convert(f.logical, out, len(dst))
}

func (in *messageInput) plainValue(dst []byte, f *messageField, raw []byte) ([]byte, error) {
	if f.message != nil {
		return in.read(dst, f.message, raw)
	}
	switch f.kind {
	case protoreflect.StringKind:
		if f.json {
			return f.to.appendDocument(dst, raw)
		}
		return jsontext.AppendString(dst, raw), nil
	case protoreflect.BytesKind:
		if f.bytes != nil {
			return f.bytes(dst, raw)
		}
		return appendBase64(dst, raw)
	default:
		return f.appendNumber(dst, numberIn(raw, f.kind)), nil
	}
}

// numberIn reads a number, whose bytes are complete, as the 64 bits that it has.
func numberIn(raw []byte, k protoreflect.Kind) uint64 {
	switch wireOf(k) {
	case protowire.Fixed32Type:
		n, _ := protowire.ConsumeFixed32(raw)
		return uint64(n)
	case protowire.Fixed64Type:
		n, _ := protowire.ConsumeFixed64(raw)
		return n
	default:
		n, _ := protowire.ConsumeVarint(raw)
		return n
	}
}

func (f *messageField) appendNumber(dst []byte, n uint64) []byte {
	switch f.kind {
	case protoreflect.BoolKind:
		return strconv.AppendBool(dst, n != 0)
	case protoreflect.EnumKind:
		return f.appendSymbol(dst, protoreflect.EnumNumber(int32(n)))
	case protoreflect.FloatKind:
		return datum.AppendJSON(dst, datum.FloatOf(datum.Real, float64(math.Float32frombits(uint32(n)))))
	case protoreflect.DoubleKind:
		return datum.AppendJSON(dst, datum.FloatOf(datum.Double, math.Float64frombits(n)))
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return strconv.AppendInt(dst, int64(int32(n)), 10)
	case protoreflect.Sint32Kind:
		return strconv.AppendInt(dst, int64(int32(protowire.DecodeZigZag(n&math.MaxUint32))), 10)
	case protoreflect.Sint64Kind:
		return strconv.AppendInt(dst, protowire.DecodeZigZag(n), 10)
	case protoreflect.Uint32Kind:
		return strconv.AppendUint(dst, uint64(uint32(n)), 10)
	case protoreflect.Uint64Kind, protoreflect.Fixed32Kind, protoreflect.Fixed64Kind:
		return strconv.AppendUint(dst, n, 10)
	default:
		return strconv.AppendInt(dst, int64(n), 10)
	}
}
