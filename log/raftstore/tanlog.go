package raftstore

import (
	"io"
	"io/fs"
	"os"

	"github.com/lni/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
)

const (
	// tanLogFull is the length at which tan starts a new log file.
	tanLogFull = 64 << 20
	// tanLogSize is the space that tan preallocates for a log file.
	tanLogSize = tanLogFull + 128<<10
)

// openLog is a Raft log that tan appends to. Its file may be longer than what tan has written.
type openLog interface {
	vfs.File
	// length returns the number of bytes that tan has written.
	length() int64
	// finish truncates the file after those bytes. Nothing may be written afterward.
	finish() error
}

// syncLog makes the contents of a log file durable.
func syncLog(f *os.File) error {
	if err := fileio.SyncData(f); err != nil {
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}

// tanLog reads the bytes of a Raft log as tan wrote them, whether or not the file is recycled.
type tanLog struct {
	io.ReaderAt

	size     int64
	recycled bool
}

func readTanLog(f vfs.File) (tanLog, error) {
	info, err := f.Stat()
	if err != nil {
		return tanLog{}, err
	}
	s, recycled, err := stampOf(f)
	if recycled {
		return tanLog{ReaderAt: unstamped{f, s}, size: unstampedSize(info.Size()), recycled: true}, nil
	}
	return tanLog{ReaderAt: f, size: info.Size()}, err
}

// sector returns the number of tan's bytes that reach the disk atomically.
func (l tanLog) sector() int {
	if l.recycled {
		return stampedBytes
	}
	return diskSector
}

// fileSize returns the length of the part of the file that holds the first n of tan's bytes.
func (l tanLog) fileSize(n int64) int64 {
	if l.recycled {
		return stampedSize(n)
	}
	return n
}

// tanLogReader is a Raft log that tan has opened for reading. Its length is fixed when it is
// opened.
type tanLogReader struct {
	vfs.File

	bytes *io.SectionReader
}

// Read implements vfs.File.
func (r tanLogReader) Read(b []byte) (int, error) { return r.bytes.Read(b) }

// Seek implements vfs.File.
func (r tanLogReader) Seek(offset int64, whence int) (int64, error) {
	return r.bytes.Seek(offset, whence)
}
