package pgeval

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

func toJSONFunctions() []builtin.Extension {
	return slices.Concat(
		zoned("pg_to_json(ANY, TEXT, TEXT?) JSON", toJSON),
		[]builtin.Extension{
			calledOnNull(define("pg_json_build_array(ANY...) JSON", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
				return toJSON(b, time.UTC, []datum.Value{datum.ListOf(v), datum.TextOf(""), datum.TextOf(", ")})
			})),
			calledOnNull(define("pg_json_build_object(ANY...) JSON", func(b *meter.Budget, v []datum.Value) (datum.Value, error) { return buildObject(b, v, "") })),
			define("pg_json_object_agg(LIST) JSON", func(b *meter.Budget, v []datum.Value) (datum.Value, error) {
				return buildObject(b, flattened(v[0]), " ")
			}),
		},
	)
}

// The shapes of values. Other scalars have the number of their kind.
const (
	shapeTrimmed  = `"numeric"` // without trailing zeros
	shapeString   = `"string"`
	shapeInterval = `"interval ` // followed by its style and a quote
)

// Shape returns what pg_to_json must know of a type, as JSON. A record is an object with the shapes
// of its fields, and an array has the shape of its elements in brackets.
func Shape(t pgvalue.Type, n pgvalue.Notation) (string, error) {
	switch k := t.Held.Kind; {
	case t.IsArray():
		element, err := Shape(t.Element(), n)
		return "[" + element + "]", err
	case len(t.Fields) > 0:
		out := []byte{}
		for _, f := range t.Fields {
			field, err := Shape(f.Type, n)
			if err != nil {
				return "", err
			}
			out = append(appendJSONString(append(out, ','), f.Name), ":"+field...)
		}
		return "{" + string(out[1:]) + "}", nil
	case k == datum.Decimal && t.Held.Width != 0:
		return shapeTrimmed, nil
	case k == datum.Interval && n.Affecting(t, false) != "":
		return shapeInterval + n.IntervalStyle() + `"`, nil
	case t.OID == pgvalue.OID || t.OID == pgvalue.XID || t.OID == pgvalue.XID8:
		return shapeString, nil
	case k == datum.BigInt && t.OID != pgvalue.Int8, k == datum.Blob && t.IsKeyed():
		return "", unsupported("converting %s to JSON without a cast to text", t)
	}
	return strconv.Itoa(int(t.Held.Kind)), nil
}

// jsonWriter writes values as PostgreSQL's to_json does.
type jsonWriter struct {
	budget *meter.Budget
	zone   *time.Location
	out    []byte
	err    error
}

// toJSON takes a value, its Shape, and optionally the separator of its outermost elements.
func toJSON(b *meter.Budget, zone *time.Location, v []datum.Value) (datum.Value, error) {
	w := jsonWriter{budget: b, zone: zone}
	w.value(v[0], gjson.Parse(v[1].Str()), optionalText(v, 2, ","))
	return w.result()
}

func (w *jsonWriter) result() (datum.Value, error) { return datum.TextOf(string(w.out)), w.err }

func (w *jsonWriter) write(s string) {
	if w.err = cmp.Or(w.err, reserve(w.budget, len(s))); w.err == nil {
		w.out = append(w.out, s...)
	}
}

func (w *jsonWriter) value(v datum.Value, shape gjson.Result, separator string) {
	switch {
	case w.err != nil:
	case v.IsNull():
		w.write("null")
	case v.Kind() == datum.List:
		w.write("[")
		element := shape.Get("0")
		for i, e := range v.List() {
			if i > 0 { // json_agg breaks the line only before a value
				w.write(choose(e.IsNull() && separator == ", \n ", ", ", separator))
			}
			w.value(e, element, ",")
		}
		w.write("]")
	case shape.IsObject() && strings.HasPrefix(v.RawString(), "("):
		w.composite(pgvalue.SplitRecord(v.Str()), shape, separator)
	case shape.IsObject():
		w.record(gjson.Parse(textOrEmpty(v)), shape, separator)
	default:
		w.scalar(v, shape.Raw)
	}
}

// record writes a struct, which query/duck passes as a JSON object.
func (w *jsonWriter) record(r, shape gjson.Result, separator string) {
	w.err = cmp.Or(w.err, scanJSON(w.budget, r), scanJSON(w.budget, shape))
	var fields []string
	for _, field := range r.ForEach {
		fields = append(fields, field.Raw)
	}
	before := "{"
	for name, inner := range shape.ForEach {
		if len(fields) > 0 {
			w.write(before + name.Raw + ":")
			w.value(w.field(gjson.Parse(fields[0]), inner), inner, ",")
			before, fields = separator, fields[1:]
		}
	}
	w.write("}")
}

// composite writes a record whose fields are given in text format.
func (w *jsonWriter) composite(fields []datum.Value, shape gjson.Result, separator string) {
	w.err = cmp.Or(w.err, scanJSON(w.budget, shape))
	before := "{"
	for name, inner := range shape.ForEach {
		if len(fields) > 0 {
			v, err := pgvalue.Style{Zone: time.UTC}.Convert(fields[0], typeOfShape(inner))
			w.err = cmp.Or(w.err, err)
			w.write(before + name.Raw + ":")
			w.value(v, inner, ",")
			before, fields = separator, fields[1:]
		}
	}
	w.write("}")
}

