package jsontext

import (
	"bytes"
	"math/rand/v2"
	"testing"
)

// TestTextEnd compares with a search byte by byte, with each byte at each place of a word.
func TestTextEnd(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for c := range 256 {
		for place := range 20 {
			text := bytes.Repeat([]byte("a"), 20)
			text[place] = byte(c)
			text[random.IntN(20)] = byte(random.Uint32())
			for from := range len(text) + 1 {
				want := from
				for want < len(text) && text[want] >= ' ' && text[want] != '"' && text[want] != '\\' {
					want++
				}
				ascii := !bytes.ContainsFunc(text[from:want], func(r rune) bool { return r > 0x7f })
				if have, plain := TextEnd(text, from); have != want || plain != ascii {
					t.Fatalf("%q from %d: %d, %v, want %d, %v", text, from, have, plain, want, ascii)
				}
			}
		}
	}
}
