// Package jsonscan validates and traverses the text of JSON values without decoding it.
package jsonscan

import (
	"encoding/binary"
	"math/bits"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"kalamlog.dev/kalam/internal/format/ascii"
)

// MaxNesting bounds the nesting of JSON values.
const MaxNesting = 512

// Scanner moves through JSON text (RFC 8259) without building a tree.
type Scanner struct {
	Text string
	Pos  int
}

// Valid reports whether s is one JSON value in valid UTF-8. There may be white space around it.
func Valid(s string) bool {
	sc := Scanner{Text: s}
	if !sc.Value(0) {
		return false
	}
	sc.Space()
	return sc.Pos == len(s) && utf8.ValidString(s)
}

// UnpairedSurrogate returns the escape sequence at which s stops being valid JSON, if that is half
// of a UTF-16 surrogate pair, and "" otherwise.
func UnpairedSurrogate(s string) string {
	sc := Scanner{Text: s}
	const length = len(`\ud800`)
	if sc.Value(0) || sc.Pos < length-1 || sc.Pos >= len(s) {
		return ""
	}
	start := sc.Pos + 1 - length
	if r, ok := sc.hex4(start + 2); !ok || s[start:start+2] != `\u` || !utf16.IsSurrogate(r) {
		return ""
	}
	return s[start : start+length]
}

// Space skips white space.
func (sc *Scanner) Space() {
	for sc.Pos < len(sc.Text) {
		switch sc.Text[sc.Pos] {
		case ' ', '\t', '\n', '\r':
			sc.Pos++
		default:
			return
		}
	}
}

// Peek skips white space and returns the next character without taking it, or 0 at the end.
func (sc *Scanner) Peek() byte {
	sc.Space()
	if sc.Pos == len(sc.Text) {
		return 0
	}
	return sc.Text[sc.Pos]
}

// Value moves past one value and reports whether it is valid.
func (sc *Scanner) Value(depth int) bool {
	if depth > MaxNesting {
		return false
	}
	switch c := sc.Peek(); {
	case c == '{':
		return sc.Object(depth, nil)
	case c == '[':
		return sc.Array(depth, nil)
	case c == '"':
		return sc.StringLit()
	case c == 't':
		return sc.word("true")
	case c == 'f':
		return sc.word("false")
	case c == 'n':
		return sc.word("null")
	case c == '-' || ascii.IsDigit(c):
		return sc.Number()
	}
	return false
}

func (sc *Scanner) word(w string) bool {
	if len(sc.Text)-sc.Pos < len(w) || sc.Text[sc.Pos:sc.Pos+len(w)] != w {
		return false
	}
	sc.Pos += len(w)
	return true
}

func (sc *Scanner) digits() bool {
	start := sc.Pos
	for sc.Pos < len(sc.Text) && ascii.IsDigit(sc.Text[sc.Pos]) {
		sc.Pos++
	}
	return sc.Pos > start
}

// Accept skips the next byte if it is c, and reports whether it was.
func (sc *Scanner) Accept(c byte) bool {
	if sc.Pos < len(sc.Text) && sc.Text[sc.Pos] == c {
		sc.Pos++
		return true
	}
	return false
}

// Number skips a number, and reports whether it is valid.
func (sc *Scanner) Number() bool {
	sc.Accept('-')
	if sc.Accept('0') {
		if sc.Pos < len(sc.Text) && ascii.IsDigit(sc.Text[sc.Pos]) {
			return false
		}
	} else if !sc.digits() {
		return false
	}
	if sc.Accept('.') && !sc.digits() {
		return false
	}
	if sc.Accept('e') || sc.Accept('E') {
		if !sc.Accept('+') {
			sc.Accept('-')
		}
		return sc.digits()
	}
	return true
}

// StringLit skips a string, and reports whether it is valid.
func (sc *Scanner) StringLit() bool {
	for sc.Pos++; sc.Pos < len(sc.Text); sc.Pos++ {
		switch c := sc.Text[sc.Pos]; {
		case c == '"':
			sc.Pos++
			return true
		case c < 0x20:
			return false
		case c == '\\':
			if !sc.escape() {
				return false
			}
		}
	}
	return false
}

// escape checks the escape sequence at pos and moves to its last character.
func (sc *Scanner) escape() bool {
	sc.Pos++
	if sc.Pos == len(sc.Text) {
		return false
	}
	switch sc.Text[sc.Pos] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		return true
	case 'u':
		r, ok := sc.hex4(sc.Pos + 1)
		if !ok {
			return false
		}
		sc.Pos += 4
		if !utf16.IsSurrogate(r) {
			return true
		}
		return sc.lowSurrogate(r)
	}
	return false
}

func (sc *Scanner) lowSurrogate(high rune) bool {
	if sc.Pos+2 >= len(sc.Text) || sc.Text[sc.Pos+1] != '\\' || sc.Text[sc.Pos+2] != 'u' {
		return false
	}
	low, ok := sc.hex4(sc.Pos + 3)
	if !ok || utf16.DecodeRune(high, low) == utf8.RuneError {
		return false
	}
	sc.Pos += 6
	return true
}

func (sc *Scanner) hex4(at int) (rune, bool) {
	if at+4 > len(sc.Text) {
		return 0, false
	}
	var r int64
	for i := at; i < at+4; i++ {
		d, ok := ascii.DigitValue(sc.Text[i], 16)
		if !ok {
			return 0, false
		}
		r = r<<4 | d
	}
	return rune(r), true
}

