package copyformat

import (
	"bufio"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// lineSplitter finds the ends of rows in the text and CSV formats.
type lineSplitter struct {
	*Format
	line     *int64
	special  [256]bool
	ending   string // of the first line; all others must have the same
	scanned  int    // bytes of the current row
	inQuotes bool
	escaped  bool // the next byte follows an escape
}

func newLineSplitter(f *Format, line *int64) *lineSplitter {
	s := &lineSplitter{Format: f, line: line}
	for _, c := range []byte{'\r', '\n', '\\', f.quote, f.escape} {
		s.special[c] = true
	}
	return s
}

// split is a bufio.SplitFunc.
func (s *lineSplitter) split(data []byte, atEOF bool) (int, []byte, error) {
	for i := s.scanned; i < len(data); i++ {
		switch c := data[i]; {
		case s.escaped || !s.special[c]:
			s.escaped = false
		case s.csv && c == s.quote:
			s.inQuotes = !s.inQuotes
		case !s.csv && c == '\\', s.inQuotes && c == s.escape:
			s.escaped = true
		case s.inQuotes && c == '\n':
			*s.line++
		case s.inQuotes:
		case c == '\r' && i+1 == len(data) && !atEOF:
			s.scanned = i
			return 0, nil, nil
		case c == '\r' && i+1 < len(data) && data[i+1] == '\n':
			return s.end(data[:i], "\r\n")
		case c == '\r':
			return s.end(data[:i], "\r")
		case c == '\n':
			return s.end(data[:i], "\n")
		}
	}
	if s.scanned = len(data); !atEOF || len(data) == 0 {
		return 0, nil, nil
	}
	return len(data), data, nil
}

func (s *lineSplitter) end(line []byte, ending string) (int, []byte, error) {
	if s.ending != "" && s.ending != ending {
		return 0, nil, malformed("literal newline or carriage return found in data")
	}
	if s.scanned, s.ending = 0, ending; string(line) == endMarker {
		return 0, nil, bufio.ErrFinalToken
	}
	return len(line) + len(ending), line, nil
}

// splitFields sets the values to the texts of the fields.
func (r *Reader) splitFields(line string) (err error) {
	special, decode := byte('\\'), r.unescape
	if r.csv {
		special, decode = r.quote, r.unquote
	}
	plain, more := strings.IndexByte(line, special) < 0, line != "" || len(r.values) > 0
	for i := range r.values {
		if !more {
			return malformed("missing data for column %q", r.columns[i].Name)
		}
		end := strings.IndexByte(line, r.delimiter)
		if end < 0 {
			end = len(line)
		}
		text := line[:end]
		if !plain && strings.IndexByte(text, special) >= 0 {
			r.buffer = r.buffer[:0]
			if end, err = decode(line); err != nil {
				return err
			}
			text = string(r.buffer)
		}
		r.values[i] = datum.TextOf(text)
		if null := line[:end] == r.null; null && !r.notNull[i] || !null && r.forceNull[i] && text == r.null {
			r.values[i] = datum.Value{}
		}
		if more = end < len(line); more {
			line = line[end+1:]
		}
	}
	if more {
		return malformed("extra data after last expected column")
	}
	return nil
}

// unquote decodes the first CSV field into the buffer, and returns its length in line.
func (r *Reader) unquote(line string) (i int, err error) {
	inQuotes := false
	for ; i < len(line) && (inQuotes || line[i] != r.delimiter); i++ {
		if inQuotes && line[i] == r.escape && i+1 < len(line) && (line[i+1] == r.quote || line[i+1] == r.escape) {
			i++
		} else if line[i] == r.quote {
			inQuotes = !inQuotes
			continue
		}
		r.buffer = append(r.buffer, line[i])
	}
	if inQuotes {
		return 0, malformed("unterminated CSV quoted field")
	}
	return i, nil
}

// unescape is unquote for the text format.
func (r *Reader) unescape(line string) (i int, err error) {
	for ; i < len(line) && line[i] != r.delimiter; i++ {
		switch {
		case line[i] != '\\':
			r.buffer = append(r.buffer, line[i])
		case strings.HasPrefix(line[i:], endMarker):
			return 0, malformed("end-of-copy marker corrupt")
		case i+1 < len(line):
			c, n := escapeSequence(line[i+1 : min(i+4, len(line))])
			r.buffer, i = append(r.buffer, c), i+n
		}
	}
	return i, nil
}

// escapeSequence decodes the up to three bytes after a backslash, and returns how many it has used.
func escapeSequence(s string) (c byte, n int) {
	if i := strings.IndexByte(controlLetters, s[0]); i >= 0 {
		return controls[i], 1
	}
	start, digits, base := 0, "01234567", 8
	if s[0] == 'x' {
		start, digits, base = 1, "0123456789abcdefABCDEF", 16
	}
	if n = len(s) - len(strings.TrimLeft(s[start:], digits)); n == start {
		return s[0], 1
	}
	code, _ := strconv.ParseUint(s[start:n], base, 16) // these are at most three digits
	return byte(code), n
}
