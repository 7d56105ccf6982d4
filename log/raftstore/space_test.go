package raftstore

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/lni/vfs"
)

// fullDisk is a Space with no free space.
type fullDisk struct{}

func (fullDisk) Refresh()           {}
func (fullDisk) HasRoom(int64) bool { return false }

func TestRaftLogIsNotReservedOnAFullDisk(t *testing.T) {
	t.Parallel()
	f := newRaftFS()
	f.space = fullDisk{}
	file, err := f.Create(filepath.Join(t.TempDir(), "1"+raftLogSuffix))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if log, ok := file.(*growingLog); !ok || log.reserved != preallocStep {
		t.Errorf("the log is %+v", file)
	}
}

// unwritableFS creates files on which every write fails with ENOSPC.
type unwritableFS struct{ vfs.FS }

type unwritableFile struct{ vfs.File }

func (f unwritableFS) Create(name string) (vfs.File, error) {
	file, err := f.FS.Create(name)
	return unwritableFile{file}, err
}

func (unwritableFile) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestIncompleteCopyDoesNotReplaceARaftLog(t *testing.T) {
	t.Parallel()
	f, name := newRaftFS(), filepath.Join(t.TempDir(), "1")
	f.FS = unwritableFS{f.FS}
	file, err := f.Create(name + raftCopySuffix)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := file.Write([]byte("entry")); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write: %v", err)
	}
	if file.Close(); f.Rename(name+raftCopySuffix, name+raftLogSuffix) == nil {
		t.Error("the copy became the log")
	}
}
