package jsontext

import (
	"encoding/binary"
	"math/bits"

	"kalamlog.dev/kalam/internal/problem"
)

// maxDepth bounds how deep arrays and objects nest in a row.
const maxDepth = 512

// Framer finds the end of one JSON object in a text that comes in pieces. It checks what it needs
// to: that brackets match and that strings hold no raw control characters, so that a broken row is
// not searched for its end in all the rows after it. The values themselves are checked when they
// are decoded.
type Framer struct {
	At       int // next byte to look at
	inString bool
	escaped  bool
	open     []byte // the closing brackets that are due, innermost last
}

// Reset begins a new object.
func (f *Framer) Reset() { *f = Framer{open: f.open[:0]} }

// Scan looks at text from where it stopped and returns the length of the object, or 0 if its end is
// not in text yet. text begins with '{'. The error says what is wrong at byte f.At.
func (f *Framer) Scan(text []byte) (int, error) {
	for ; f.At < len(text); f.At++ {
		if f.inString {
			if !f.escaped {
				f.At, _ = TextEnd(text, f.At)
			}
			if f.At == len(text) {
				return 0, nil
			}
			if err := f.stringByte(text[f.At]); err != nil {
				return 0, err
			}
			continue
		}
		switch c := text[f.At]; c {
		case '"':
			f.inString = true
		case '{', '[':
			if len(f.open) == maxDepth {
				return 0, problem.New(problem.BadJSON, "arrays and objects nest deeper than %d", maxDepth)
			}
			f.open = append(f.open, c+2) // '}' and ']' follow their opening brackets by 2 in ASCII
		case '}', ']':
			if f.open[len(f.open)-1] != c {
				return 0, problem.New(problem.BadJSON, "%q where %q is due", c, f.open[len(f.open)-1])
			}
			if f.open = f.open[:len(f.open)-1]; len(f.open) == 0 {
				return f.At + 1, nil
			}
		}
	}
	return 0, nil
}

func (f *Framer) stringByte(c byte) error {
	switch {
	case f.escaped:
		f.escaped = false
	case c == '\\':
		f.escaped = true
	case c == '"':
		f.inString = false
	case c < ' ':
		return problem.New(problem.BadJSON, "a string is not closed before its line ends, or holds a raw control character")
	}
	return nil
}

// isSpace reports whether c is white space in JSON.
func isSpace(c byte) bool { return c == ' ' || c == '\n' || c == '\t' || c == '\r' }

// SkipSpace returns the index of the first byte at or after at that is not white space.
func SkipSpace(raw []byte, at int) int {
	for at < len(raw) && isSpace(raw[at]) {
		at++
	}
	return at
}

// EndsMember reports whether raw[at] may follow the value of an object's member. It returns false
// at the end of raw, where the value may be incomplete.
func EndsMember(raw []byte, at int) bool {
	return at < len(raw) && (raw[at] == ',' || raw[at] == '}' || isSpace(raw[at]))
}

// isDelimiter reports whether c ends a number, true, false or null.
func isDelimiter(c byte) bool {
	switch c {
	case ',', '}', ']', '"', '{', '[', ':':
		return true
	}
	return isSpace(c)
}

// ScalarEnd returns the length of the number, true, false or null, or of the rest of one, at the
// start of text. ended is false if the value may continue after text. Unlike ValueEnd, it also
// stops at control characters. It does not validate the value.
func ScalarEnd(text []byte) (n int, ended bool) {
	for i, c := range text {
		if c < ' ' || isDelimiter(c) {
			return i, true
		}
	}
	return 0, false
}

// StringFramer finds the end of one JSON string that arrives in pieces. Unlike Framer, it accepts
// raw control characters. The zero value is ready for use.
type StringFramer struct {
	started bool
	escaped bool
}

// Scan examines the next piece. The first piece begins with the opening quote. If the string ends
// in this piece, Scan returns the index after the closing quote and true.
func (f *StringFramer) Scan(piece []byte) (n int, ended bool) {
	for i, c := range piece {
		switch {
		case f.escaped:
			f.escaped = false
		case c == '\\':
			f.escaped = true
		case c == '"' && f.started:
			return i + 1, true
		}
		f.started = true
	}
	return 0, false
}

// A word of eight bytes with the same value in each is that value times ones.
const (
	ones  = 0x0101010101010101
	highs = 0x80 * ones // the highest bit of each byte
)

// TextEnd returns the place of the first byte from at on that does not stand for itself in a JSON
// string, which is a quote, a backslash or a control character, or len(raw). ascii is false if
// there are other bytes than ASCII before that. It looks at eight bytes at a time.
func TextEnd(raw []byte, at int) (end int, ascii bool) {
	var seen uint64
	for ; at+8 <= len(raw); at += 8 {
		word := binary.LittleEndian.Uint64(raw[at:])
		// Where one of these is zero, subtracting 1 borrows, which sets the highest bit.
		quote, escape := word^'"'*ones, word^'\\'*ones
		stop := ((quote-ones)&^quote | (escape-ones)&^escape | (word-' '*ones)&^word) & highs
		if stop != 0 {
			n := bits.TrailingZeros64(stop) / 8
			seen |= word & (1<<(8*n) - 1)
			return at + n, seen&highs == 0
		}
		seen |= word
	}
	for ; at < len(raw); at++ {
		c := raw[at]
		if c == '"' || c == '\\' || c < ' ' {
			break
		}
		seen |= uint64(c)
	}
	return at, seen&highs == 0
}
