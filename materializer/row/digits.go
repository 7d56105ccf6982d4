package row

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"unsafe"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// This file stores the own digits of decimals in rows and keys. Both need feature.Conversions.

// formatWithDigits replaces Format in a row in which a value has its own digits.
const formatWithDigits = 2

// HasOwnDigits reports whether an encoded row, which may be empty, has a value with its own digits.
func HasOwnDigits(raw []byte) bool { return len(raw) > 0 && raw[0] == formatWithDigits }

// appendDigits completes the row that begins at start. A list has the digits of its elements already.
func (l *layout) appendDigits(dst []byte, start int, values []datum.Value) ([]byte, error) {
	for _, i := range l.decimals {
		v := &values[i]
		if !v.HasOwnDigits() {
			continue
		}
		if !l.columns[i].Type.MayHaveDigits() {
			return nil, datum.InColumn(l.columns[i].Name, problem.New(problem.TypeMismatch, "%s does not have the type of the column", v.OwnText()))
		}
		if dst[start] = formatWithDigits; v.Kind() == datum.Decimal {
			recorded, long := v.OwnDigits()
			dst = codec.AppendBytes(binary.AppendUvarint(binary.AppendUvarint(dst, uint64(i)), uint64(recorded)), long)
		}
	}
	return dst, nil
}

// digits returns the part of a row that follows its variable-length columns.
func (l *layout) digits(raw []byte) codec.Decoder {
	end := l.variable
	if l.vars > 0 {
		end += int(binary.LittleEndian.Uint32(raw[l.variable-4:]))
	}
	return codec.Decoder{Src: raw[end:]}
}

func (l *layout) hasValidDigits(raw []byte) bool {
	for d := l.digits(raw); len(d.Src) > 0; {
		i, recorded, long := d.Uvarint(), d.Uvarint(), d.Bytes()
		if d.Bad || i >= uint64(len(l.slots)) || l.slots[i].kind != datum.Decimal || !datum.ValidOwnDigits(recorded, sharedText(long), l.slots[i].scale) {
			return false
		}
	}
	return true
}

// withDigits adds its own digits to the value of column i.
func (l *layout) withDigits(raw []byte, i int, v datum.Value) datum.Value {
	for d := l.digits(raw); len(d.Src) > 0; {
		if place, recorded, long := d.Uvarint(), d.Uvarint(), d.Bytes(); place == uint64(i) {
			return v.WithOwnDigits(uint16(recorded), sharedText(long))
		}
	}
	return v
}

func sharedText(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// In a key, a long decimal is the next lower value of its type, followed by longMark and the remaining
// digits. The mark sorts after anything that follows an ordinary value, so existing keys keep their form.
var longMark = bytes.Repeat([]byte{0xff}, 24)

func appendDecimalKey(dst []byte, v datum.Value) []byte {
	u, rest := v.Unscaled(), ""
	if _, long := v.OwnDigits(); long != "" {
		rest = long[strings.IndexByte(long, '.')+1+int(v.Scale()):]
		if v.IsNegative() {
			u, _ = u.Sub(numeric.Int128{Lo: 1})
			rest = complement(rest)
		}
	}
	dst = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, uint64(u.Hi)^signBit), u.Lo)
	if rest == "" {
		return dst
	}
	return append(append(append(dst, longMark...), rest...), 0)
}

// complement returns the digits of 1 minus a fraction whose last digit is not 0.
func complement(fraction string) string {
	digits := []byte(fraction)
	for i, c := range digits {
		digits[i] = '0' + '9' - c
	}
	digits[len(digits)-1]++
	return string(digits)
}

func cutDecimalKey(t datum.Type, key []byte) (v datum.Value, rest []byte, ok bool) {
	if len(key) < 16 {
		return v, nil, false
	}
	v = datum.DecimalOf(binary.BigEndian.Uint64(key)^signBit, binary.BigEndian.Uint64(key[8:]), t.Scale)
	rest, isLong := bytes.CutPrefix(key[16:], longMark)
	if !isLong || !t.MayHaveDigits() {
		return v, key[16:], true
	}
	digits, rest, ended := bytes.Cut(rest, []byte{0})
	excess, ok := datum.ParseExact("0." + strings.Repeat("0", int(t.Scale)) + string(digits))
	if !ended || !ok {
		return v, nil, false
	}
	v, err := v.Exact().Plus(excess).In(t)
	return v, rest, err == nil
}

// After returns the end of the range of the keys that begin with some values. prefix is their encoding, and
// last is the kind of the last one. Unlike storage.After, it excludes the long decimals just above it.
func After(prefix []byte, last datum.Kind) []byte {
	if last != datum.Decimal {
		return storage.After(prefix)
	}
	return append(slices.Clip(prefix), longMark...)
}
