package fileio

import (
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// SyncData makes what was written to f durable, and its length, but not the time of the last write,
// for which the file system's journal would be written.
func SyncData(f *os.File) error {
	return onFile(f, unix.Fdatasync)
}

// Preallocate has f's next bytes take space that is free now. Its length stays as it is. It does
// nothing on a file system without fallocate.
func Preallocate(f *os.File, bytes int64) error {
	err := onFile(f, func(fd int) error { return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, 0, bytes) })
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// StartWriteback has the disk write a part of a file, and does not wait for it. It promises nothing: Sync
// still has to follow.
func StartWriteback(fd uintptr, from, bytes int64) {
	if fd != vfs.InvalidFd {
		_ = unix.SyncFileRange(int(fd), from, bytes, unix.SYNC_FILE_RANGE_WRITE)
	}
}

// onFile calls a system call until no signal interrupts it.
func onFile(f *os.File, call func(fd int) error) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		for failed = call(int(fd)); errors.Is(failed, unix.EINTR); {
			failed = call(int(fd))
		}
	})
	return errors.Join(err, failed)
}
