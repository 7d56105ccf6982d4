package raftstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/bits"
)

// A Raft log may be written over one that tan has given up, since a file that does not grow is
// synced faster. What a power loss leaves unwritten would then be records of the old log, with good
// checksums. So each sector has a stamp, which the first one names:
//
//	| "KalamRL1" | stamp u64 | zeros | stamp | 504 bytes of tan's | stamp | 504 bytes of tan's | ...
//
// A sector with another stamp reads as zeros, as one of a new file does.
const (
	recycledMagic = "KalamRL1"
	stampSize     = 8
	stampedBytes  = diskSector - stampSize
	// diskSector is what a disk writes whole or not at all.
	diskSector = 512
)

// stamp tells the sectors of a recycled log from what its file had before. It is random.
type stamp uint64

// begins reports whether b begins with s. A few flipped bits do not make a sector an old one: what is
// in it has tan's checksums.
func (s stamp) isPrefixOf(b []byte) bool {
	const flipped = 3
	return bits.OnesCount64(uint64(s)^binary.LittleEndian.Uint64(b)) <= flipped
}

// firstSector returns the beginning of a log with the stamp.
func (s stamp) firstSector() []byte {
	sector := make([]byte, diskSector)
	binary.LittleEndian.PutUint64(sector[copy(sector, recycledMagic):], uint64(s))
	return sector
}

// appendStamped appends bytes of tan's to sectors.
func (s stamp) appendStamped(sectors, b []byte) []byte {
	for len(b) > 0 {
		if len(sectors)%diskSector == 0 {
			sectors = binary.LittleEndian.AppendUint64(sectors, uint64(s))
		}
		n := min(len(b), diskSector-len(sectors)%diskSector)
		sectors, b = append(sectors, b[:n]...), b[n:]
	}
	return sectors
}

// stampOf returns the stamp of a log, if it is a recycled one. No other begins with the magic word,
// whose seventh byte is not the kind of a chunk.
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

// stampedSize is how long the file of a recycled log is that has n bytes of tan's.
func stampedSize(n int64) int64 {
	return diskSector + n + (n+stampedBytes-1)/stampedBytes*stampSize
}

// unstampedSize is how many bytes of tan's the file of a recycled log has at most.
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
