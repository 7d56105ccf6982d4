package row

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// EncodeKey appends the order-preserving, prefix-free encoding of key to dst. bytes.Compare orders
// encoded keys in the same way as their values, column by column. All integer types share one
// encoding, as do both float types, so widening a key column does not change existing keys. NULL is
// rejected with NotNull, and JSON and lists with InvalidDefinition.
func EncodeKey(dst []byte, key []datum.Value) ([]byte, error) {
	var err error
	for _, v := range key {
		if dst, err = AppendKeyColumn(dst, v); err != nil {
			return nil, err
		}
	}
	return dst, nil
}

const signBit = 1 << 63

// AppendKeyColumn appends the encoding of one key column to dst; see EncodeKey.
func AppendKeyColumn(dst []byte, v datum.Value) ([]byte, error) {
	switch v.Kind().Physical() {
	case datum.PhysicalNull:
		return nil, problem.New(problem.NotNull, "a key column must not be NULL")
	case datum.PhysicalBool:
		if v.Bool() {
			return append(dst, 1), nil
		}
		return append(dst, 0), nil
	case datum.PhysicalInt16, datum.PhysicalInt32, datum.PhysicalInt64:
		return binary.BigEndian.AppendUint64(dst, uint64(v.Int())^signBit), nil
	case datum.PhysicalFloat32, datum.PhysicalFloat64:
		return binary.BigEndian.AppendUint64(dst, orderedFloat(v.Float())), nil
	case datum.PhysicalDecimal:
		return appendDecimalKey(dst, v), nil
	case datum.PhysicalUUID:
		u := v.UUIDBytes()
		return append(dst, u[:]...), nil
	case datum.PhysicalBytes:
		if CanBeKey(v.Kind()) {
			return appendEscaped(dst, v.Str()), nil
		}
		if v.Kind().HasSortKey() {
			return appendEscaped(dst, v.SortKey()), nil
		}
	case datum.PhysicalList:
	}
	return nil, problem.New(problem.InvalidDefinition, "a value of type %s cannot be part of a key", datum.Type{Kind: v.Kind()})
}

// orderedFloat maps floats to integers in the same order. -0 equals 0, and every NaN maps to the
// largest value.
func orderedFloat(f float64) uint64 {
	switch {
	case f != f:
		return math.MaxUint64
	case f == 0:
		return signBit
	}
	bits := math.Float64bits(f)
	if bits&signBit != 0 {
		return ^bits
	}
	return bits | signBit
}

func floatOfOrdered(u uint64) float64 {
	switch {
	case u == math.MaxUint64:
		return math.NaN()
	case u&signBit != 0:
		return math.Float64frombits(u &^ signBit)
	}
	return math.Float64frombits(^u)
}

// appendEscaped writes s with each zero byte followed by 0xff, then 0x00 0x01.
func appendEscaped(dst []byte, s string) []byte {
	for {
		i := strings.IndexByte(s, 0)
		if i < 0 {
			dst = append(dst, s...)
			return append(dst, 0, 1)
		}
		dst = append(dst, s[:i]...)
		dst = append(dst, 0, 0xff)
		s = s[i+1:]
	}
}

// unescape decodes the output of appendEscaped and returns the remaining bytes.
func unescape(b []byte) (s string, rest []byte, ok bool) {
	var out []byte
	for {
		i := bytes.IndexByte(b, 0)
		if i < 0 || i+1 >= len(b) {
			return "", nil, false
		}
		switch b[i+1] {
		case 1:
			if out == nil {
				return string(b[:i]), b[i+2:], true
			}
			return string(append(out, b[:i]...)), b[i+2:], true
		case 0xff:
			out = append(append(out, b[:i]...), 0)
			b = b[i+2:]
		default:
			return "", nil, false
		}
	}
}

// DecodeKey decodes a key of s into values of the key columns' types. It returns ErrDamaged if key
// was not produced by EncodeKey.
func DecodeKey(s *Schema, key []byte) ([]datum.Value, error) {
	return DecodeKeyInto(make([]datum.Value, 0, len(s.Key)), s, key)
}

// DecodeKeyInto is DecodeKey with a buffer for the result.
func DecodeKeyInto(buffer []datum.Value, s *Schema, key []byte) ([]datum.Value, error) {
	values := buffer[:0]
	for _, c := range s.Key {
		v, rest, ok := CutKeyColumn(s.Columns[c].Type, key)
		if !ok {
			return nil, fmt.Errorf("key column %q: %w", s.Columns[c].Name, ErrDamaged)
		}
		values = append(values, v)
		key = rest
	}
	if len(key) > 0 && !restoreNulls(s, values, key) {
		return nil, fmt.Errorf("key: %d bytes too many: %w", len(key), ErrDamaged)
	}
	return values, nil
}

