package transfer

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/segment"
)

// cutUp returns the pieces of a stream that is written in parts of some size.
func cutUp(t *testing.T, stream []byte, size int) (pieces []piece, data map[piece][]byte) {
	data = map[piece][]byte{}
	c, err := newChunker(64<<10, func(int) bool { return true }, func(compressed []byte) error {
		pieces, data[pieceOf(compressed)] = append(pieces, pieceOf(compressed)), compressed
		return nil
	})
	for ; err == nil && len(stream) > 0; stream = stream[min(size, len(stream)):] {
		_, err = c.Write(stream[:min(size, len(stream))])
	}
	if err = errors.Join(err, c.Cut()); err != nil {
		t.Fatal(err)
	}
	return pieces, data
}

// Of the state of another leader, only the pieces that differ or have not come are sent, also after
// a restart.
func TestStateResumesByPieces(t *testing.T) {
	t.Parallel()
	state := make([]byte, 200<<10)
	rand.NewChaCha8([32]byte{}).Read(state)
	mem := vfs.NewMem()
	live := segment.New(mem, "data/segments", 1<<20, segment.FileLimits{Idle: 1, Max: 4}, nil)
	mem.MkdirAll(live.Dir(), 0o755)
	first, data := cutUp(t, state, 1000)
	s := newStaging(mem, live)
	if _, err := s.prepare(t.Context(), &offer{Index: 1, Pieces: first}); err != nil {
		t.Fatal(err)
	}
	for _, p := range first[:len(first)/2] {
		if err := s.receivePiece(strings.NewReader(string(data[p])), p); err != nil {
			t.Fatal(err)
		}
	}
	last := first[len(first)-1]
	if err := s.receivePiece(strings.NewReader(strings.Repeat("x", int(last.Bytes))), last); !errors.Is(err, errPiece) {
		t.Errorf("a piece with other bytes: %v", err)
	}
	second, _ := cutUp(t, append([]byte("a row more"), state...), 7777)
	want, err := newStaging(mem, live).prepare(t.Context(), &offer{Index: 2, Pieces: second})
	if half := len(first) - len(first)/2; err != nil || len(want.Pieces) < half || len(want.Pieces) > half+3 {
		t.Errorf("%d of %d pieces are wanted, %v", len(want.Pieces), len(second), err)
	}
}
