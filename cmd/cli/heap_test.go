package cli

import (
	"testing"
	"time"
)

func TestGCPercent(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 12 << 20: 400, 40 << 20: 300, 70 << 20: 100, 4 << 30: 100} {
		if busy, idle := gcPercent(live, time.Second), gcPercent(live, time.Minute); busy != want || idle != 100 {
			t.Errorf("%d bytes: got %d and %d, want %d and 100", live, busy, idle, want)
		}
	}
}
