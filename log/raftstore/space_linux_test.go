package raftstore

import (
	"os"
	"testing"
)

// Files in /proc do not support fallocate, like those on some network file systems.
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
