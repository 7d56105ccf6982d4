package jsontext

import "bytes"

// CommaTooMany is the most frequent habit.
const CommaTooMany = "JSON has no comma behind the last element"

// Habit names what other notations have and JSON has not, if that is what breaks raw at a byte;
// else it is empty.
func Habit(raw []byte, at int) string {
	if at < 0 || at >= len(raw) {
		return ""
	}
	before := bytes.TrimRight(raw[:at], " \t\r\n")
	switch c := raw[at]; {
	case c == '/' || c == '#':
		return "JSON has no comments"
	case (c == '}' || c == ']') && bytes.HasSuffix(before, []byte(",")):
		return CommaTooMany
	case c == '\'':
		return "JSON has double quotes, not single ones"
	}
	for _, quote := range []string{"\u201c", "\u201d", "\u201e"} {
		if bytes.HasPrefix(raw[at:], []byte(quote)) {
			return "JSON has straight double quotes, not typographic ones"
		}
	}
	for _, word := range []string{"None", "True", "False", "NaN", "Infinity", "undefined"} {
		if bytes.HasPrefix(raw[at:], []byte(word)) {
			return "JSON has null, true and false, and no " + word
		}
	}
	return ""
}

// Shortened returns raw for a message.
func Shortened(raw []byte) string {
	if len(raw) > 64 {
		return string(raw[:61]) + "..."
	}
	return string(raw)
}
