// Package terminal sanitizes untrusted text, so that a terminal displays it instead of interpreting
// its control sequences. It also decides how tables align their columns.
package terminal

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// unsafe reports whether a terminal may obey a character instead of showing it: control characters,
// and marks that end a line or turn the direction of the text around them. LF is no danger.
func unsafe(r rune) bool {
	return r != '\n' && (unicode.IsControl(r) || r >= '\u2028' && r <= '\u202e' || r >= '\u2066' && r <= '\u2069')
}

// Clean returns a text in which the characters that a terminal may obey are written as Go and JSON
// write them. LF stays.
func Clean(s string) string {
	if strings.IndexFunc(s, unsafe) < 0 && utf8.ValidString(s) {
		return s
	}
	var b strings.Builder
	for i, r := range s {
		switch {
		case r == utf8.RuneError && !strings.HasPrefix(s[i:], "\ufffd"):
			fmt.Fprintf(&b, `\x%02x`, s[i])
		case r == '\t':
			b.WriteString(`\t`)
		case r == '\r':
			b.WriteString(`\r`)
		case unsafe(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Writer cleans what passes through to Out; tabs stay.
type Writer struct {
	Out  io.Writer
	rest []byte // of a character that the next call completes
}

// Write implements io.Writer.
func (c *Writer) Write(p []byte) (int, error) {
	all := append(c.rest, p...)
	end := len(all)
	for back := 1; back < utf8.UTFMax && back <= len(all); back++ {
		if b := all[len(all)-back]; utf8.RuneStart(b) {
			if !utf8.FullRune(all[len(all)-back:]) {
				end -= back
			}
			break
		}
	}
	parts := strings.Split(string(all[:end]), "\t")
	for i := range parts {
		parts[i] = Clean(parts[i])
	}
	c.rest = append([]byte(nil), all[end:]...)
	if _, err := io.WriteString(c.Out, strings.Join(parts, "\t")); err != nil {
		return 0, err
	}
	return len(p), nil
}

// RightAligned reports whether a table aligns values of the SQL type to the right, as it does numbers.
func RightAligned(columnType string) bool {
	switch base, _, _ := strings.Cut(columnType, "("); base {
	case "SMALLINT", "INTEGER", "BIGINT", "REAL", "DOUBLE", "DECIMAL", "HUGEINT":
		return !strings.HasSuffix(columnType, "[]")
	}
	return false
}
