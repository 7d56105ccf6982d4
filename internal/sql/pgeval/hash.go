package pgeval

import (
	"encoding/binary"
	"math/bits"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
)

func seededHashFunctions() []builtin.Extension {
	return []builtin.Extension{define("pg_hashtextextended(TEXT, BIGINT) BIGINT", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
		return datum.IntOf(datum.BigInt, lookup3([]byte(v[0].Str()), v[1].Int())), nil
	})}
}

// hashText is hashtext, with which applications derive the keys of advisory locks.
func hashText(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	return datum.IntOf(datum.Integer, int64(int32(lookup3([]byte(v[0].Str()), 0)))), nil
}

// lookup3 is Bob Jenkins's hash with PostgreSQL's initial state, as on a little-endian machine.
func lookup3(text []byte, seed int64) int64 {
	const blockSize = 12
	initial := 0x9e3779b9 + 3923095 + uint32(len(text))
	h := [3]uint32{initial + uint32(seed>>32), initial + uint32(seed), initial}
	add := func(block []byte) {
		for i := range h {
			h[i] += binary.LittleEndian.Uint32(block[4*i:])
		}
	}
	mix := func() {
		for i, by := range []int{4, 6, 8, 16, 19, 4} {
			x, y, z := i%3, (i+1)%3, (i+2)%3
			h[x] = (h[x] - h[z]) ^ bits.RotateLeft32(h[z], by)
			h[z] += h[y]
		}
	}
	if seed != 0 {
		mix()
	}
	for ; len(text) >= blockSize; text = text[blockSize:] {
		add(text)
		mix()
	}
	var last [blockSize]byte
	copy(last[9:], text[copy(last[:8], text):]) // the ninth byte stays zero
	add(last[:])
	for i, by := range []int{14, 11, 25, 16, 4, 14, 24} {
		x, y := (i+2)%3, (i+1)%3
		h[x] = (h[x] ^ h[y]) - bits.RotateLeft32(h[y], by)
	}
	return int64(h[1])<<32 | int64(h[2])
}