// Array moves past the array at pos. If each is not nil, it is called with the raw text of each
// element until it returns false.
func (sc *Scanner) Array(depth int, each func(i int, raw string) bool) bool {
	sc.Pos++
	if sc.Peek() == ']' {
		sc.Pos++
		return true
	}
	for i := 0; ; i++ {
		sc.Space()
		start := sc.Pos
		if !sc.Value(depth + 1) {
			return false
		}
		if each != nil && !each(i, sc.Text[start:sc.Pos]) {
			return true
		}
		switch sc.Peek() {
		case ',':
			sc.Pos++
		case ']':
			sc.Pos++
			return true
		default:
			return false
		}
	}
}

// Object moves past the object at pos. If each is not nil, it is called with each raw key, in
// quotes, and raw value until it returns false.
func (sc *Scanner) Object(depth int, each func(key, raw string) bool) bool {
	sc.Pos++
	if sc.Peek() == '}' {
		sc.Pos++
		return true
	}
	for {
		if sc.Peek() != '"' {
			return false
		}
		key := sc.Pos
		if !sc.StringLit() {
			return false
		}
		keyEnd := sc.Pos
		if sc.Peek() != ':' {
			return false
		}
		sc.Pos++
		sc.Space()
		start := sc.Pos
		if !sc.Value(depth + 1) {
			return false
		}
		if each != nil && !each(sc.Text[key:keyEnd], sc.Text[start:sc.Pos]) {
			return true
		}
		switch sc.Peek() {
		case ',':
			sc.Pos++
		case '}':
			sc.Pos++
			return true
		default:
			return false
		}
	}
}

// Unquote returns the text of a valid JSON string literal.
func Unquote(raw string) string {
	body := raw[1 : len(raw)-1]
	i := 0
	for i < len(body) && body[i] != '\\' {
		i++
	}
	if i == len(body) {
		return body
	}
	out := append(make([]byte, 0, len(body)), body[:i]...)
	for ; i < len(body); i++ {
		if body[i] != '\\' {
			out = append(out, body[i])
			continue
		}
		i++
		switch body[i] {
		case 'b':
			out = append(out, '\b')
		case 'f':
			out = append(out, '\f')
		case 'n':
			out = append(out, '\n')
		case 'r':
			out = append(out, '\r')
		case 't':
			out = append(out, '\t')
		case 'u':
			var r rune
			r, i = unescapeRune(body, i)
			out = utf8.AppendRune(out, r)
		default:
			out = append(out, body[i])
		}
	}
	return string(out)
}

// unescapeRune reads uXXXX at i, with the low surrogate that may follow, and returns the index of
// its last character.
func unescapeRune(body string, i int) (rune, int) {
	u, _ := strconv.ParseUint(body[i+1:i+5], 16, 32)
	i += 4
	r := rune(u)
	if utf16.IsSurrogate(r) {
		low, _ := strconv.ParseUint(body[i+3:i+7], 16, 32)
		return utf16.DecodeRune(r, rune(low)), i + 6
	}
	return r, i
}

// AppendString appends s as a JSON string literal. Bytes that are not UTF-8 become U+FFFD.
func AppendString(dst []byte, s string) []byte {
	dst = append(dst, '"')
	start := 0
	for i := plainUntil(s, 0); i < len(s); {
		switch c := s[i]; {
		case c >= utf8.RuneSelf:
			r, n := utf8.DecodeRuneInString(s[i:])
			if r == utf8.RuneError && n == 1 {
				dst = append(append(dst, s[start:i]...), "\ufffd"...)
				start = i + 1
			}
			i += n
		case NeedsEscape(c):
			dst = AppendEscape(append(dst, s[start:i]...), c)
			i++
			start = i
		default:
			i = plainUntil(s, i+1)
		}
	}
	return append(append(dst, s[start:]...), '"')
}

// plainUntil returns how far from a place on s is ASCII that needs no escape. It looks at eight bytes at
// a time.
func plainUntil(s string, at int) int {
	for ; at+8 <= len(s); at += 8 {
		if odd := oddBytes(binary.LittleEndian.Uint64([]byte(s[at : at+8]))); odd != 0 {
			return at + bits.TrailingZeros64(odd)/8
		}
	}
	if len(s) >= 8 && oddBytes(binary.LittleEndian.Uint64([]byte(s[len(s)-8:][:8]))) == 0 {
		return len(s)
	}
	for at < len(s) && s[at] < utf8.RuneSelf && !NeedsEscape(s[at]) {
		at++
	}
	return at
}

// NeedsEscape reports whether a JSON string cannot contain c directly.
func NeedsEscape(c byte) bool { return c < ' ' || c == '"' || c == '\\' }

// oddBytes returns the high bit of the lowest byte that is no ASCII or needs an escape, and perhaps
// those of bytes above it.
func oddBytes(word uint64) uint64 {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	// Among bytes below 0x80, a subtraction sets a high bit only if one of them is too small for it.
	return (word | (word - ones*' ') | (word ^ ones*'"' - ones) | (word ^ ones*'\\' - ones)) & highs
}

// AppendEscape appends the escape sequence of a byte for which NeedsEscape is true.
func AppendEscape(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\b':
		return append(dst, '\\', 'b')
	case '\f':
		return append(dst, '\\', 'f')
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', ascii.HexDigits[c>>4], ascii.HexDigits[c&15])
}
