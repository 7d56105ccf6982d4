package pgvalue

import (
	"encoding/binary"
	"math"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

const jsonbVersion = 1

var (
	network   = binary.BigEndian
	errBinary = invalid("22P03", "incorrect binary data format")
)

// signed reads an integer of 1 to 8 bytes.
func signed(src []byte) int64 {
	n := int64(int8(src[0]))
	for _, b := range src[1:] {
		n = n<<8 | int64(b)
	}
	return n
}

// ParseBinary is ParseText for the binary format. The result does not refer to src.
func (st Style) ParseBinary(src []byte, t Type) (datum.Value, error) {
	switch k, n := t.Held.Kind, len(src); {
	case isOID(&t) && n == 4:
		return datum.IntOf(k, int64(network.Uint32(src))), nil
	case k.IsInteger() && n == size(&t):
		return datum.IntOf(k, signed(src)), nil
	case t.OID == Char && n == 1:
		return charOf(src[0]), nil
	case isKeyed(t.OID):
		return t.heldKey(st.parseBinaryKeyed(src, t.OID))
	case k == datum.Text && t.Fields != nil:
		return st.parseBinaryRecord(src, t)
	case k == datum.Text && t.OID != Text && textForms[t.OID].receive != nil:
		text, err := textForms[t.OID].receive(src)
		return datum.TextOf(text), err
	case k == datum.Text || k == datum.JSON:
		return st.ParseEncoded(src, t)
	case k == datum.JSONB && n > 0 && src[0] == jsonbVersion:
		return st.ParseEncoded(src[1:], t)
	case k == datum.Bool && n == 1:
		return datum.BoolOf(src[0] != 0), nil
	case k == datum.Real && n == 4:
		return datum.FloatOf(k, float64(math.Float32frombits(network.Uint32(src)))), nil
	case k == datum.Double && n == 8:
		return datum.FloatOf(k, math.Float64frombits(network.Uint64(src))), nil
	case k == datum.Decimal:
		return parseBinaryNumeric(src)
	case k == datum.Blob:
		return datum.BlobOf(src), nil
	case k == datum.UUID && n == 16:
		return datum.UUIDOf([16]byte(src)), nil
	case k == datum.Interval && n == 16:
		return datum.IntervalOf(int32(signed(src[12:])), int32(signed(src[8:12])), signed(src[:8])), nil
	case k == datum.Date && n == 4, (k == datum.Time || k == datum.Timestamp || k == datum.TimestampTZ) && n == 8:
		return parseBinaryTime(signed(src), k)
	case k == datum.List:
		return st.parseBinaryArray(src, t)
	}
	return datum.Value{}, errBinary
}

// ParseEncoded is ParseText for a text in the encoding of st. The result does not refer to src.
func (st Style) ParseEncoded(src []byte, t Type) (datum.Value, error) {
	text, err := st.Encoding.Decode(src)
	if err != nil {
		return datum.Value{}, err
	}
	return st.ParseText(string(text), t)
}

func parseBinaryTime(n int64, k datum.Kind) (datum.Value, error) {
	r := rangeOf(k)
	switch {
	case k != datum.Time && (n == r.infinity || n == -r.infinity-1):
		return datum.IntOf(k, max(n, -r.infinity)), nil
	case n < r.first-r.epoch || n > r.last-r.epoch:
		return datum.Value{}, errTimeRange
	}
	return datum.IntOf(k, n+r.epoch), nil
}

// AppendBinary appends a value that is not NULL in binary format. A value of another kind than that of
// t is converted, since the client cannot detect the difference.
func (st Style) AppendBinary(dst []byte, v datum.Value, t *Type) (_ []byte, err error) {
	if isKeyed(t.OID) {
		return st.appendBinaryKeyed(dst, string(st.AppendText(nil, v, t)), t)
	}
	if t.OID == Numeric && v.Kind() == datum.Text { // no DECIMAL holds it
		text, err := LongNumeric(v)
		if err != nil {
			return dst, err
		}
		return appendBinaryDigits(dst, []byte(text), 0), nil
	}
	if v.Kind() != t.Held.Kind {
		if v, err = st.ParseText(string(st.AppendText(nil, v, t)), *t); err != nil {
			if isOID(t) {
				err = unsupported("type %s has no binary output; cast it to text or oid", t.String())
			}
			return dst, err
		}
	}
	switch v.Kind() {
	case datum.SmallInt, datum.Integer, datum.BigInt:
		return appendSigned(dst, v.Int(), size(t)), nil
	case datum.Blob:
		return append(dst, v.Str()...), nil
	case datum.Text, datum.JSON:
		return st.appendBinaryString(dst, v.Str(), t)
	case datum.JSONB:
		return st.appendBinaryString(append(dst, jsonbVersion), v.Str(), t)
	case datum.Bool:
		if v.Bool() {
			return append(dst, 1), nil
		}
		return append(dst, 0), nil
	case datum.Real:
		return network.AppendUint32(dst, math.Float32bits(float32(v.Float()))), nil
	case datum.Double:
		if math.IsNaN(v.Float()) {
			return network.AppendUint64(dst, 0x7FF8<<48), nil // Go's NaN has another payload
		}
		return network.AppendUint64(dst, math.Float64bits(v.Float())), nil
	case datum.Decimal:
		return appendBinaryNumeric(dst, v, t), nil
	case datum.UUID:
		u := v.UUIDBytes()
		return append(dst, u[:]...), nil
	case datum.Interval:
		months, days, us := v.IntervalParts()
		return appendWords(appendSigned(dst, us, 8), int(days), int(months)), nil
	case datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ:
		return appendBinaryTime(dst, v)
	case datum.List:
		return st.appendBinaryArray(dst, v, t)
	case datum.Null:
	}
	return dst, errBinary
}

// AppendField appends the length of a value, which is -1 for NULL, and its binary format.
func (st Style) AppendField(dst []byte, v datum.Value, t *Type) (_ []byte, err error) {
	start := len(dst)
	if dst = appendWords(dst, -1); !v.IsNull() {
		dst, err = st.AppendBinary(dst, v, t)
		network.PutUint32(dst[start:], uint32(len(dst)-start-4))
	}
	return dst, err
}

func appendSigned(dst []byte, n int64, size int) []byte {
	for shift := 8 * (size - 1); shift >= 0; shift -= 8 {
		dst = append(dst, byte(n>>shift))
	}
	return dst
}

func appendWords(dst []byte, words ...int) []byte {
	for _, word := range words {
		dst = network.AppendUint32(dst, uint32(word))
	}
	return dst
}

func appendBinaryTime(dst []byte, v datum.Value) ([]byte, error) {
	n, r := v.Int(), rangeOf(v.Kind())
	switch {
	case n == r.infinity:
	case n == -r.infinity:
		n--
	case n < r.first || n > r.last:
		return dst, errTimeRange
	default:
		n -= r.epoch
	}
	return appendSigned(dst, n, r.size), nil
}

func (st Style) appendBinaryString(dst []byte, s string, t *Type) ([]byte, error) {
	switch {
	case t.OID == Text:
	case textForms[t.OID].send != nil:
		return textForms[t.OID].send(dst, s)
	case t.OID == Record || t.Name != nil:
		return st.appendBinaryRecord(dst, s, t.Fields)
	case t.OID == Char:
		c, ok := octalEscape(s)
		if !ok && s != "" {
			c = s[0]
		}
		return append(dst, c), nil
	}
	return st.Encoding.Encode(append(dst, s...), len(dst))
}

// appendBinaryRecord converts a record from its text format.
func (st Style) appendBinaryRecord(dst []byte, text string, fields []Column) (_ []byte, err error) {
	values := SplitRecord(text)
	if len(values) != len(fields) {
		return dst, unsupported("this record has no binary output; cast it to text")
	}
	dst = appendWords(dst, len(fields))
	for i := 0; i < len(fields) && err == nil; i++ {
		if err := st.checkRereadable(fields[i].Type); err != nil {
			return dst, err
		}
		dst, err = st.AppendField(appendWords(dst, int(fields[i].Type.DeclaredOID())), values[i], &fields[i].Type)
	}
	return dst, err
}

// SplitRecord returns the fields of a record as texts.
func SplitRecord(text string) (values []datum.Value) {
	var field []byte
	for i, start, inQuotes := 1, 1, false; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && i+1 < len(text), inQuotes && strings.HasPrefix(text[i:], `""`):
			i++
			field = append(field, text[i])
		case c == '"':
			inQuotes = !inQuotes
		case inQuotes || c != ',' && c != ')':
			field = append(field, c)
		case i == start:
			values, start = append(values, datum.Value{}), i+1
		default:
			values, field, start = append(values, datum.TextOf(string(field))), field[:0], i+1
		}
	}
	return values
}
