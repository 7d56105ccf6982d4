package tabular

import (
	"bytes"
	"errors"
	"io"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// JSON splits a text into those of its rows, with memory for one row. The text is a JSON array of
// objects, or objects one after the other with white space between them: NDJSON, a single object.
type JSON struct {
	// End returns the length of the object that a text begins with, or 0 if it cannot tell: JSON then
	// looks for the end itself. Whoever reads the rows anyway can save it from that. May be nil.
	End func(text []byte) int

	source
	maxRow  int
	inArray bool
	rows    int64 // begun so far
	frame   jsontext.Framer
}

// NewJSON reads rows of at most maxRow bytes from r, using buf's memory first.
func NewJSON(r io.Reader, buf []byte, maxRow int) *JSON {
	return &JSON{source: source{r: r, buf: buf[:0]}, maxRow: maxRow}
}

// Next returns the text of the next row, valid until the call after it, and io.EOF after the last.
// Other errors are problems that name the row, or those of the reader.
func (s *JSON) Next() ([]byte, error) {
	c, err := s.between()
	if err != nil {
		return nil, err
	}
	s.rows++
	if c != '{' {
		return nil, s.noObject(c)
	}
	return s.object()
}

// Rows implements Reader.
func (s *JSON) Rows() int64 { return s.rows }

// Rejected implements Reader. Rows of an array cannot be told apart once one is broken, lines can.
func (s *JSON) Rejected() (text []byte, ok bool) {
	if s.inArray || s.brokenOff() {
		return nil, false
	}
	return s.line(s.maxRow), true
}

// between moves to the first byte of the next row and returns it.
func (s *JSON) between() (byte, error) {
	first := s.base == 0 && s.pos == 0 && s.rows == 0
	c, err := s.peek()
	if first && err == nil && c == '[' {
		s.inArray = true
		s.pos++
		if c, err = s.peek(); err == nil && c == ']' {
			return 0, s.endArray()
		}
		return c, s.within(err)
	}
	if !s.inArray {
		return c, err
	}
	switch {
	case err != nil:
		return 0, s.within(err)
	case c == ']':
		return 0, s.endArray()
	case c != ',':
		return 0, s.broken(s.pos, "%q after row %d, where a comma or ] is due", c, s.rows)
	}
	s.pos++
	c, err = s.peek()
	return c, s.within(err)
}

// within says that the body must not end here.
func (s *JSON) within(err error) error {
	if errors.Is(err, io.EOF) {
		return s.broken(s.pos, "the body ends within the array")
	}
	return err
}

func (s *JSON) endArray() error {
	s.pos++
	s.inArray = false
	c, err := s.peek()
	if err == nil {
		return s.broken(s.pos, "%q after the end of the array", c)
	}
	return err
}

// noObject says what is at the place of a row, which begins with c.
func (s *JSON) noObject(c byte) error {
	line, _, _ := bytes.Cut(s.buf[s.pos:], []byte("\n"))
	if s.inArray && c == ']' {
		return s.broken(s.pos, "%s", jsontext.CommaTooMany)
	}
	if habit := jsontext.Habit(s.buf, s.pos); habit != "" {
		return s.broken(s.pos, "%s", habit)
	}
	if s.rows == 1 && !s.inArray && bytes.ContainsAny(line, ",;\t") {
		return s.broken(s.pos, "a row is a JSON object, but the body begins with %q, as CSV does", jsontext.Shortened(bytes.TrimSpace(line))).
			WithHint("CSV has the header Content-Type: text/csv")
	}
	return s.broken(s.pos, "a row is a JSON object, this begins with %q", c)
}

// peek skips white space and returns the next byte without taking it.
func (s *JSON) peek() (byte, error) {
	for {
		if s.pos = jsontext.SkipSpace(s.buf, s.pos); s.pos < len(s.buf) {
			return s.buf[s.pos], nil
		}
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
}

// object takes the object that begins at pos.
func (s *JSON) object() ([]byte, error) {
	if s.End != nil {
		if n := s.End(s.buf[s.pos:]); n > 0 && n <= s.maxRow {
			return s.take(n), nil
		}
	}
	s.frame.Reset()
	for {
		n, err := s.frame.Scan(s.buf[s.pos:])
		if err != nil {
			broken := s.broken(s.pos+s.frame.At, "%s", problem.As(err).Message)
			if at, fault := jsontext.Members(s.buf[s.pos:s.pos+s.frame.At], nil); fault != nil && at < s.frame.At {
				return nil, s.broken(s.pos+at, "%s", problem.As(fault).Message)
			}
			return nil, broken
		}
		if n > 0 && n <= s.maxRow {
			return s.take(n), nil
		}
		if n > 0 {
			return nil, s.tooLarge()
		}
		if len(s.buf)-s.pos > s.maxRow {
			return nil, s.endless(s.tooLarge())
		}
		if err := s.fill(); errors.Is(err, io.EOF) {
			return nil, s.endless(s.broken(len(s.buf), "the body ends within it"))
		} else if err != nil {
			return nil, err
		}
	}
}

// take returns the next n bytes and moves behind them.
func (s *JSON) take(n int) []byte {
	row := s.buf[s.pos : s.pos+n : s.pos+n]
	s.pos += n
	return row
}

func (s *JSON) tooLarge() *problem.Error {
	return problem.New(problem.BodyTooLarge, "it is larger than %d bytes", s.maxRow).WithPrefix(RowPrefix(s.rows)).
		WithHint("limits.row is the most that a row may take")
}

// endless returns err, which says that a row has no end, or what breaks the row before.
func (s *JSON) endless(err error) error {
	text := s.buf[s.pos:]
	if at, fault := jsontext.Members(text, nil); fault != nil && at < len(text) {
		return s.broken(s.pos+at, "%s", problem.As(fault).Message)
	}
	return err
}

// broken reports bad JSON at buf[at].
func (s *JSON) broken(at int, format string, args ...any) *problem.Error {
	p := problem.New(problem.BadJSON, format, args...).WithPrefix(RowPrefix(s.rows))
	return p.WithHint("byte %d of the body", s.base+int64(at)+1)
}
