package loader

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
)

// valueKind is what a file says about the type of a value.
type valueKind uint8

const (
	nullValue    valueKind = iota
	cellValue              // of a CSV, which has no types
	textValue              // a string of JSON, or a text of a sheet
	literalValue           // a number, true, false, an array or an object, as JSON
)

// value is one cell or member of a row.
type value struct {
	column int
	kind   valueKind
	text   []byte
	json   []byte // the value as a JSON file has it; nil for other files
}

// row is one row of a file, in any format.
type row struct {
	line   int64 // 0 if the format has no lines
	values []value
	hash   uint64  // of the content, whatever the options and line ends
	ascii  uint64  // hash of its ASCII characters, which do not depend on the encoding
	object []byte  // the row as a JSON file has it; nil for other files
	source *record // the row as a CSV or a sheet has it; nil for other files
	fault  error   // why the row cannot be loaded
}

// identify sets the hashes of the row.
func (r *row) identify(content []byte) {
	if bytes.IndexByte(content, '\r') >= 0 {
		content = bytes.ReplaceAll(bytes.ReplaceAll(content, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	}
	r.hash = xxhash.Sum64(content)
	r.ascii = r.hash
	if other := func(c byte) bool { return c >= utf8.RuneSelf }; slices.ContainsFunc(content, other) {
		var space [512]byte
		r.ascii = xxhash.Sum64(slices.DeleteFunc(append(space[:0], content...), other))
	}
}

// String returns the row as the file has it.
func (r *row) String() string {
	if r.source != nil {
		return r.source.String()
	}
	return string(r.object)
}

// rows reads a file once.
type rows interface {
	// next returns the next row, valid until the next call, and io.EOF after the last.
	next() (*row, error)
	// names returns those of the columns so far. A value's column is a place in it.
	names() []string
	// report notes what was skipped.
	report(*notes)
}

// objects reads the rows of a format whose rows are JSON objects.
type objects struct {
	reader  tabular.Reader
	whole   bool // the values are not needed
	columns []string
	places  map[string]int
	current row
}

func newObjects(reader tabular.Reader) *objects {
	o := &objects{reader: reader, places: make(map[string]int)}
	for _, c := range declaredColumns(reader) {
		o.place([]byte(c.Name))
	}
	return o
}

// declaredColumns returns the columns of a format that has a schema.
func declaredColumns(reader tabular.Reader) []tabular.Column {
	if typed, ok := reader.(tabular.Typed); ok {
		return typed.Columns()
	}
	return nil
}

func (o *objects) names() []string { return o.columns }

// nullDocumentNote is about a value that rows in JSON cannot carry.
const nullDocumentNote = "the JSON document null is stored as NULL"

func (o *objects) report(notes *notes) {
	if typed, ok := o.reader.(tabular.Typed); ok && typed.NullDocuments() > 0 {
		notes.add(nullDocumentNote)
	}
}

func (o *objects) next() (*row, error) {
	object, err := o.reader.Next()
	o.current = row{values: o.current.values[:0], object: object}
	if err != nil {
		ok := problem.As(err) != nil
		if ok {
			o.current.object, ok = o.reader.Rejected()
		}
		if !ok {
			return nil, err
		}
		o.current.fault = err
	} else if !o.whole {
		if _, err := jsontext.Members(object, o.member); problem.As(err) != nil {
			o.current.fault = invalid("%s", problem.As(err).Message).WithPrefix(tabular.RowPrefix(o.reader.Rows()))
		}
	}
	o.current.identify(o.current.object)
	return &o.current, nil
}

func (o *objects) member(name, raw []byte) error {
	v := value{column: o.place(name), kind: literalValue, text: raw, json: raw}
	switch {
	case string(raw) == "null":
		v.kind = nullValue
	case raw[0] == '"' && bytes.IndexByte(raw, '\\') < 0:
		v.kind, v.text = textValue, raw[1:len(raw)-1]
	case raw[0] == '"':
		v.kind, v.text = textValue, []byte(jsontext.Unquote(raw))
	}
	o.current.values = append(o.current.values, v)
	return nil
}

func (o *objects) place(name []byte) int {
	if next := len(o.current.values); next < len(o.columns) && o.columns[next] == string(name) {
		return next
	}
	place, ok := o.places[string(name)]
	if !ok {
		place = len(o.columns)
		o.places[string(name)], o.columns = place, append(o.columns, string(name))
	}
	return place
}

// rowsMember returns the member that holds the rows of a text that is a single JSON object: the
// features of GeoJSON, or the only array of several objects. It returns "" if there is none.
// others are the names of the remaining members.
func rowsMember(text io.Reader) (found string, others []string) {
	decoder := json.NewDecoder(text)
	decoder.UseNumber()
	if token, err := decoder.Token(); err != nil || token != json.Delim('{') {
		return "", nil
	}
	candidates := 0
	for decoder.More() {
		token, _ := decoder.Token() // countObjects repeats the error
		name, _ := token.(string)
		n, err := countObjects(decoder)
		if err != nil {
			return "", nil
		}
		if n > 1 || n == 1 && name == "features" {
			found = name
			candidates++
		} else {
			others = append(others, name)
		}
	}
	_, _ = decoder.Token()
	if _, err := decoder.Token(); !errors.Is(err, io.EOF) || candidates != 1 {
		return "", nil
	}
	return found, others
}

// countObjects skips a value, and returns the number of objects in it if it is an array.
func countObjects(decoder *json.Decoder) (n int, err error) {
	opening, err := decoder.Token()
	if _, nested := opening.(json.Delim); err != nil || !nested {
		return 0, err
	}
	var element json.RawMessage
	for decoder.More() {
		if opening == json.Delim('{') {
			_, _ = decoder.Token() // Decode repeats the error
		}
		if err := decoder.Decode(&element); err != nil {
			return 0, err
		}
		if opening == json.Delim('[') && element[0] == '{' {
			n++
		}
	}
	_, err = decoder.Token()
	return n, err
}
