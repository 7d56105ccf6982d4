package fileio

import (
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestJoinedChecksumsAreThatOfAllBytes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	rng := seed.Rand(t)
	data := make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(rng.Uint32())
	}
	for _, length := range []int{0, 1, 2, 255, 256, rng.IntN(len(data)), len(data) - 1, len(data)} {
		first, b := rng.Uint32(), data[:length]
		if got, want := JoinChecksums(first, Checksum(0, b), length), Checksum(first, b); got != want {
			t.Errorf("%d bytes behind %08x: %08x, want %08x", length, first, got, want)
		}
	}
}
