package tabular

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// Nested finds rows within larger JSON documents, such as the features of GeoJSON, with memory for
// one row. Arrays on the way to them are gone through.
type Nested struct {
	source
	path   []string // names of the members that lead to the rows
	maxRow int
	rows   int64
	open   []place // what has begun around pos, outermost first
	frame  jsontext.Framer
	text   []byte // the row, while the source goes on
}

// place is an object or array that is open.
type place struct {
	closing byte
	depth   int // members of the path that led here
}

// NewNested reads the rows of at most maxRow bytes that path leads to: names with a point between
// them, such as resourceLogs.scopeLogs.logRecords. An array may be marked by [] behind its name.
func NewNested(r io.Reader, buf []byte, maxRow int, path string) *Nested {
	return &Nested{source: source{r: r, buf: buf[:0]}, path: strings.Split(strings.ReplaceAll(path, "[]", ""), "."), maxRow: maxRow}
}

// Rows implements Reader.
func (n *Nested) Rows() int64 { return n.rows }

// Rejected implements Reader. Nobody can tell what is around the rows once one is broken.
func (n *Nested) Rejected() (text []byte, ok bool) { return nil, false }

// Next implements Reader.
func (n *Nested) Next() ([]byte, error) {
	for {
		c, err := n.peek()
		if err != nil {
			return nil, err
		}
		depth := 0
		if len(n.open) > 0 {
			inner := n.open[len(n.open)-1]
			if c == inner.closing {
				n.open = n.open[:len(n.open)-1]
				n.pos++
				continue
			}
			if c == ',' {
				n.pos++
				continue
			}
			if depth = inner.depth; inner.closing == '}' {
				leads, err := n.member(depth)
				if err != nil {
					return nil, err
				}
				if !leads {
					continue
				}
				depth++
			}
		}
		if row, err := n.value(depth); row != nil || err != nil {
			return row, err
		}
	}
}

// member reads a name, and what is behind it unless that leads to rows.
func (n *Nested) member(depth int) (leads bool, err error) {
	name, err := n.take()
	if err != nil {
		return false, err
	}
	if name[0] != '"' {
		return false, n.broken("the name of a member is due, not %s", jsontext.Shortened(name))
	}
	leads = jsontext.Unquote(name) == n.path[depth]
	c, err := n.peek()
	if err != nil {
		return false, err
	}
	if c != ':' {
		return false, n.broken("%q where a colon is due", c)
	}
	n.pos++
	if leads {
		return true, nil
	}
	return false, n.skip()
}

// value goes into the value at pos, or returns it if it is a row.
func (n *Nested) value(depth int) ([]byte, error) {
	c, err := n.peek()
	if err != nil {
		return nil, err
	}
	switch {
	case c == '[':
		n.open = append(n.open, place{closing: ']', depth: depth})
	case c == '{' && depth < len(n.path):
		n.open = append(n.open, place{closing: '}', depth: depth})
	case c == '{':
		n.rows++
		return n.take()
	case depth == len(n.path):
		text, err := n.take()
		if err != nil || string(text) == "null" {
			return nil, err
		}
		n.rows++
		return nil, n.broken("a row is a JSON object, this is %s", jsontext.Shortened(text))
	default:
		return nil, n.skip()
	}
	n.pos++
	return nil, nil
}

// peek returns the next byte without consuming it. Unlike jsontext.SkipSpace, it skips control
// characters as well as white space.
func (n *Nested) peek() (byte, error) {
	for {
		for ; n.pos < len(n.buf); n.pos++ {
			if c := n.buf[n.pos]; c > ' ' {
				return c, nil
			}
		}
		if err := n.fill(); err != nil {
			if errors.Is(err, io.EOF) && len(n.open) > 0 {
				return 0, n.broken("the text ends within a JSON value")
			}
			return 0, err
		}
	}
}

// take returns the value at pos, valid until the next call, and moves behind it.
func (n *Nested) take() ([]byte, error) {
	n.text = n.text[:0]
	err := n.pass(func(part []byte) error {
		if len(n.text)+len(part) > n.maxRow {
			return problem.New(problem.BodyTooLarge, "it is larger than %d bytes", n.maxRow).WithPrefix(RowPrefix(n.rows))
		}
		n.text = append(n.text, part...)
		return nil
	})
	return n.text, err
}

func (n *Nested) skip() error { return n.pass(func([]byte) error { return nil }) }

// pass moves behind the value at pos and gives its text to f, part by part.
func (n *Nested) pass(f func(part []byte) error) error {
	c, err := n.peek()
	if err != nil {
		return err
	}
	var end func(text []byte) (size int, ended bool, err error) // of the value, if it does not go on after text
	switch c {
	case '{', '[':
		n.frame.Reset()
		end = func(text []byte) (int, bool, error) {
			n.frame.At = 0
			size, err := n.frame.Scan(text)
			return size, size > 0, err
		}
	case '"':
		var str jsontext.StringFramer
		end = func(text []byte) (int, bool, error) {
			size, ended := str.Scan(text)
			return size, ended, nil
		}
	case ',', ':', '}', ']':
		return n.broken("a value is due, not %q", c)
	default:
		end = func(text []byte) (int, bool, error) {
			size, ended := jsontext.ScalarEnd(text)
			return size, ended, nil
		}
	}
	for {
		text := n.buf[n.pos:]
		size, ended, err := end(text)
		if err != nil {
			return n.broken("%s", problem.As(err).Message)
		}
		if ended {
			n.pos += size
			return f(text[:size])
		}
		if err := f(text); err != nil {
			return err
		}
		n.pos = len(n.buf)
		if err := n.fill(); errors.Is(err, io.EOF) {
			return n.broken("the text ends within a JSON value")
		} else if err != nil {
			return err
		}
	}
}

func (n *Nested) broken(format string, args ...any) *problem.Error {
	at := n.base + int64(n.pos) + 1
	return problem.New(problem.BadJSON, "%s", fmt.Sprintf(format, args...)).WithHint("near byte %d, behind row %d", at, n.rows)
}
