package spool

import (
	"encoding/binary"
	"fmt"
	"math"

	"kalamlog.dev/kalam/log/internal/entry"
)

// A stub is what Raft gets of an entry whose large batches lie in spools:
//
//	| version u8 = 2 | count uvarint | count x gap | the entry without those batches |
//
//	gap: | at u32 | size u32 | crc u32 | spool u64 | position u64 |
//
// Integers are little-endian. The batch of a gap begins at a byte of the whole entry, and at a
// position of the spool with that number. crc is CRC-32C of it. A gap of size 0 is that of a small
// batch, which has its place there and stays in the stub. Stubs never leave their node.
const (
	stubVersion = 2
	gapSize     = 28
)

// stubGap is a batch that a stub lacks.
type stubGap struct {
	at, size int
	crc      uint32
	spool    Number
	position int64
}

// stub is a decoded stub. rest aliases the input.
type stub struct {
	gaps []stubGap // ascending; at least one
	rest []byte
}

func isStub(data []byte) bool { return len(data) > 0 && data[0] == stubVersion }

// appendStub appends the stub of an entry to dst.
func appendStub(dst, entry []byte, gaps []stubGap) []byte {
	dst = binary.AppendUvarint(append(dst, stubVersion), uint64(len(gaps)))
	for _, g := range gaps {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(g.at))
		dst = binary.LittleEndian.AppendUint32(dst, uint32(g.size))
		dst = binary.LittleEndian.AppendUint32(dst, g.crc)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(g.spool))
		dst = binary.LittleEndian.AppendUint64(dst, uint64(g.position))
	}
	from := 0
	for _, g := range gaps {
		dst = append(dst, entry[from:g.at]...)
		from = g.at + g.size
	}
	return append(dst, entry[from:]...)
}

// decodeStub reads data, of which isStub holds.
func decodeStub(data []byte) (stub, error) {
	count, n := binary.Uvarint(data[1:])
	if n <= 0 || count == 0 || count > uint64(len(data)-1-n)/gapSize {
		return stub{}, fmt.Errorf("%w: bad count of gaps", entry.ErrMalformed)
	}
	s := stub{gaps: make([]stubGap, count), rest: data[1+n+int(count)*gapSize:]}
	end, lacking := 0, 0
	for i := range s.gaps {
		b := data[1+n+i*gapSize:]
		g := stubGap{
			at: int(binary.LittleEndian.Uint32(b)), size: int(binary.LittleEndian.Uint32(b[4:])), crc: binary.LittleEndian.Uint32(b[8:]),
			spool: Number(binary.LittleEndian.Uint64(b[12:])), position: int64(binary.LittleEndian.Uint64(b[20:])),
		}
		if g.at < end || g.at-lacking > len(s.rest) || g.at+g.size > math.MaxInt32 || g.position < 0 {
			return stub{}, fmt.Errorf("%w: gap %d of %d is out of place", entry.ErrMalformed, i, count)
		}
		s.gaps[i], end, lacking = g, g.at+g.size, lacking+g.size
	}
	return s, nil
}

// size returns how long the whole entry is.
func (s stub) size() int {
	size := len(s.rest)
	for _, g := range s.gaps {
		size += g.size
	}
	return size
}

// expand writes the whole entry to dst, which has its size. fill writes the batch of a gap.
func (s stub) expand(dst []byte, fill func(batch []byte, g stubGap) error) error {
	rest, from := s.rest, 0
	for _, g := range s.gaps {
		rest = rest[copy(dst[from:g.at], rest):]
		from = g.at + g.size
		if g.size == 0 {
			continue
		}
		if err := fill(dst[g.at:from], g); err != nil {
			return err
		}
	}
	copy(dst[from:], rest)
	return nil
}
