package datum

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
)

// A JSONB value is JSON text in normal form. Its sort key encodes all but the scales of its numbers, in
// the order that PostgreSQL gives the values. Indexes and views store sort keys, so the format is fixed:
//
//	string    tag, each byte plus 1, 0
//	number    tag, 4 bytes of biased exponent, significant digits, 0; inverted if it is negative
//	array     tag, 4 bytes of count, elements
//	object    tag, 4 bytes of count, names and values, ordered by the length and bytes of the names
const (
	keyEmptyRoot = iota // PostgreSQL sorts an empty top-level array first
	keyNull
	keyString
	keyNegative
	keyZero
	keyPositive
	keyFalse
	keyTrue
	keyArray
	keyObject
)

const (
	exponentBias = 1 << 31
	maxExponent  = 1 << 30
	maxPadding   = 40 // zeros; a number that needs more is written with an exponent
)

// appendJSONBKey appends the sort key of a JSON text. If a number is out of range, it returns an error
// together with a key in which the exponent is clamped. With scales, numbers keep the zeros at the end
// of their fractions, and the result is only suitable for jsonbOfKey.
func appendJSONBKey(dst []byte, text string, scales bool) ([]byte, error) {
	if !jsonscan.Valid(text) {
		return nil, problem.New(problem.InvalidValue, "%q is not valid JSON", problem.Shorten(text))
	}
	e := keyEncoder{in: jsonscan.Scanner{Text: text}, out: slices.Grow(dst, len(text)+16), scales: scales}
	e.value()
	if key := e.out[len(dst):]; key[0] == keyArray && len(key) == 5 {
		return append(e.out[:len(dst)], keyEmptyRoot), nil
	}
	return e.out, e.err
}

type keyEncoder struct {
	in  jsonscan.Scanner
	out []byte
	err error

	scales bool
}

func (e *keyEncoder) value() {
	c := e.in.Peek()
	if c == '[' || c == '{' {
		e.container(c == '{')
		return
	}
	start := e.in.Pos
	e.in.Value(0)
	switch raw := e.in.Text[start:e.in.Pos]; c {
	case 'n':
		e.out = append(e.out, keyNull)
	case 'f':
		e.out = append(e.out, keyFalse)
	case 't':
		e.out = append(e.out, keyTrue)
	case '"':
		e.out = append(e.out, keyString)
		for _, b := range []byte(jsonscan.Unquote(raw)) {
			e.out = append(e.out, b+1) // UTF-8 has no byte 0xff
		}
		e.out = append(e.out, 0)
	default:
		e.number(raw)
	}
}

func (e *keyEncoder) number(raw string) {
	text, negative := strings.CutPrefix(raw, "-")
	exponent := 0
	if i := strings.IndexAny(text, "eE"); i >= 0 {
		exponent, _ = strconv.Atoi(text[i+1:]) // it saturates
		text, exponent = text[:i], max(-exponentBias, min(exponent, exponentBias))
	}
	whole, fraction, _ := strings.Cut(text, ".")
	digits := strings.TrimLeft(whole+fraction, "0")
	scale := len(fraction) - exponent
	exponent = len(digits) - scale
	if !e.scales || scale <= 0 {
		digits = strings.TrimRight(digits, "0")
	} else if digits == "" {
		digits, exponent, negative = strings.Repeat("0", 1+min(scale, len(fraction)+maxPadding)), 1, false
	}
	if digits == "" {
		e.out = append(e.out, keyZero)
		return
	}
	if max(exponent, -exponent) > maxExponent {
		exponent = max(-maxExponent, min(exponent, maxExponent))
		e.err = problem.New(problem.OutOfRange, "%s is out of the range of JSONB", problem.Shorten(raw))
	}
	start := len(e.out)
	e.out = binary.BigEndian.AppendUint32(append(e.out, keyPositive), uint32(exponent+exponentBias))
	e.out = append(append(e.out, digits...), 0)
	if negative {
		invert(e.out[start:])
		e.out[start] = keyNegative
	}
}

func invert(b []byte) {
	for i := range b {
		b[i] = ^b[i]
	}
}

// keyMember has the offsets of an encoded member of an object.
type keyMember struct{ name, value, end int }

