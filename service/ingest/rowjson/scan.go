package rowjson

import (
	"bytes"
	"unicode/utf8"
	"unsafe"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Kinds of members other than columns, which are identified by their non-negative index.
const (
	noMember = -1 - iota // the name is unreadable or invalid
	versionMember
	unknownMember // ignored in lenient mode
)

// scan decodes the object at the start of text in a single pass and returns its length. It returns
// 0 if the object does not end in text, is invalid or needs the slow path. decode then examines it.
func (d *decoder) scan(text []byte) int {
	d.begin()
	at := jsontext.SkipSpace(text, 1)
	for member := 0; at < len(text) && text[at] == '"'; {
		column, end := d.member(text, at+1, member)
		if column == noMember {
			return 0
		}
		if end = jsontext.SkipSpace(text, end); end == len(text) || text[end] != ':' {
			return 0
		}
		if at = d.value(text, jsontext.SkipSpace(text, end+1), column); at == 0 {
			return 0
		}
		if column >= 0 {
			member++
		}
		if at = jsontext.SkipSpace(text, at); at == len(text) {
			return 0
		}
		switch text[at] {
		case ',':
			at = jsontext.SkipSpace(text, at+1)
		case '}':
			return at + 1
		default:
			return 0
		}
	}
	return 0
}

// hasRead reports whether raw is the row that scan decoded last.
func (d *decoder) hasRead(raw []byte) bool {
	return len(raw) > 0 && len(raw) == len(d.read) && &raw[0] == &d.read[0]
}

// member returns the column for the name at text[at], and the index after its closing quote.
func (d *decoder) member(text []byte, at, member int) (column, end int) {
	if member < len(d.guess) {
		column = d.guess[member]
		name := d.columns[column].Name
		if end = at + len(name); end < len(text) && text[end] == '"' && string(text[at:end]) == name {
			if d.set[column] {
				return noMember, 0
			}
			return column, end + 1
		}
	}
	end, _ = jsontext.TextEnd(text, at)
	if end == len(text) || text[end] != '"' {
		return noMember, 0
	}
	name := text[at:end]
	if string(name) == VersionMember {
		return versionMember, end + 1
	}
	column, err := d.place(member, name)
	if d.lenient && problem.Is(err, problem.UnknownColumn) {
		return unknownMember, end + 1
	}
	if err != nil {
		return noMember, 0
	}
	return column, end + 1
}

// value decodes the value at text[at] and returns the index after it, or 0 on failure.
func (d *decoder) value(text []byte, at, column int) int {
	if column >= 0 && at < len(text) {
		if end := d.plainValue(text, at, column); end > 0 {
			return end
		}
	}
	end, err := jsontext.ValueEnd(text, at)
	if err != nil || end == len(text) {
		return 0
	}
	switch column {
	case versionMember:
		err = d.expect(text[at:end])
	case unknownMember:
	default:
		err = d.enter(column, text[at:end])
	}
	if err != nil {
		return 0
	}
	return end
}

// plainValue is the fast path of value for common forms. It has the same result as enter but does
// not copy. It returns 0 for other forms.
func (d *decoder) plainValue(text []byte, at, column int) (end int) {
	v, t := &d.values[column], &d.columns[column].Type
	switch text[at] {
	case '"':
		if end = d.plainText(v, text, at+1, t); end > 0 && d.mayAlter(column) {
			d.watch(column, text[at+1:end-1])
		}
	case 't', 'f', 'n':
		end = word(v, text, at, t.Kind)
	default:
		end = number(v, text, at, t.Kind)
		if !jsontext.EndsMember(text, end) {
			return 0
		}
	}
	if end > 0 {
		d.set[column] = true
	}
	return end
}

// plainText decodes a string without escapes whose first character is text[at].
func (d *decoder) plainText(v *datum.Value, text []byte, at int, t *datum.Type) (next int) {
	if t.Kind != datum.Text {
		return d.typedText(v, text, at, t)
	}
	end, ascii := jsontext.TextEnd(text, at)
	if end == len(text) || text[end] != '"' || !ascii && !utf8.Valid(text[at:end]) {
		return 0
	}
	*v = datum.TextOf(unsafe.String(unsafe.SliceData(text[at:]), end-at))
	return end + 1
}

// typedText is plainText for types other than TEXT. In untyped files, all values are strings.
func (d *decoder) typedText(v *datum.Value, text []byte, at int, t *datum.Type) (next int) {
	if t.Kind.IsJSON() || t.Kind == datum.List || d.foreign {
		return 0
	}
	if end := number(v, text, at, t.Kind); end > 0 && end < len(text) && text[end] == '"' {
		return end + 1
	}
	end, ascii := jsontext.TextEnd(text, at)
	if end == len(text) || text[end] != '"' || !ascii {
		return 0
	}
	if d.cells && (end == at || !trimmed(text[at:end])) {
		return 0 // NULL, or a value with surrounding white space
	}
	var err error
	if *v, err = datum.FromJSONText(unsafe.String(unsafe.SliceData(text[at:]), end-at), *t); err != nil || d.cells && infinite(v) {
		return 0
	}
	return end + 1
}

// word reads true, false and null.
func word(v *datum.Value, text []byte, at int, kind datum.Kind) (end int) {
	*v = datum.Value{}
	switch {
	case kind == datum.Bool && bytes.HasPrefix(text[at:], []byte("true")):
		*v, end = datum.BoolOf(true), at+len("true")
	case kind == datum.Bool && bytes.HasPrefix(text[at:], []byte("false")):
		*v, end = datum.BoolOf(false), at+len("false")
	case bytes.HasPrefix(text[at:], []byte("null")):
		end = at + len("null")
	}
	if !jsontext.EndsMember(text, end) {
		return 0
	}
	return end
}
