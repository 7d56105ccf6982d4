package raftstore

import (
	"os"
	"sync/atomic"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// growingLog is a new file that tan appends a group's entries to. The sync of a file that has become
// longer writes the file system's journal too, and waits for it. So if writes are small, zeros are
// written ahead of them: for most syncs the file is as long as before. tan takes zeros for the end of
// a log, and readers of this one see nothing of them.
type growingLog struct {
	*os.File

	written  atomic.Int64 // bytes of tan's
	syncs    atomic.Int32 // since zeros were written last
	filled   int64        // where the zeros end
	reserved int64        // where the reserved space ends
	closed   func()
}

const (
	// zerosAhead is how many zeros are written at once.
	zerosAhead = 256 << 10
	// smallSyncs is how many syncs that many bytes take if writes are small. Large ones would only
	// write everything twice.
	smallSyncs = 16
)

var zeros [zerosAhead]byte

// newGrowingLog takes over file, which is empty and has so many bytes reserved.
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
		_ = fileio.Preallocate(l.File, l.reserved) // if this does not fit, b still may
	}
	if end > l.filled {
		l.filled = end
		if l.syncs.Swap(0) >= smallSyncs {
			n, _ := l.WriteAt(zeros[:], end) // without them syncs take longer, and that is all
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
	return syncLog(l.File)
}

func (l *growingLog) length() int64 { return l.written.Load() }

func (l *growingLog) finish() error {
	written := l.written.Load()
	if l.filled == written && l.reserved <= written {
		return nil
	}
	l.filled, l.reserved = written, written
	return l.Truncate(written) // which also frees the reserved space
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
