package pgvalue

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/sql/numeric"
)

const (
	spaces       = " \t\n\r\v\f"
	digits       = "0123456789"
	hexDigits    = "0123456789abcdef"
	maxNameBytes = 63
)

// ParseText is Style.ParseText with the default notation.
func ParseText(text string, t Type, zone *time.Location) (datum.Value, error) {
	return Style{Zone: zone}.ParseText(text, t)
}

// AppendText is Style.AppendText with the default notation.
func AppendText(dst []byte, v datum.Value, t *Type, zone *time.Location) []byte {
	return Style{Zone: zone}.AppendText(dst, v, t)
}

// ParseText reads a value in text format. A numeric keeps all its digits, and modifiers are ignored.
// The result may refer to text.
func (st Style) ParseText(text string, t Type) (datum.Value, error) {
	switch k := t.Held.Kind; {
	case k.IsInteger():
		return parseInteger(text, &t)
	case k == datum.Real || k == datum.Double:
		return parseFloat(text, &t)
	case k == datum.Decimal:
		return parseNumeric(text)
	case k == datum.Bool:
		return parseBool(text)
	case k == datum.Date || k == datum.Time || k == datum.Timestamp || k == datum.TimestampTZ:
		return st.parseDateTime(text, &t)
	case k == datum.Interval:
		return st.parseInterval(text, t.Held.IntervalModifier())
	case k == datum.UUID:
		return parseUUID(text)
	case isKeyed(t.OID):
		return t.heldKey(st.parseKeyed(text, t.OID))
	case k == datum.Blob:
		return parseBytea(text)
	case k == datum.List:
		return st.parseArray(text, t)
	case t.Fields != nil:
		return st.parseRecord(text, t)
	}
	if !utf8.ValidString(text) || strings.IndexByte(text, 0) >= 0 {
		return datum.Value{}, invalid("22021", `invalid byte sequence for encoding "UTF8"`)
	}
	return parseString(text, &t)
}

func parseString(text string, t *Type) (datum.Value, error) {
	switch {
	case t.Held.Kind.IsJSON() && !jsonscan.Valid(text):
		return datum.Value{}, invalid("22P02", "invalid input syntax for type json")
	case t.Held.Kind == datum.JSON:
		return datum.JSONOf(text), nil
	case t.Held.Kind == datum.JSONB:
		if strings.Contains(strings.ReplaceAll(text, `\\`, ""), `\u0000`) {
			return datum.Value{}, invalid("22P05", "unsupported Unicode escape sequence")
		}
		return datum.Convert(datum.TextOf(text), t.Held)
	case t.Held.Enum != nil && t.Held.Enum.Labels != nil && !slices.Contains(t.Held.Enum.Labels, text):
		return datum.Value{}, invalid("22P02", "invalid input value for enum %s: %s", t.Held.Enum.Name, quoted(text))
	case t.OID != Text && textForms[t.OID].canonical != nil:
		text, err := textForms[t.OID].canonical(text)
		return datum.TextOf(text), err
	case t.OID == Record:
		return datum.Value{}, unsupported("input of anonymous composite types is not implemented")
	case t.OID == Name && len(text) > maxNameBytes:
		text = strings.ToValidUTF8(text[:maxNameBytes], "")
	case t.OID == Char && len(text) > 1:
		if c, ok := octalEscape(text); ok && len(text) == 4 {
			return charOf(c), nil
		}
		return charOf(text[0]), nil
	}
	return datum.TextOf(text), nil
}

