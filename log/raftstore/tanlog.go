package raftstore

import (
	"io"

	"github.com/lni/vfs"
)

// tanLogSize is the space that tan preallocates for a log file. It starts a new file after 64 MiB.
const tanLogSize = 64<<20 + 128<<10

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
