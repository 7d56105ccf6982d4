package raftstore

import (
	"io"
	"io/fs"
	"os"

	"github.com/lni/vfs"

	"kalamlog.dev/kalam/log/internal/fileio"
)

const (
	// tanLogFull is the length at which tan begins another log.
	tanLogFull = 64 << 20
	// tanLogSize is how much space tan reserves for a log.
	tanLogSize = tanLogFull + 128<<10
)

// openLog is a Raft log that tan appends to. Its file may be longer than what tan has written.
type openLog interface {
	vfs.File
	// length is how many bytes tan has written.
	length() int64
	// end cuts the file off behind them, for good: nothing more is written.
	finish() error
}

// syncLog makes what was written to the file of a log durable.
func syncLog(f *os.File) error {
	if err := fileio.SyncData(f); err != nil {
		return &fs.PathError{Op: "sync", Path: f.Name(), Err: err}
	}
	return nil
}

// tanLog is the bytes of a Raft log as tan has written them, whichever layout its file has.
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

// sector is how many of the bytes reach the disk together or not at all.
func (l tanLog) sector() int {
	if l.recycled {
		return stampedBytes
	}
	return diskSector
}

// fileSize is how much of the file has the first n bytes.
func (l tanLog) fileSize(n int64) int64 {
	if l.recycled {
		return stampedSize(n)
	}
	return n
}

// tanLogReader is a Raft log that tan reads. It ends where the log ended when it was opened.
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
