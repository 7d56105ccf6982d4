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
	// memoryPage is what the kernel would read from the disk before a part of it is written.
	memoryPage = 4096
	// writtenPiece is how much of a long record is written at once.
	writeChunk = 128 << 10
)

// recycledLog is a file that tan appends a group's entries to, over what it had. tan may sync it while
// it writes.
type recycledLog struct {
	*os.File

	stamp   stamp
	written atomic.Int64 // bytes of tan's that the file has
	closed  func()

	mu       sync.Mutex
	accepted int64  // bytes of tan's, with those that are only in rest
	base     int64  // where rest belongs: the beginning of a page
	tail     []byte // the end of the file, as it is to be
}

// restamp empties a log by giving it a new stamp. No power loss brings back what it had.
func restamp(path string) (stamp, error) {
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	s := stamp(rand.Uint64())
	_, err = file.Write(append(s.firstSector(), zeros[:memoryPage-diskSector]...))
	return s, errors.Join(err, fileio.Preallocate(file, stampedSize(tanLogSize)), syncLog(file), file.Close())
}

// openRecycledLog opens a file that restamp has given s.
func openRecycledLog(path string, s stamp, closed func()) (*recycledLog, error) {
	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	return &recycledLog{File: file, stamp: s, closed: closed, tail: s.firstSector()}, nil
}

// Write implements vfs.File. tan hands a long record over block by block: the file gets that in larger
// pieces, and the disk begins with each while tan works on the next.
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

// flushLocked gives the file all that tan has written, and zeros up to the end of a page.
func (l *recycledLog) flushLocked() error {
	pages := append(l.tail, zeros[:-len(l.tail)&(memoryPage-1)]...) //nolint:gocritic // rest stays as long as it is
	if err := l.writeLocked(pages, len(l.tail)/memoryPage*memoryPage); err != nil {
		return err
	}
	l.written.Store(l.accepted)
	return nil
}

// writeLocked writes pages, which begin with the rest. The first done bytes are final, and leave
// the rest; a page that is not full is written again.
func (l *recycledLog) writeLocked(pages []byte, done int) error {
	if _, err := l.WriteAt(pages, l.base); err != nil {
		return err
	}
	l.base, l.tail = l.base+int64(done), l.tail[:copy(l.tail, l.tail[done:])]
	return nil
}

// flush writes what Write has kept back: it cannot tell a record that ends with a block from one that
// goes on.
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
