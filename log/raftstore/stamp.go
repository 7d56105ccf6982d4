package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
)

// Earlier releases recycled Raft logs: a new log overwrote a file that tan had released. Such files
// are still read, but no longer written. Sectors that the new log did not reach contain old records
// with valid checksums. Each sector therefore starts with a stamp, which the first sector defines:
//
//	| "KalamRL1" | stamp u64 | zeros | stamp | 504 bytes of tan's | stamp | 504 bytes of tan's | ...
//
// A sector with a different stamp reads as zeros, like an unwritten sector of a new file.
const (
	recycledMagic = "KalamRL1"
	stampSize     = 8
	stampedBytes  = diskSector - stampSize
	// diskSector is the unit that a disk writes atomically.
	diskSector = 512
)

// stamp is a random number that distinguishes the sectors of a recycled log from the previous
// contents of its file.
type stamp uint64

// isPrefixOf reports whether b starts with s. It tolerates a few flipped bits, so that corruption
// does not make a sector look unwritten. tan's checksums protect the sector's contents.
func (s stamp) isPrefixOf(b []byte) bool {
	const flipped = 3
	return bits.OnesCount64(uint64(s)^binary.LittleEndian.Uint64(b)) <= flipped
}

// stampOf reports whether a log is recycled, and returns its stamp if so. An ordinary log never
// starts with the magic word, whose seventh byte is not a valid chunk type.
func stampOf(f io.ReaderAt) (s stamp, recycled bool, err error) {
	var head [len(recycledMagic) + stampSize]byte
	if _, err := f.ReadAt(head[:], 0); errors.Is(err, io.EOF) {
		return 0, false, nil
	} else if err != nil {
		return 0, false, fmt.Errorf("read: %w", err)
	}
	magic := stamp(binary.LittleEndian.Uint64([]byte(recycledMagic)))
	return stamp(binary.LittleEndian.Uint64(head[len(recycledMagic):])), magic.isPrefixOf(head[:]), nil
}

// stampedSize returns the file size of a recycled log that holds n of tan's bytes.
func stampedSize(n int64) int64 {
	return diskSector + n + (n+stampedBytes-1)/stampedBytes*stampSize
}

// unstampedSize returns how many of tan's bytes a recycled file of the given size can hold.
func unstampedSize(size int64) int64 {
	size = max(0, size-diskSector)
	return size/diskSector*stampedBytes + max(0, size%diskSector-stampSize)
}

// unstamped reads tan's bytes from the file of a recycled log.
type unstamped struct {
	file  io.ReaderAt
	stamp stamp
}

// ReadAt implements io.ReaderAt.
func (u unstamped) ReadAt(b []byte, at int64) (n int, err error) {
	from, skip := (1+at/stampedBytes)*diskSector, int(at%stampedBytes)
	sectors := make([]byte, max(0, stampedSize(at+int64(len(b)))-from))
	got, err := u.file.ReadAt(sectors, from)
	for sectors = sectors[:got]; len(sectors) > stampSize+skip; skip = 0 {
		sector := sectors[:min(len(sectors), diskSector)]
		if !u.stamp.isPrefixOf(sector) {
			clear(sector)
		}
		n += copy(b[n:], sector[stampSize+skip:])
		sectors = sectors[len(sector):]
	}
	return n, err
}
