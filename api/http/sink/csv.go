package sink

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
)

// csvSink writes RFC 4180 with a header line. NULL is an empty field and an empty string is "".
// Readers skip empty lines, so NULL in a single-column result is "" in CSV and \N in TSV. The
// format cannot carry an error, so a response that fails midway is aborted and the client sees a
// truncated body.
type csvSink struct {
	singleResult
	separator byte
	oneColumn bool // a reader cannot detect the separator
	formulas  bool // text that looks like a spreadsheet formula is not escaped
}

// tsvNull represents NULL in TSV unless it is quoted.
const tsvNull = `\N`

// Begin implements query.Sink.
func (s *csvSink) Begin(columns []query.Column) error {
	if len(columns) == 0 {
		return nil
	}
	s.oneColumn = len(columns) == 1
	for i, c := range columns {
		s.field(i, s.escapeFormula(datum.Text, c.Name))
	}
	s.out.Buf = append(s.out.Buf, "\r\n"...)
	return s.next()
}

// Row implements query.Sink.
func (s *csvSink) Row(values []datum.Value) error {
	for i, v := range values {
		switch {
		case !v.IsNull():
			s.field(i, s.escapeFormula(v.Kind(), csvText(v)))
		case len(values) == 1 && s.separator == '\t':
			s.out.Buf = append(s.out.Buf, tsvNull...)
		case len(values) == 1:
			s.field(i, "")
		default:
			s.separate(i)
		}
	}
	s.out.Buf = append(s.out.Buf, "\r\n"...)
	return s.out.Spill()
}

// csvText returns the text of v. Blobs, lists and times use their JSON form, so that both formats
// agree.
func csvText(v datum.Value) string {
	switch k := v.Kind(); {
	case k == datum.Text || k.IsJSON():
		return v.Str()
	case k == datum.List:
		return string(datum.AppendJSON(nil, v))
	}
	return strings.Trim(string(datum.AppendJSON(nil, v)), `"`)
}

// escapeFormula prefixes an apostrophe to text that a spreadsheet would evaluate as a formula,
// unless formulas are allowed.
func (s *csvSink) escapeFormula(k datum.Kind, text string) string {
	if s.formulas || k != datum.Text && !k.IsJSON() || text == "" || !strings.ContainsRune("=+-@\t\r", rune(text[0])) {
		return text
	}
	return "'" + text
}

func (s *csvSink) separate(i int) {
	if i > 0 {
		s.out.Buf = append(s.out.Buf, s.separator)
	}
}

func (s *csvSink) field(i int, text string) {
	s.separate(i)
	if !s.needsQuotes(i, text) {
		s.out.Buf = append(s.out.Buf, text...)
		return
	}
	s.out.Buf = append(s.out.Buf, '"')
	s.out.Buf = append(s.out.Buf, strings.ReplaceAll(text, `"`, `""`)...)
	s.out.Buf = append(s.out.Buf, '"')
}

// needsQuotes reports whether a reader would misread the unquoted text of column i as several
// fields, NULL, a blank line or a comment.
func (s *csvSink) needsQuotes(i int, text string) bool {
	return strings.TrimSpace(text) == "" || text == tsvNull || i == 0 && text[0] == '#' ||
		strings.ContainsAny(text, "\"\r\n") || strings.IndexByte(text, s.separator) >= 0 ||
		s.oneColumn && strings.ContainsAny(text, ",;|\t")
}
