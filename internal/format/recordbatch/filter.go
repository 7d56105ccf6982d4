package recordbatch

import (
	"bytes"
	"encoding/binary"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Filter returns a batch without the records for which keep returns false: b itself if it keeps all.
// What is left has the offsets that it had, and the batch takes as many as before.
func Filter(b []byte, most int, keep func(*Record) bool) ([]byte, error) {
	h, err := ReadHeader(b)
	if err != nil {
		return nil, err
	}
	var body []byte
	kept := int32(0)
	err = Each(b, most, func(r *Record) error {
		if keep(r) {
			kept++
			body = append(body, r.raw...)
		}
		return nil
	})
	if err != nil || kept == h.Records {
		return b, err
	}
	codec := h.Codec
	if kept == 0 || codec == stored {
		codec = Plain
	}
	if body, err = codec.pack(body); err != nil {
		return nil, err
	}
	out := append(append(make([]byte, 0, HeaderSize+len(body)), b[:HeaderSize]...), body...)
	be := binary.BigEndian
	describe(out, codec)
	be.PutUint32(out[atRecords:], uint32(kept))
	be.PutUint32(out[atChecksum:], checksum(out))
	if h.Codec == stored {
		out = Store(out)
	}
	return out, nil
}

// pack compresses what unpack unpacks.
func (c Codec) pack(src []byte) ([]byte, error) {
	var out bytes.Buffer
	switch c {
	case Snappy:
		return s2.EncodeSnappy(nil, src), nil
	case Gzip:
		w := gzip.NewWriter(&out)
		if _, err := w.Write(src); err != nil {
			return nil, err
		}
		return finish(&out, w.Close())
	case LZ4:
		w := lz4.NewWriter(&out)
		if _, err := w.Write(src); err != nil {
			return nil, err
		}
		return finish(&out, w.Close())
	case Zstd:
		w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
		if err != nil {
			return nil, err
		}
		return finish(bytes.NewBuffer(w.EncodeAll(src, nil)), w.Close())
	case Plain, stored:
	}
	return src, nil
}

func finish(b *bytes.Buffer, err error) ([]byte, error) { return b.Bytes(), err }
