package recordbatch

import (
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/pierrec/lz4/v4"
)

// stored is the codec of records that the server has compressed for its log: their length in 4 bytes,
// and a block of LZ4, because many readers need it unpacked and no other codec does that as fast. No
// client may send it, and none ever gets it: AppendSent gives back what the producer sent. The
// checksum of such a batch is still that of the batch as it was sent.
const stored Codec = 7

const (
	// storedLeast is from which size on records are worth the time.
	storedLeast = 1 << 10
	// storedMost is the largest part of their size, in eighths, that records may keep: reading them is
	// slower than reading plain ones.
	storedMost = 7
	// probeSize is how much of many records is tried first.
	probeSize = 16 << 10
	// lengthSize is the size of the length before the block.
	lengthSize = 4
	// lz4Most is how many times as long as a block its contents are at most.
	lz4Most = 256
)

var errDamaged = errors.New("records that the server has compressed are damaged")

// packer is what it takes to compress records.
type packer struct {
	lz4.CompressorCCompat
	scratch []byte
}

// The library's usual compressor makes JSON a tenth shorter than this one, and takes 1.4 to 1.9 times
// as long, for which producers wait.
var packers = sync.Pool{New: func() any { return &packer{CompressorCCompat: lz4.CompressorCCompat{Acceleration: 4}} }}

// Store compresses the records of a batch for the log, if their producer has not and it helps. It
// writes over b, in which the result lies.
func Store(b []byte) []byte {
	if len(b) < HeaderSize+storedLeast || codecOf(b) != Plain {
		return b
	}
	body := b[HeaderSize:]
	p, _ := packers.Get().(*packer)
	defer packers.Put(p)
	if most := lengthSize + lz4.CompressBlockBound(len(body)); len(p.scratch) < most {
		p.scratch = make([]byte, most)
	}
	packed := p.scratch
	if len(body) > 2*probeSize && !p.shrinks(body[len(body)/2:][:probeSize]) {
		return b
	}
	binary.BigEndian.PutUint32(packed, uint32(len(body)))
	n, err := p.CompressBlock(body, packed[lengthSize:])
	if packed = packed[:lengthSize+n]; err != nil || n == 0 || len(packed) > len(body)/8*storedMost {
		return b
	}
	b = b[:HeaderSize+copy(body, packed)]
	describe(b, stored)
	return b
}

// shrinks reports whether a part of some records is worth compressing. The scratch has room for it.
func (p *packer) shrinks(part []byte) bool {
	n, err := p.CompressBlock(part, p.scratch)
	return err == nil && n > 0 && n <= len(part)/8*storedMost
}

// SentSize returns how long a batch of the log is as its producer sent it.
func SentSize(b []byte) int {
	if len(b) < HeaderSize || codecOf(b) != stored {
		return len(b)
	}
	n, err := unpackedSize(b[HeaderSize:])
	if err != nil {
		return len(b)
	}
	return HeaderSize + n
}

// unpackedSize returns the length of what the server has compressed.
func unpackedSize(packed []byte) (int, error) {
	if len(packed) < lengthSize {
		return 0, errDamaged
	}
	n := int(binary.BigEndian.Uint32(packed))
	if n > lz4Most*len(packed) {
		return 0, errDamaged
	}
	return n, nil
}

// unpackOwn returns what the server has compressed, up to most bytes.
func unpackOwn(packed []byte, most int) ([]byte, error) {
	n, err := unpackedSize(packed)
	if err != nil {
		return nil, err
	}
	if n > most {
		return nil, ErrTooLarge
	}
	out := make([]byte, n)
	return out, unpackStored(out, packed)
}

// unpackStored fills dst, whose length is that of the contents.
func unpackStored(dst, packed []byte) error {
	n, err := lz4.UncompressBlock(packed[lengthSize:], dst)
	if err != nil || n != len(dst) {
		return errDamaged
	}
	return nil
}

// AppendSent appends a batch of the log to dst as its producer sent it.
func AppendSent(dst, b []byte) ([]byte, error) {
	if len(b) < HeaderSize || codecOf(b) != stored {
		return append(dst, b...), nil
	}
	n, err := unpackedSize(b[HeaderSize:])
	if err != nil {
		return dst, err
	}
	at, size := len(dst), HeaderSize+n
	dst = append(slices.Grow(dst, size), b[:HeaderSize]...)[:at+size]
	sent := dst[at:]
	if err := unpackStored(sent[HeaderSize:], b[HeaderSize:]); err != nil {
		return dst[:at], err
	}
	describe(sent, Plain)
	return dst, nil
}

func codecOf(b []byte) Codec { return Codec(b[atAttributes+1] & codecBits) }

// describe enters the length of b and how its records are compressed.
func describe(b []byte, c Codec) {
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-atEpoch))
	b[atAttributes+1] = b[atAttributes+1]&^codecBits | byte(c)
}