// CutKeyColumn decodes the first column of an encoded key.
func CutKeyColumn(t datum.Type, key []byte) (v datum.Value, rest []byte, ok bool) {
	if !CanBeKey(t.Kind) {
		return v, nil, false
	}
	switch t.Kind.Physical() {
	case datum.PhysicalBytes:
		s, rest, ok := unescape(key)
		if !ok {
			return v, nil, false
		}
		return datum.StringOf(t.Kind, s), rest, true
	case datum.PhysicalBool:
		if len(key) < 1 || key[0] > 1 {
			return v, nil, false
		}
		return datum.BoolOf(key[0] == 1), key[1:], true
	case datum.PhysicalUUID:
		if len(key) < 16 {
			return v, nil, false
		}
		return datum.UUIDOf([16]byte(key[:16])), key[16:], true
	case datum.PhysicalDecimal:
		return cutDecimalKey(t, key)
	case datum.PhysicalInt16, datum.PhysicalInt32, datum.PhysicalInt64, datum.PhysicalFloat32, datum.PhysicalFloat64:
		if len(key) < 8 {
			return v, nil, false
		}
		v, ok = keyWord(t.Kind, binary.BigEndian.Uint64(key))
		return v, key[8:], ok
	case datum.PhysicalNull, datum.PhysicalList:
	}
	return v, nil, false
}

// keyWord decodes a key column of a type whose encoding has eight bytes.
func keyWord(k datum.Kind, u uint64) (datum.Value, bool) {
	p := k.Physical()
	if p == datum.PhysicalFloat32 || p == datum.PhysicalFloat64 {
		f := floatOfOrdered(u)
		return datum.FloatOf(k, f), p == datum.PhysicalFloat64 || f != f || f == float64(float32(f))
	}
	i := int64(u ^ signBit)
	fits := p == datum.PhysicalInt64 || p == datum.PhysicalInt32 && i == int64(int32(i)) || i == int64(int16(i))
	return datum.IntOf(k, i), fits
}

// FormatKey formats an encoded key for messages, such as "(5, a)". Long keys are truncated.
func FormatKey(s *Schema, key []byte) string {
	values, err := DecodeKey(s, key)
	if err != nil {
		return fmt.Sprintf("(%x)", key)
	}
	var b strings.Builder
	b.WriteByte('(')
	for i, v := range values {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(v.String())
	}
	const longest = 200
	text := b.String()
	if len(text) > longest {
		text = strings.ToValidUTF8(text[:longest], "") + "..."
	}
	return text + ")"
}

// EncodeTextPrefix returns the common prefix of the encodings of all strings that start with
// prefix. No other string has an encoding with that prefix.
func EncodeTextPrefix(prefix string) []byte {
	key := appendEscaped(nil, prefix)
	return key[:len(key)-2]
}

// CanBeKey reports whether values of kind k can be part of a key.
func CanBeKey(k datum.Kind) bool { return CanBeIndexed(k) && !k.HasSortKey() }

// CanBeIndexed reports whether AppendKeyColumn accepts values of kind k. DecodeKey needs CanBeKey.
func CanBeIndexed(k datum.Kind) bool { return k != datum.Null && k != datum.JSON && k != datum.List }

// Only the key of a materialized view can contain NULL. Such a column is encoded as a placeholder,
// and a bitmap of the NULL columns follows the key. Other keys have no bitmap.

// AppendKey appends the key of a complete row of s.
func AppendKey(dst []byte, s *Schema, values []datum.Value) (_ []byte, err error) {
	var nulls []byte
	for i, place := range s.Key {
		v, c := values[place], &s.Columns[place]
		if v.IsNull() && !c.NotNull {
			if nulls == nil {
				nulls = make([]byte, (len(s.Key)+7)/8)
			}
			nulls[i/8] |= 1 << (i % 8)
			v = placeholder(c.Type.Kind)
		}
		if dst, err = AppendKeyColumn(dst, v); err != nil {
			return nil, datum.InColumn(c.Name, err)
		}
	}
	return append(dst, nulls...), nil
}

// placeholder returns a value whose key encoding is valid for kind k.
func placeholder(k datum.Kind) datum.Value {
	switch k.Physical() {
	case datum.PhysicalBool:
		return datum.BoolOf(false)
	case datum.PhysicalDecimal, datum.PhysicalUUID:
		return datum.DecimalOf(0, 0, 0)
	case datum.PhysicalBytes:
		return datum.TextOf("")
	case datum.PhysicalInt16, datum.PhysicalInt32, datum.PhysicalInt64, datum.PhysicalFloat32, datum.PhysicalFloat64,
		datum.PhysicalNull, datum.PhysicalList:
	}
	return datum.IntOf(datum.BigInt, 0)
}

// restoreNulls applies the bitmap to the decoded key columns, and reports whether it is valid.
func restoreNulls(s *Schema, values []datum.Value, nulls []byte) (ok bool) {
	if len(nulls) != (len(s.Key)+7)/8 {
		return false
	}
	for i, place := range s.Key {
		if nulls[i/8]&(1<<(i%8)) == 0 {
			continue
		}
		if s.Columns[place].NotNull {
			return false
		}
		values[i], ok = datum.Value{}, true
	}
	return ok
}

// IntegerKey returns the value of a key of s that consists of one BIGINT or INTEGER, much faster than DecodeKey.
func IntegerKey(s *Schema, key []byte) (_ int64, ok bool) {
	if len(key) != 8 || len(s.Key) != 1 {
		return 0, false
	}
	kind := s.Columns[s.Key[0]].Type.Kind
	return int64(binary.BigEndian.Uint64(key) ^ signBit), kind == datum.BigInt || kind == datum.Integer
}
