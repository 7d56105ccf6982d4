package cputime

import (
	"crypto/sha256"
	"testing"
	"time"
)

func TestOnlyWorkCounts(t *testing.T) {
	const pause = 200 * time.Millisecond
	if used := OfGoroutine(func() { time.Sleep(pause) }); used >= pause {
		t.Errorf("waiting has used %v", used)
	}
	if used := OfGoroutine(func() { sha256.Sum256(make([]byte, 64<<20)) }); used <= 0 {
		t.Errorf("hashing has used %v", used)
	}
}
