package idempotency

import (
	"encoding/hex"
	"testing"
)

// TestStoredBytes checks bytes that data directories hold.
func TestStoredBytes(t *testing.T) {
	for want, raw := range map[string][]byte{
		"010102060400000000000000ab": appendReply(nil, Reply{number: 1, Group: 1, Index: 2, Timestamp: 3, Fingerprint: 4, Applied: []byte{0xab}}),
		"ac02ad020e08a402":           appendBounds(nil, bounds{head: 300, next: 301, dropped: 7, droppedByAge: 8, droppedByCount: 292}),
	} {
		if got := hex.EncodeToString(raw); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestOlderBounds(t *testing.T) {
	if got, err := decodeBounds([]byte{3, 5}); err != nil || got != (bounds{head: 3, next: 5}) {
		t.Errorf("bounds %+v, %v", got, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(appendReply(nil, Reply{}))
	f.Fuzz(func(_ *testing.T, raw []byte) {
		_, _ = decodeReply(raw)
		_, _ = decodeBounds(raw)
	})
}
