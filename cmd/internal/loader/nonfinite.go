package loader

import (
	"bytes"

	"golang.org/x/text/transform"
)

// nonFiniteWords are the numbers that Python writes into JSON, although JSON does not have them.
var nonFiniteWords = [][]byte{[]byte("NaN"), []byte("Infinity"), []byte("-Infinity")}

// nonFiniteQuoter is a transform.Transformer that puts nonFiniteWords in quotes, as the server
// expects them. A string ends with its line, so that a broken row does not affect the next one.
type nonFiniteQuoter struct{ inString, escaped bool }

func (q *nonFiniteQuoter) Reset() { *q = nonFiniteQuoter{} }

func (q *nonFiniteQuoter) Transform(dst, src []byte, atEOF bool) (written, read int, _ error) {
	for read < len(src) {
		var word []byte
		if c := src[read]; !q.inString && (c == 'N' || c == 'I' || c == '-') {
			var partial bool
			word, partial = nonFiniteAt(src[read:])
			if partial && !atEOF {
				return written, read, transform.ErrShortSrc
			}
		}
		switch {
		case word == nil && written < len(dst):
			dst[written] = src[read]
			q.pass(src[read])
			written, read = written+1, read+1
		case word != nil && written+len(word)+2 <= len(dst):
			written = len(append(append(append(dst[:written], '"'), word...), '"'))
			read += len(word)
		default:
			return written, read, transform.ErrShortDst
		}
	}
	return written, read, nil
}

// pass tracks the strings of the text.
func (q *nonFiniteQuoter) pass(c byte) {
	switch {
	case c == '\n':
		q.Reset()
	case q.escaped:
		q.escaped = false
	case c == '"':
		q.inString = !q.inString
	case c == '\\':
		q.escaped = q.inString
	}
}

// nonFiniteAt returns the word with which text begins, or else whether text ends within one.
func nonFiniteAt(text []byte) (word []byte, partial bool) {
	for _, w := range nonFiniteWords {
		if bytes.HasPrefix(text, w) {
			return w, false
		}
		partial = partial || bytes.HasPrefix(w, text)
	}
	return nil, partial
}
