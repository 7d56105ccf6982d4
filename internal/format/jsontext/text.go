package jsontext

import (
	"encoding/binary"
	"math/bits"
)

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
