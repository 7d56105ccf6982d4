package datum

import (
	"encoding/binary"
	"strings"

	"kalamlog.dev/kalam/internal/format/ascii"
)

// A number in JSONB keeps its scale, so equal values such as 2.0 and 2 can have different text.

// WithoutScales removes the zeros at the end of the fractions in a JSONB, or in a list of them. Equal
// values then have equal text. It returns values of other types unchanged.
func WithoutScales(v Value) Value {
	switch {
	case v.kind == JSONB:
		v.str = TrimScales(v.str)
	case v.kind == List && CommonType(v).HoldsJSONB():
		return Canonical(v)
	}
	return v
}

// HoldsJSONB reports whether t is JSONB, or a list of it.
func (t Type) HoldsJSONB() bool { return t.Base().Kind == JSONB }

// TrimScales removes trailing zeros from the fractions in the text of a JSONB.
func TrimScales(doc string) string {
	if !MayHaveTrailingZeros(doc) {
		return doc
	}
	key, _ := appendJSONBKey(nil, doc, false) // a JSONB value is valid
	return jsonbOfKey(key).str
}

// MayHaveTrailingZeros is a quick test for a number in JSON text whose fraction ends with a zero.
func MayHaveTrailingZeros(doc string) bool {
	if strings.Contains(doc, "0e-") || strings.Contains(doc, "0E-") {
		return true
	}
	for part := doc; ; {
		point := strings.IndexByte(part, '.')
		if point < 0 {
			return false
		}
		end := point + 1
		for end < len(part) && ascii.IsDigit(part[end]) {
			end++
		}
		if part[end-1] == '0' {
			return true
		}
		part = part[end:]
	}
}

const packedTrailer = 4 // bytes

// PackJSONB appends the form in which DuckDB holds a JSON text as JSONB: its sort key, a second key
// with the scales if they are needed, and the size of the second key. The form is never stored. If a
// number is out of range, PackJSONB returns both a result and an error.
func PackJSONB(dst []byte, text string) ([]byte, error) {
	start := len(dst)
	dst, err := appendJSONBKey(dst, text, false)
	if dst == nil {
		return nil, err
	}
	end := len(dst)
	if MayHaveTrailingZeros(text) {
		dst, _ = appendJSONBKey(dst, text, true) // the error is the same
	}
	if string(dst[start:end]) == string(dst[end:]) {
		dst = dst[:end]
	}
	return binary.BigEndian.AppendUint32(dst, uint32(len(dst)-end)), err
}

// UnpackJSONB reverses PackJSONB. It returns NULL if packed is malformed.
func UnpackJSONB(packed []byte) Value {
	key, scaled := splitPacked(packed)
	if len(scaled) > 0 {
		key = scaled
	}
	return jsonbOfKey(key)
}

// AppendComparable appends a packed JSONB without its scales. The results compare like the values.
func AppendComparable(dst, packed []byte) []byte {
	key, _ := splitPacked(packed)
	return binary.BigEndian.AppendUint32(append(dst, key...), 0)
}

func splitPacked(packed []byte) (key, scaled []byte) {
	end := len(packed) - packedTrailer
	if end < 0 {
		return nil, nil
	}
	middle := max(0, end-int(binary.BigEndian.Uint32(packed[end:])))
	return packed[:middle], packed[middle:end]
}
