package loader

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// field says where the values of one column of a file go, and how they are read.
type field struct {
	column *column
	name   string     // in the table; "": the column is left out
	typ    datum.Type // in the table; Null: the values are sent as they are

	decimal tabular.Decimal   // "": numbers with a point or a comma are ambiguous
	dates   tabular.DateOrder // "": dates that do not begin with the year are ambiguous
	rounds  bool              // a value has more digits than the type keeps

	member  []byte // the name as JSON, with its colon
	scratch []byte
}

func isNumeric(k datum.Kind) bool {
	return slices.Contains([]datum.Kind{datum.SmallInt, datum.Integer, datum.BigInt, datum.Real, datum.Double, datum.Decimal}, k)
}

func isInteger(k datum.Kind) bool {
	return k == datum.SmallInt || k == datum.Integer || k == datum.BigInt
}

func isInstant(k datum.Kind) bool {
	return k == datum.Date || k == datum.Timestamp || k == datum.TimestampTZ
}

// verbatim reports whether the server reads the members of a JSON file rightly as they are.
func (f *field) verbatim() bool {
	c := f.column
	return f.name == c.name && !f.rounds && (c.texts == 0 || !isNumeric(f.typ.Kind)) && (!c.dates.foreign || !isInstant(f.typ.Kind)) &&
		(!c.nested || f.typ.Kind != datum.Text)
}

// appendRow appends a row as the JSON object that the server takes.
func appendRow(dst []byte, r *row, fields []field) ([]byte, error) {
	dst = append(dst, '{')
	start := len(dst)
	for i := range r.values {
		v := &r.values[i]
		f := &fields[v.column]
		if f.name == "" {
			continue
		}
		if f.member == nil {
			f.member = append(jsontext.AppendString(nil, []byte(f.name)), ':')
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		var err error
		if dst, err = f.append(append(dst, f.member...), v); err != nil {
			return nil, datum.InColumn(f.name, err)
		}
	}
	return append(dst, '}'), nil
}

// append appends a value as JSON. It refuses what the server would read as another value, and
// leaves the server to refuse what does not fit the type.
func (f *field) append(dst []byte, v *value) ([]byte, error) {
	kind, text := f.typ.Kind, bytes.TrimSpace(v.text)
	switch {
	case v.kind == nullValue:
		return append(dst, "null"...), nil
	case f.column.declared.Kind != datum.Null && f.typ.Kind == f.column.declared.Kind:
		return append(dst, v.json...), nil
	case v.kind == literalValue && (kind != datum.Text || text[0] != '{' && text[0] != '['):
		return append(dst, text...), f.checkScale(text)
	case kind == datum.Text || kind == datum.Null:
		text = v.text
	case len(text) == 0 && v.json == nil && kind != datum.Blob:
		return append(dst, "null"...), nil
	case isNumeric(kind):
		return f.appendNumber(dst, text)
	case isInstant(kind):
		return f.appendInstant(dst, text)
	case (kind == datum.JSON || kind == datum.List) && v.json == nil:
		if !json.Valid(text) {
			return nil, invalid("%q is not valid JSON", shortened(string(text)))
		}
		return append(dst, text...), f.checkScale(text)
	}
	if v.json != nil && v.kind == textValue {
		return append(dst, v.json...), nil
	}
	if !utf8.Valid(text) {
		return nil, invalid("%q is not UTF-8", shortened(string(text))).WithHint("--encoding names the encoding of the file")
	}
	return jsontext.AppendString(dst, text), nil
}

func (f *field) appendNumber(dst, text []byte) ([]byte, error) {
	n, ok := scanNumber(cmp.Or(f.decimal, tabular.Point), text)
	if !ok || f.decimal == "" {
		_, point := tabular.Point.Scan(text)
		_, comma := tabular.Comma.Scan(text)
		if !point && !comma {
			return jsontext.AppendString(dst, text), nil
		}
		if f.decimal != "" {
			return nil, invalid("%q is not a number with a decimal %s", text, f.decimal)
		}
		if !point || n.Group != 0 || comma && len(n.Fraction) > 0 {
			return nil, ambiguousNumber(string(text))
		}
	}
	if n.Sign == '+' && (f.column.numbers.minus || n.Digits < 7) { // a longer one may be a phone number
		n.Sign = 0
	}
	for n.Digits > 1 && n.Whole[0] == '0' { // spellNumbers has a note on these zeros
		n.Whole, n.Digits = n.Whole[1:], n.Digits-1
	}
	f.scratch = n.Append(f.scratch[:0])
	if n.Sign == '+' { // not a JSON number: integer types refuse it
		return jsontext.AppendString(dst, f.scratch), f.checkScale(f.scratch)
	}
	return append(dst, f.scratch...), f.checkScale(f.scratch)
}

func ambiguousNumber(example string) error {
	return invalid("the file does not show how to read numbers such as %q", example).
		WithHint("--decimal point reads 1,234.5, --decimal comma reads 1.234,5")
}

// checkScale refuses a number, or a list with one, that its column would round to zero.
func (f *field) checkScale(value []byte) (refusal error) {
	if !f.rounds {
		return nil
	}
	t := tabular.Element(f.typ)
	eachElement(value, func(number []byte, n tabular.Number) {
		if len(bytes.Trim(n.Whole, "0"))+len(bytes.Trim(n.Fraction, "0")) == 0 {
			return
		}
		if v, err := datum.FromJSON(number, t); err == nil && strings.Trim(v.String(), "-0.") == "" {
			refusal = invalid("%s would be 0 as a %s", number, t).WithHint("the column needs a type with more digits after the point, or TEXT")
		}
	})
	return refusal
}

func (f *field) appendInstant(dst, text []byte) ([]byte, error) {
	date, ok := tabular.ScanDate(string(text))
	if !ok {
		return jsontext.AppendString(dst, text), nil
	}
	if f.scratch, ok = date.AppendISO(f.scratch[:0], f.dates); f.dates == "" {
		if other, valid := date.AppendISO(nil, tabular.MonthFirst); date.ShortYear() || ok != valid || !bytes.Equal(other, f.scratch) {
			return nil, ambiguousDate(string(text))
		}
	}
	if !ok {
		return nil, invalid("%q is not a valid date in the order %s", text, cmp.Or(f.dates, tabular.DayFirst))
	}
	return jsontext.AppendString(dst, f.scratch), nil
}

func ambiguousDate(example string) error {
	return invalid("the file does not show how to read dates such as %q", example).
		WithHint("--dates dmy, mdy or ymd gives the order; years of two digits are then read as 1970 to 2069")
}