func typeOfShape(shape gjson.Result) pgvalue.Type {
	switch {
	case shape.IsArray():
		element := strings.Trim(shape.Raw, "[] ")
		return typeOfShape(gjson.Parse(element)).Array().WithDimensions((len(shape.Raw) - len(element)) / 2)
	case shape.Raw == shapeTrimmed:
		return pgvalue.Builtin(pgvalue.Numeric)
	case strings.HasPrefix(shape.Raw, shapeInterval):
		return pgvalue.Builtin(pgvalue.Interval)
	}
	return pgvalue.Of(datum.Type{Kind: datum.Kind(shape.Int())})
}

// field returns the value of a field of a struct.
func (w *jsonWriter) field(r, shape gjson.Result) datum.Value {
	text := jsonUnquoted(r)
	switch k := datum.Kind(shape.Int()); {
	case text.IsNull() || w.err != nil:
		return datum.Value{}
	case shape.IsArray():
		w.err = cmp.Or(scanJSON(w.budget, r), scanJSON(w.budget, shape))
		var list []datum.Value
		element := shape.Get("0")
		for _, e := range r.ForEach {
			list = append(list, w.field(e, element))
		}
		return datum.ListOf(list)
	case k == datum.JSON || k == datum.Bool:
		return datum.JSONOf(r.Raw)
	case strings.HasPrefix(shape.Raw, shapeInterval):
		text, w.err = datum.Convert(text, datum.Type{Kind: datum.Interval})
	case k == datum.JSONB:
		text, w.err = datum.Convert(datum.TextOf(r.Raw), datum.Type{Kind: k})
	case k.IsInteger() || k == datum.Decimal || shape.Raw == shapeTrimmed:
		return datum.JSONOf(withLeadingZero(text.Str()))
	case slices.Contains([]datum.Kind{datum.Real, datum.Double, datum.Date, datum.Time, datum.Timestamp, datum.TimestampTZ, datum.Interval}, k):
		text, w.err = datum.Convert(text, datum.Type{Kind: k})
	}
	return text
}

func withLeadingZero(number string) string {
	if strings.HasPrefix(strings.TrimPrefix(number, "-"), ".") {
		return strings.Replace(number, ".", "0.", 1)
	}
	return number
}

func (w *jsonWriter) scalar(v datum.Value, shape string) {
	k, s := v.Kind(), textOrEmpty(v)
	if k != datum.Text && !k.IsJSON() {
		st := pgvalue.Style{Zone: w.zone}
		if name, ok := strings.CutPrefix(shape, shapeInterval); ok {
			st.Notation = pgvalue.NotationOf(strings.TrimSuffix(name, `"`))
		}
		s = string(st.AppendText(nil, v, new(pgvalue.Of(datum.TypeOf(v)))))
	}
	switch {
	case shape == shapeTrimmed && strings.Contains(s, "."):
		w.write(strings.TrimSuffix(strings.TrimRight(s, "0"), "."))
	case k == datum.Bool:
		w.write(strconv.FormatBool(v.Bool()))
	case k.IsJSON(), k == datum.Decimal, k.IsInteger() && shape != shapeString, (k == datum.Real || k == datum.Double) && !strings.ContainsAny(s, "NI"):
		w.write(s)
	case k == datum.Timestamp || k == datum.TimestampTZ:
		s, bc := strings.CutSuffix(strings.Replace(s, " ", "T", 1), " BC")
		wholeHours := strings.LastIndexAny(s, "+-") == len(s)-3
		w.write(`"` + s + choose(wholeHours, ":00", "") + choose(bc, ` BC"`, `"`))
	default:
		w.out = appendJSONString(w.out, s)
	}
}

func appendJSONString(out []byte, s string) []byte {
	out = append(out, '"')
	for _, c := range []byte(s) {
		if c >= ' ' && c != '"' && c != '\\' {
			out = append(out, c)
		} else if i := strings.IndexByte("\"\\\b\f\n\r\t", c); i >= 0 {
			out = append(out, '\\', `"\bfnrt`[i])
		} else {
			out = hex.AppendEncode(append(out, `\u00`...), []byte{c})
		}
	}
	return append(out, '"')
}

func buildObject(b *meter.Budget, v []datum.Value, margin string) (datum.Value, error) {
	if len(v)%2 != 0 {
		return datum.Value{}, invalid("22023", "argument list must have even number of elements")
	}
	w := jsonWriter{budget: b, zone: time.UTC, out: []byte("{" + margin)}
	for i := 0; i < len(v) && w.err == nil; i += 2 {
		w.write(choose(i > 0, ", ", ""))
		start := len(w.out)
		w.value(v[i], gjson.Result{}, ",")
		key := gjson.ParseBytes(w.out[start:])
		if w.err == nil && (key.Type == gjson.Null || key.Type == gjson.JSON) {
			return datum.Value{}, invalid("22023", "an object key must be a scalar that is not null")
		}
		w.out = append(appendJSONString(w.out[:start], textOrEmpty(jsonUnquoted(key))), " : "...)
		w.value(v[i+1], gjson.Result{}, ",")
	}
	w.write(margin + "}")
	return w.result()
}
