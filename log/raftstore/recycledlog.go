package raftstore

import (
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"

	"kalamlog.dev/kalam/log/internal/fileio"
)

const (
	// memoryPage is the size of a page. The kernel reads a page from disk before a partial write,
	// so only whole pages are written.
	memoryPage = 4096
	// writeChunk is the unit in which a long record is written.
	writeChunk = 128 << 10
)

// recycledLog is an old log file that tan overwrites with a group's new entries. tan may call Sync
// concurrently with Write.
type recycledLog struct {
	*os.File

	stamp   stamp
	written atomic.Int64 // tan's bytes that are in the file
	closed  func()

	mu       sync.Mutex
	accepted int64  // tan's bytes, including those that are only in tail
	base     int64  // file offset of tail, at a page boundary
	tail     []byte // the intended contents of the file from base on
}

// restamp empties a log by giving it a new stamp. The stamp is synced, so the old contents cannot
// reappear after a power loss.
func restamp(path string) (stamp, error) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	s := stamp(rand.Uint64())
	_, err = file.Write(append(s.firstSector(), zeros[:memoryPage-diskSector]...))
	return s, errors.Join(err, fileio.Preallocate(file, stampedSize(tanLogSize)), syncLog(file), file.Close())
}

// openRecycledLog opens a file for which restamp has returned s.
func openRecycledLog(path string, s stamp, closed func()) (*recycledLog, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &recycledLog{File: file, stamp: s, closed: closed, tail: s.firstSector()}, nil
}

// Write implements vfs.File. tan writes a long record one block at a time. Write combines the
// blocks into larger chunks, and starts the writeback of each chunk while tan prepares the next.
func (l *recycledLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tail = l.stamp.appendStamped(l.tail, b)
	if l.accepted += int64(len(b)); l.accepted%tanBlock != 0 { // the record ends here
		return len(b), l.flushLocked()
	}
	from := l.base
	whole := (from+int64(len(l.tail)))/writeChunk*writeChunk - from
	if whole <= 0 {
		return len(b), nil
	}
	if err := l.writeLocked(l.tail[:whole], int(whole)); err != nil {
		return 0, err
	}
	fileio.StartWriteback(l.Fd(), from, whole)
	return len(b), nil
}

// flushLocked writes all buffered bytes to the file, padded with zeros to a page boundary.
func (l *recycledLog) flushLocked() error {
	pages := append(l.tail, zeros[:-len(l.tail)&(memoryPage-1)]...) //nolint:gocritic // tail keeps its length
	if err := l.writeLocked(pages, len(l.tail)/memoryPage*memoryPage); err != nil {
		return err
	}
	l.written.Store(l.accepted)
	return nil
}

// writeLocked writes pages, which start with the contents of tail. The first done bytes are final
// and are removed from tail. A partial page is written again later.
func (l *recycledLog) writeLocked(pages []byte, done int) error {
	if _, err := l.WriteAt(pages, l.base); err != nil {
		return err
	}
	l.base, l.tail = l.base+int64(done), l.tail[:copy(l.tail, l.tail[done:])]
	return nil
}

// flush writes the bytes that Write has buffered. Write cannot distinguish a record that ends at a
// block boundary from one that continues.
func (l *recycledLog) flush() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.written.Load() == l.accepted {
		return nil
	}
	return l.flushLocked()
}

// Sync implements vfs.File.
func (l *recycledLog) Sync() error {
	if err := l.flush(); err != nil {
		return err
	}
	return syncLog(l.File)
}

func (l *recycledLog) length() int64 { return l.written.Load() }

func (l *recycledLog) finish() error {
	if err := l.flush(); err != nil {
		return err
	}
	return l.Truncate(stampedSize(l.length()))
}

// Close implements vfs.File.
func (l *recycledLog) Close() error {
	defer l.closed()
	return errors.Join(l.finish(), l.File.Close())
}
