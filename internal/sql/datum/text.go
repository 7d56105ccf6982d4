package datum

import (
	"strconv"

	"kalamlog.dev/kalam/internal/format/ascii"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

// appendText appends the text that CAST(v AS TEXT) returns, or "NULL".
func appendText(dst []byte, v Value) []byte {
	switch v.kind {
	case Null:
		return append(dst, "NULL"...)
	case Bool:
		return strconv.AppendBool(dst, v.lo != 0)
	case SmallInt, Integer, BigInt, TinyInt:
		return strconv.AppendInt(dst, int64(v.lo), 10)
	case Real:
		return numeric.AppendFloat(dst, v.RawFloat(), 32)
	case Double:
		return numeric.AppendFloat(dst, v.RawFloat(), 64)
	case Decimal:
		if v.str != "" {
			return append(dst, v.str...)
		}
		return numeric.AppendDecimal(dst, v.Unscaled(), v.scale)
	case HugeInt:
		return numeric.AppendInt128(dst, v.Unscaled())
	case Text, JSON, JSONB, Interval:
		return append(dst, v.str...)
	case Blob:
		return appendBlobText(dst, v.str)
	case Date:
		return calendar.AppendDate(dst, int64(v.lo))
	case Time:
		return calendar.AppendTime(dst, int64(v.lo))
	case Timestamp:
		return calendar.AppendTimestamp(dst, int64(v.lo), ' ')
	case TimestampTZ:
		return calendar.AppendTimestampTZ(dst, int64(v.lo))
	case UUID:
		return appendUUID(dst, v.hi, v.lo)
	case List:
		return appendListText(dst, *v.list, nil)
	default:
		panic(v.wrong("text"))
	}
}

// AppendTextAs is appendText for a value of the static type t, which matters for a decimal without
// whole digits: DuckDB writes no zero before its point, so 0.25 as DECIMAL(2,2) is ".25".
func AppendTextAs(dst []byte, v Value, t Type) []byte {
	switch {
	case v.kind == Decimal && t.Kind == Decimal && t.Precision == t.Scale && v.str == "":
		return numeric.AppendFraction(dst, v.Unscaled(), t.Scale)
	case v.kind == List && t.Elem != nil:
		return appendListText(dst, *v.list, t.Elem)
	}
	return appendText(dst, v)
}

// appendBlobText writes printable ASCII as it is, and all other bytes, quotes and backslashes as
// \xNN.
func appendBlobText(dst []byte, s string) []byte {
	for i := range len(s) {
		c := s[i]
		if c >= 32 && c <= 126 && c != '\\' && c != '\'' && c != '"' {
			dst = append(dst, c)
		} else {
			dst = append(dst, '\\', 'x', ascii.HexDigits[c>>4], ascii.HexDigits[c&15])
		}
	}
	return dst
}

func appendUUID(dst []byte, hi, lo uint64) []byte {
	const digits = "0123456789abcdef"
	for i := range 32 {
		if i == 8 || i == 12 || i == 16 || i == 20 {
			dst = append(dst, '-')
		}
		word := hi
		if i >= 16 {
			word = lo
		}
		dst = append(dst, digits[word>>(60-4*uint(i%16))&15])
	}
	return dst
}

// appendListText writes a list as [a, b, NULL]. It puts elements in single quotes if their text
// could be misread. elem is the element type, or nil if it is not known.
func appendListText(dst []byte, vs []Value, elem *Type) []byte {
	dst = append(dst, '[')
	var buf []byte
	for i, v := range vs {
		if i > 0 {
			dst = append(dst, ", "...)
		}
		buf = buf[:0]
		if elem != nil {
			buf = AppendTextAs(buf, v, *elem)
		} else {
			buf = appendText(buf, v)
		}
		if v.kind == Null || v.kind == List {
			dst = append(dst, buf...)
		} else {
			dst = appendListElement(dst, buf)
		}
	}
	return append(dst, ']')
}

func appendListElement(dst, s []byte) []byte {
	if !needsQuotes(s) {
		return append(dst, s...)
	}
	dst = append(dst, '\'')
	for _, c := range s {
		if c == '\'' || c == '\\' {
			dst = append(dst, '\\')
		}
		dst = append(dst, c)
	}
	return append(dst, '\'')
}

func needsQuotes(s []byte) bool {
	if len(s) == 0 || ascii.IsSpace(s[0]) || ascii.IsSpace(s[len(s)-1]) || ascii.EqualFold(s, "null") {
		return true
	}
	for _, c := range s {
		switch c {
		case '"', '\'', '(', ')', ',', ':', '=', '[', '\\', ']', '{', '}':
			return true
		}
	}
	return false
}

// MaxTextSize bounds the bytes of a text that an expression builds, so that a single row cannot use
// up the server's memory.
const MaxTextSize = 64 << 20

// CheckTextSize returns an error if a text of n bytes exceeds MaxTextSize.
func CheckTextSize(n int) error {
	if n > MaxTextSize {
		return problem.New(problem.OutOfRange, "a text of %d bytes is too long", n).WithHint("texts are limited to %d bytes", MaxTextSize)
	}
	return nil
}

// ByteOffset returns the byte at which the n-th character of s begins. If s has too few
// characters, it returns len(s).
func ByteOffset(s string, n int64) int {
	if n <= 0 {
		return 0
	}
	for i := range s {
		if n == 0 {
			return i
		}
		n--
	}
	return len(s)
}
