package pgeval

import (
	"encoding/binary"
	"math/bits"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// hashText is hashtext, with which applications derive the keys of advisory locks. It is Bob Jenkins's
// lookup3 with PostgreSQL's seed, as on a little-endian machine.
func hashText(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	const blockSize = 12
	text := []byte(v[0].Str())
	seed := 0x9e3779b9 + 3923095 + uint32(len(text))
	h := [3]uint32{seed, seed, seed}
	add := func(block []byte) {
		for i := range h {
			h[i] += binary.LittleEndian.Uint32(block[4*i:])
		}
	}
	for ; len(text) >= blockSize; text = text[blockSize:] {
		add(text)
		for i, by := range []int{4, 6, 8, 16, 19, 4} {
			x, y, z := i%3, (i+1)%3, (i+2)%3
			h[x] = (h[x] - h[z]) ^ bits.RotateLeft32(h[z], by)
			h[z] += h[y]
		}
	}
	var last [blockSize]byte
	copy(last[9:], text[copy(last[:8], text):]) // the ninth byte stays zero
	add(last[:])
	for i, by := range []int{14, 11, 25, 16, 4, 14, 24} {
		x, y := (i+2)%3, (i+1)%3
		h[x] = (h[x] ^ h[y]) - bits.RotateLeft32(h[y], by)
	}
	return datum.IntOf(datum.Integer, int64(int32(h[2]))), nil
}
