package jsontext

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
