package raftstore

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// Only logs that this process has filled are kept, and only while the disk has room and they have
// not expired.
func TestSpareLogs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var spares spareLogs
	made := 0
	giveUp := func(full bool) bool {
		made++
		name := filepath.Join(dir, fmt.Sprint(made, raftLogSuffix))
		if full {
			spares.filled(name)
		}
		kept := spares.keep(name)
		if kept {
			writeTestFile(t, name, nil)
		}
		return kept
	}
	left := func(what string, err error, want int) {
		t.Helper()
		if files, _ := os.ReadDir(dir); len(files) != want || err != nil {
			t.Errorf("%s: %d files, %v; want %d", what, len(files), err, want)
		}
	}
	if giveUp(true) {
		t.Error("a log is kept before the free space is known")
	}
	left("at first", spares.maintain(0, true), 0)
	if giveUp(false) {
		t.Error("a log is kept that this process has not filled")
	}
	for range maxSpares + 2 {
		giveUp(true)
	}
	left("under load", spares.maintain(spareTTL-1, true), maxSpares)
	taken, ok := spares.take()
	left("one is taken", spares.maintain(spareTTL-1, true), maxSpares)
	left("without load", spares.maintain(1, true), 1)
	if err := os.Remove(taken); !ok || err != nil {
		t.Errorf("the log that was taken: %v", err)
	}
	giveUp(true)
	left("on a full disk", spares.maintain(0, false), 0)
	if _, ok := spares.take(); ok || giveUp(true) {
		t.Error("there is a spare log on a full disk")
	}
}
