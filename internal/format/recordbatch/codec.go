package recordbatch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Codec is how the records of a batch are compressed.
type Codec uint8

// The codecs, by their numbers in the protocol.
const (
	Plain Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

// unpack returns what src holds, up to most bytes.
func (c Codec) unpack(src []byte, most int) ([]byte, error) {
	var out []byte
	var err error
	switch c {
	case Plain:
		return src, nil
	case Snappy:
		out, err = unpackSnappy(src, most)
	case stored:
		out, err = unpackOwn(src, most)
	case Zstd:
		out, err = unpackZstd(src, most)
	case Gzip:
		var r *gzip.Reader
		if r, err = gzip.NewReader(bytes.NewReader(src)); err == nil {
			out, err = readUpTo(r, most)
		}
	case LZ4:
		out, err = readUpTo(lz4.NewReader(bytes.NewReader(src)), most)
	default:
		return nil, fmt.Errorf("%w: %d", ErrCodec, c)
	}
	if err != nil && !errors.Is(err, ErrTooLarge) {
		err = fmt.Errorf("%w: %w", ErrFormat, err)
	}
	return out, err
}

func readUpTo(r io.Reader, most int) ([]byte, error) {
	out, err := io.ReadAll(io.LimitReader(r, int64(most)+1))
	if err == nil && len(out) > most {
		err = ErrTooLarge
	}
	return out, err
}

var zstdReaders = sync.Pool{New: func() any {
	r, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		panic(err) // the options are constants
	}
	return r
}}

func unpackZstd(src []byte, most int) ([]byte, error) {
	r, _ := zstdReaders.Get().(*zstd.Decoder)
	defer zstdReaders.Put(r)
	if err := r.Reset(bytes.NewReader(src)); err != nil {
		return nil, err
	}
	return readUpTo(r, most)
}

// xerialHeader begins what Java's snappy library writes: then come two versions of 4 bytes each,
// and blocks with their length in front of them.
var xerialHeader = []byte{0x82, 'S', 'N', 'A', 'P', 'P', 'Y', 0}

func unpackSnappy(src []byte, most int) ([]byte, error) {
	if !bytes.HasPrefix(src, xerialHeader) {
		return unpackSnappyBlock(nil, src, most)
	}
	if len(src) < len(xerialHeader)+8 {
		return nil, io.ErrUnexpectedEOF
	}
	var out []byte
	for src = src[len(xerialHeader)+8:]; len(src) > 0; {
		if len(src) < 4 || uint64(binary.BigEndian.Uint32(src)) > uint64(len(src)-4) {
			return nil, io.ErrUnexpectedEOF
		}
		end := 4 + int(binary.BigEndian.Uint32(src))
		var err error
		if out, err = unpackSnappyBlock(out, src[4:end], most); err != nil {
			return nil, err
		}
		src = src[end:]
	}
	return out, nil
}

// unpackSnappyBlock appends what a block of Snappy holds to dst.
func unpackSnappyBlock(dst, block []byte, most int) ([]byte, error) {
	n, err := s2.DecodedLen(block)
	if err != nil {
		return nil, err
	}
	if len(dst)+n > most {
		return nil, ErrTooLarge
	}
	out, err := s2.Decode(nil, block)
	if err != nil {
		return nil, err
	}
	if len(dst) == 0 {
		return out, nil
	}
	return append(dst, out...), nil
}
