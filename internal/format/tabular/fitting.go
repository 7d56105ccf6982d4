package tabular

import (
	"bytes"
	"encoding/base64"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Typed reads a format that has a schema: Parquet or Arrow.
type Typed interface {
	Reader
	Columns() []Column
	// Fit prepares the rows for a table, before the first is read. Decimals become JSON numbers, which
	// no Spelling changes. Binary values become the texts that they encode if isText reports that their
	// column goes to one of texts; other binary values stay Base64.
	Fit(isText func(column string) bool)
	// NullDocuments counts the values of JSON columns so far that are the document null. A row in JSON
	// cannot tell them from NULL.
	NullDocuments() int64
}

// Element returns the type of the innermost elements of a list, and any other type as it is.
func Element(t datum.Type) datum.Type {
	for t.Elem != nil {
		t = *t.Elem
	}
	return t
}

// fitting is the part of Typed that its readers share.
type fitting struct {
	converters    []func(dst, value []byte) []byte // by column; nil: the value stays
	value         []byte
	nullDocuments int64
}

func (f *fitting) fit(columns []Column, isText func(string) bool) {
	f.converters = make([]func(dst, value []byte) []byte, len(columns))
	for i, c := range columns {
		if c.Type.Kind == datum.Decimal || c.wide && !isText(c.Name) {
			f.converters[i] = func(dst, value []byte) []byte { return append(dst, bytes.Trim(value, `"`)...) }
		} else if Element(c.Type).Kind == datum.Blob && isText(c.Name) {
			f.converters[i] = appendDecoded
		}
	}
}

// NullDocuments implements Typed.
func (f *fitting) NullDocuments() int64 { return f.nullDocuments }

// finish converts the value of a column, which is row from start on. document says that the file
// has a JSON document there.
func (f *fitting) finish(row []byte, start, column int, document bool) []byte {
	if document && string(bytes.TrimSpace(row[start:])) == "null" {
		f.nullDocuments++
	}
	if f.converters == nil || f.converters[column] == nil {
		return row
	}
	f.value = append(f.value[:0], row[start:]...)
	return f.converters[column](row[:start], f.value)
}

// appendDecoded appends a JSON value with its strings decoded from Base64.
func appendDecoded(dst, value []byte) []byte {
	for i, part := range bytes.Split(value, []byte(`"`)) {
		if i%2 == 0 {
			dst = append(dst, part...)
			continue
		}
		text, err := base64.StdEncoding.AppendDecode(nil, part)
		if err != nil || !utf8.Valid(text) {
			panic(badValue("a binary value is not UTF-8, so its column needs the type BLOB"))
		}
		dst = jsontext.AppendString(dst, text)
	}
	return dst
}
