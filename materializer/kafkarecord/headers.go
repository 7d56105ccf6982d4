package kafkarecord

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// headersValue returns the headers of a record as JSON: [{"key":"a","value":"text"}]. A value that
// is not valid UTF-8 has the member "base64" instead of "value". The result is NULL if there are no
// headers.
func headersValue(headers []recordbatch.RecordHeader) datum.Value {
	if len(headers) == 0 {
		return datum.Value{}
	}
	out := []byte{'['}
	for i, h := range headers {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, `{"key":`...)
		out = datum.AppendJSON(out, datum.TextOf(validText(h.Key)))
		switch {
		case h.Value == nil:
			out = append(out, `,"value":null`...)
		case utf8.Valid(h.Value):
			out = append(out, `,"value":`...)
			out = datum.AppendJSON(out, datum.TextOf(string(h.Value)))
		default:
			out = append(out, `,"base64":"`...)
			out = append(base64.StdEncoding.AppendEncode(out, h.Value), '"')
		}
		out = append(out, '}')
	}
	return datum.JSONOf(string(append(out, ']')))
}

// readHeaders is the inverse of headersValue. It also accepts an object of strings: {"a":"text"}.
func readHeaders(v datum.Value) ([]recordbatch.RecordHeader, error) {
	if v.IsNull() {
		return nil, nil
	}
	wrong := problem.New(problem.InvalidValue, "these are no headers of a record").
		WithHint(`write them as {"name": "value"}, or as [{"key": "name", "value": "value"}]`)
	if v.Kind() != datum.JSON && v.Kind() != datum.Text {
		return nil, wrong
	}
	var all []struct {
		Key    *string
		Value  *string
		Base64 []byte
	}
	text := []byte(v.Str())
	if json.Unmarshal(text, &all) != nil {
		return readHeaderObject(text, wrong)
	}
	headers := make([]recordbatch.RecordHeader, len(all))
	for i, h := range all {
		if h.Key == nil {
			return nil, wrong
		}
		headers[i] = recordbatch.RecordHeader{Key: *h.Key, Value: h.Base64}
		if h.Value != nil {
			headers[i].Value = []byte(*h.Value)
		}
	}
	return headers, nil
}

// readHeaderObject reads headers from a JSON object. It sorts them by name, because the headers of
// a record are ordered.
func readHeaderObject(text []byte, wrong error) ([]recordbatch.RecordHeader, error) {
	var object map[string]*string
	if json.Unmarshal(text, &object) != nil {
		return nil, wrong
	}
	headers := make([]recordbatch.RecordHeader, 0, len(object))
	for _, name := range slices.Sorted(maps.Keys(object)) {
		h := recordbatch.RecordHeader{Key: name}
		if value := object[name]; value != nil {
			h.Value = []byte(*value)
		}
		headers = append(headers, h)
	}
	return headers, nil
}

// validText replaces bytes that are not valid UTF-8.
func validText(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return string([]rune(s))
}
