package raftstore

import (
	"os"
	"testing"
)

// The files of /proc have no fallocate, like those of some network file systems.
func TestRaftLogWithoutFallocate(t *testing.T) {
	t.Parallel()
	f, err := os.OpenFile("/proc/self/comm", os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := newRaftFS().reserveLog(f); err != nil {
		t.Error(err)
	}
}
