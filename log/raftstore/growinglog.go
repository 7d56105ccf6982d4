package raftstore

import (
	"io/fs"
	"os"
	"sync/atomic"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// growingLog is the file to which tan appends a group's entries. Syncing a file that has grown
// also writes the file system's journal and waits for it. While writes are small, growingLog
// therefore extends the file with zeros in advance, so that most syncs do not change its length.
// tan treats zeros as the end of a log, and readers of the open log do not see them.
type growingLog struct {
	*os.File

	written  atomic.Int64 // bytes written by tan
	syncs    atomic.Int32 // syncs since zeros were last written
	filled   int64        // end of the zeros
	reserved int64        // end of the preallocated space
	closed   func()
}

const (
	// zerosAhead is the number of zeros that are written at a time.
	zerosAhead = 256 << 10
	// smallSyncs is the minimum number of syncs per zerosAhead bytes for writes to count as small.
	// With large writes, the zeros would only double the amount of data written.
	smallSyncs = 16
)

var zeros [zerosAhead]byte

// newGrowingLog takes ownership of file, which is empty and has reserved bytes preallocated.
func newGrowingLog(file *os.File, reserved int64, closed func()) *growingLog {
	l := &growingLog{File: file, reserved: reserved, closed: closed}
	l.syncs.Store(smallSyncs)
	return l
}

// Write implements vfs.File.
func (l *growingLog) Write(b []byte) (int, error) {
	end := l.written.Load() + int64(len(b))
	if l.reserved < tanLogSize && end+preallocStep/2 > l.reserved {
		l.reserved = end + preallocStep
		_ = fileio.Preallocate(l.File, l.reserved) // b may fit even if this fails
	}
	if end > l.filled {
		l.filled = end
		if l.syncs.Swap(0) >= smallSyncs {
			n, _ := l.WriteAt(zeros[:], end) // a failure only makes syncs slower
			l.filled += int64(n)
		}
	}
	n, err := l.File.Write(b)
	l.written.Add(int64(n))
	return n, err
}

// Sync implements vfs.File.
func (l *growingLog) Sync() error {
	l.syncs.Add(1)
	if err := fileio.SyncData(l.File); err != nil {
		return &fs.PathError{Op: "sync", Path: l.Name(), Err: err}
	}
	return nil
}

// length returns the number of bytes that tan has written. The file may be longer.
func (l *growingLog) length() int64 { return l.written.Load() }

// finish truncates the file after tan's bytes. Nothing may be written afterward.
func (l *growingLog) finish() error {
	written := l.written.Load()
	if l.filled == written && l.reserved <= written {
		return nil
	}
	l.filled, l.reserved = written, written
	return l.Truncate(written) // also frees the preallocated space
}

// Close implements vfs.File.
func (l *growingLog) Close() error {
	defer l.closed()
	err := l.finish()
	if e := l.File.Close(); err == nil {
		err = e
	}
	return err
}
