package fileio

import (
	"errors"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"
)

// SyncData makes the contents and the length of f durable. It does not sync the modification time,
// which would require a write to the file system's journal.
func SyncData(f *os.File) error {
	return onFile(f, unix.Fdatasync)
}

// Preallocate allocates disk space for the first bytes of f without changing its length. It does
// nothing on a file system without fallocate.
func Preallocate(f *os.File, bytes int64) error {
	err := onFile(f, func(fd int) error { return unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, 0, bytes) })
	if errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// StartWriteback starts writing a range of a file to disk and does not wait for completion. It
// guarantees nothing: the caller must still sync the file.
func StartWriteback(fd uintptr, from, bytes int64) {
	if fd != vfs.InvalidFd {
		_ = unix.SyncFileRange(int(fd), from, bytes, unix.SYNC_FILE_RANGE_WRITE)
	}
}

// onFile makes a system call on the descriptor of f, and retries it after EINTR.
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