// charOf returns a "char" as the text that PostgreSQL prints for it.
func charOf(c byte) datum.Value {
	if c >= utf8.RuneSelf {
		return datum.TextOf(`\` + strconv.FormatInt(int64(c), 8))
	}
	return datum.TextOf(strings.Trim(string(rune(c)), "\x00"))
}

// octalEscape reads a backslash and three octal digits at the start of s.
func octalEscape(s string) (byte, bool) {
	if len(s) < 4 || s[0] != '\\' {
		return 0, false
	}
	c, err := strconv.ParseUint(s[1:4], 8, 8)
	return byte(c), err == nil
}

func parseBool(text string) (datum.Value, error) {
	switch strings.ToLower(trim(text)) {
	case "t", "tr", "tru", "true", "y", "ye", "yes", "on", "1":
		return datum.BoolOf(true), nil
	case "f", "fa", "fal", "fals", "false", "n", "no", "of", "off", "0":
		return datum.BoolOf(false), nil
	}
	return datum.Value{}, syntaxError("boolean", text)
}

func parseUUID(text string) (datum.Value, error) {
	s := text
	if len(s) > 2 && s[0] == '{' && s[len(s)-1] == '}' {
		s = s[1 : len(s)-1]
	}
	var u [16]byte
	for i := 0; len(s) >= 4 && i < len(u); i += 2 {
		if _, err := hex.Decode(u[i:], []byte(s[:4])); err != nil {
			break
		}
		if i == len(u)-2 && len(s) == 4 {
			return datum.UUIDOf(u), nil
		}
		s = strings.TrimPrefix(s[4:], "-")
	}
	return datum.Value{}, syntaxError("uuid", text)
}

func parseBytea(text string) (_ datum.Value, err error) {
	var b []byte
	if s, ok := strings.CutPrefix(text, `\x`); ok {
		for pairs := range strings.FieldsSeq(s) {
			if b, err = hex.AppendDecode(b, []byte(pairs)); err != nil {
				return datum.Value{}, invalid("22023", "invalid hexadecimal data: %s", quoted(text))
			}
		}
		return datum.BlobOf(b), nil
	}
	for s := text; s != ""; {
		switch c, ok := octalEscape(s); {
		case ok:
			b, s = append(b, c), s[4:]
		case s[0] != '\\':
			b, s = append(b, s[0]), s[1:]
		case strings.HasPrefix(s, `\\`):
			b, s = append(b, '\\'), s[2:]
		default:
			return datum.Value{}, syntaxError("bytea", text)
		}
	}
	return datum.BlobOf(b), nil
}

// AppendText appends a value that is not NULL in text format.
func (st Style) AppendText(dst []byte, v datum.Value, t *Type) []byte {
	switch v.Kind() {
	case datum.Text, datum.JSON, datum.JSONB:
		return append(dst, v.Str()...)
	case datum.SmallInt, datum.Integer, datum.BigInt:
		return numeric.AppendInt(dst, v.Int())
	case datum.Bool:
		if v.Bool() {
			return append(dst, 't')
		}
		return append(dst, 'f')
	case datum.Real:
		return appendFloat(dst, v.Float(), 32)
	case datum.Double:
		return appendFloat(dst, v.Float(), 64)
	case datum.Decimal:
		if t.Held.Alias != nil && v.Scale() > 0 {
			return append(appendNumeric(dst, v, false), strings.Repeat("0", t.MissingZeros())...)
		}
		return appendShown(dst, v, t)
	case datum.Blob:
		if isKeyed(t.OID) {
			return st.appendKeyed(dst, v, t.OID)
		}
		return st.appendBytea(dst, v.Str())
	case datum.Date, datum.Timestamp, datum.TimestampTZ:
		return st.appendDateTime(dst, v)
	case datum.Time:
		return appendClock(dst, uint64(v.Int()))
	case datum.Interval:
		return st.appendInterval(dst, v)
	case datum.UUID:
		u := v.UUIDBytes()
		for _, group := range [...][]byte{u[:4], u[4:6], u[6:8], u[8:10]} {
			dst = append(appendHex(dst, group), '-')
		}
		return appendHex(dst, u[10:])
	case datum.List:
		return st.appendArray(dst, v.List(), t)
	case datum.Null:
	}
	return append(dst, v.String()...)
}

func appendHex[S string | []byte](dst []byte, s S) []byte {
	for i := range len(s) {
		dst = append(dst, hexDigits[s[i]>>4], hexDigits[s[i]&15])
	}
	return dst
}

// Convert converts a parameter that came as JSON. It returns one that already has the type unchanged.
// A string is read as the text format of the type.
func (st Style) Convert(v datum.Value, t Type) (_ datum.Value, err error) {
	switch k := v.Kind(); {
	case k == datum.Text:
		return st.ParseText(v.Str(), t)
	case k == datum.List && t.IsArray():
		values, element := slices.Clone(v.List()), t.Element()
		for i := range values {
			if values[i], err = st.Convert(values[i], element); err != nil {
				return datum.Value{}, err
			}
		}
		return datum.ListOf(values), nil
	case k == datum.Null || k == t.Held.Kind:
		return v, nil
	case t.Held.Kind.IsJSON() || k.IsJSON() && t.IsArray():
		v, _ = v.Document()
		return datum.Convert(v, t.Held)
	case k == datum.Bool:
		return st.ParseText(v.String(), t)
	}
	return st.ParseText(string(st.AppendText(nil, v, &Type{})), t)
}

func trim(s string) string {
	if s != "" && s[0] > ' ' && s[len(s)-1] > ' ' {
		return s
	}
	return strings.Trim(s, spaces)
}

func invalid(state, format string, args ...any) error {
	return problem.New(problem.InvalidValue, format, args...).WithState(state)
}

func outOfRange(state, format string, args ...any) error {
	return problem.New(problem.OutOfRange, format, args...).WithState(state)
}

func unsupported(format string, args ...any) error {
	return problem.New(problem.Unsupported, format, args...).WithState("0A000")
}

func syntaxError(typeName, text string) error {
	return invalid("22P02", "invalid input syntax for type %s: %s", typeName, quoted(text))
}

// quoted returns input as an error message shows it.
func quoted(text string) string {
	const limit = 100
	if len(text) > limit {
		text = text[:limit] + "..."
	}
	return `"` + strings.ToValidUTF8(strings.ReplaceAll(text, "\x00", "?"), "?") + `"`
}