func (e *keyEncoder) container(object bool) {
	start, count := len(e.out), 0
	e.out = append(e.out, keyArray, 0, 0, 0, 0)
	members := make([]keyMember, 0, 16)
	for e.in.Pos++; e.in.Peek() != ']' && e.in.Peek() != '}'; count++ {
		e.in.Accept(',')
		name := len(e.out)
		if e.value(); object {
			value := len(e.out)
			e.in.Space()
			e.in.Accept(':')
			e.value()
			members = append(members, keyMember{name, value, len(e.out)})
		}
	}
	if e.in.Pos++; object {
		e.out[start], count = keyObject, e.sort(members)
	}
	binary.BigEndian.PutUint32(e.out[start+1:], uint32(count))
}

// sort orders the members at the end of the output, keeps the last one of each name, and returns
// their number.
func (e *keyEncoder) sort(members []keyMember) int {
	compare := func(a, b keyMember) int {
		return cmp.Or((a.value-a.name)-(b.value-b.name), bytes.Compare(e.out[a.name:a.value], e.out[b.name:b.value]))
	}
	sorted := true
	for i := 1; i < len(members) && sorted; i++ {
		sorted = compare(members[i-1], members[i]) < 0
	}
	if sorted {
		return len(members)
	}
	start, end := members[0].name, len(e.out)
	slices.SortFunc(members, func(a, b keyMember) int { return cmp.Or(compare(a, b), b.name-a.name) })
	members = slices.CompactFunc(members, func(a, b keyMember) bool { return compare(a, b) == 0 })
	for _, m := range members {
		e.out = append(e.out, e.out[m.name:m.end]...)
	}
	e.out = append(e.out[:start], e.out[end:]...)
	return len(members)
}

// jsonbOfKey returns the value that has a sort key, or NULL if the key is malformed.
func jsonbOfKey(key []byte) Value {
	d := keyDecoder{in: Decoder{src: key}, out: make([]byte, 0, len(key)+len(key)/2)}
	if d.value(0); d.in.err != nil {
		return Value{}
	}
	return Value{kind: JSONB, str: string(d.out)}
}

type keyDecoder struct {
	in  Decoder
	out []byte
}

func (d *keyDecoder) value(depth int) {
	switch tag := d.in.Byte(); {
	case tag > keyObject || depth > jsonscan.MaxNesting+1:
		d.in.Fail()
	case tag == keyString:
		d.string()
	case tag == keyNegative || tag == keyPositive:
		d.number(tag == keyNegative)
	case tag == keyArray:
		d.container("[]", depth)
	case tag == keyObject:
		d.container("{}", depth)
	default:
		d.out = append(d.out, [...]string{keyEmptyRoot: "[]", keyNull: "null", keyZero: "0", keyFalse: "false", keyTrue: "true"}[tag]...)
	}
}

// until returns the bytes before a terminator, and skips it.
func (d *keyDecoder) until(end byte) []byte {
	b := d.in.take(uint64(bytes.IndexByte(d.in.src[d.in.pos:], end)))
	d.in.Byte()
	return b
}

func (d *keyDecoder) string() {
	d.out = append(d.out, '"')
	for _, b := range d.until(0) {
		if b--; !jsonscan.NeedsEscape(b) {
			d.out = append(d.out, b)
		} else {
			d.out = append(d.out, bytes.ToLower(jsonscan.AppendEscape(nil, b))...)
		}
	}
	d.out = append(d.out, '"')
}

func (d *keyDecoder) number(negative bool) {
	biased := binary.BigEndian.Uint32(d.in.fixed(4))
	var digits []byte
	if negative {
		d.out, biased, digits = append(d.out, '-'), ^biased, bytes.Clone(d.until(0xff))
		invert(digits)
	} else {
		digits = d.until(0)
	}
	switch point := int(biased) - exponentBias; {
	case point < -maxPadding || point > len(digits)+maxPadding:
		d.out = strconv.AppendInt(append(append(d.out, digits...), 'e'), int64(point-len(digits)), 10)
	case point <= 0:
		d.out = append(append(append(d.out, "0."...), strings.Repeat("0", -point)...), digits...)
	case point < len(digits):
		d.out = append(append(append(d.out, digits[:point]...), '.'), digits[point:]...)
	default:
		d.out = append(append(d.out, digits...), strings.Repeat("0", point-len(digits))...)
	}
}

func (d *keyDecoder) container(brackets string, depth int) {
	d.out = append(d.out, brackets[0])
	for i, n := uint32(0), binary.BigEndian.Uint32(d.in.fixed(4)); i < n && d.in.err == nil; i++ {
		if i > 0 {
			d.out = append(d.out, ", "...)
		}
		if d.value(depth + 1); brackets == "{}" {
			d.out = append(d.out, ": "...)
			d.value(depth + 1)
		}
	}
	d.out = append(d.out, brackets[1])
}
