package tabular

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/format"
)

// maxPage is the largest decompressed page in bytes. Writers aim at 1 MiB.
const maxPage = 256 << 20

var (
	errLargePage = fmt.Errorf("a page is larger than %d MiB", maxPage>>20)
	errPageSize  = errors.New("a page is larger than its header says")
)

// boundedCodecs decompress a page into the buffer that its header asks for, and no further. The
// library's own grow without limit, and it ignores a result of the right size in another buffer.
var boundedCodecs = []compress.Codec{
	boundedCodec{&parquet.Snappy, parquet.Snappy.Decode}, // these three have a low maximum ratio
	boundedCodec{&parquet.Lz4Raw, parquet.Lz4Raw.Decode},
	boundedCodec{parquet.LookupCompressionCodec(format.Lz4), parquet.LookupCompressionCodec(format.Lz4).Decode},
	boundedCodec{&parquet.Gzip, decodeGzip},
	boundedCodec{&parquet.Brotli, func(dst, src []byte) ([]byte, error) { return readPage(dst, brotli.NewReader(bytes.NewReader(src))) }},
	boundedCodec{&parquet.Zstd, decodeZstd},
}

type boundedCodec struct {
	compress.Codec
	decode func(dst, src []byte) ([]byte, error)
}

// Decode implements compress.Codec. The length of dst is the size in the page's header.
func (c boundedCodec) Decode(dst, src []byte) ([]byte, error) {
	switch {
	case len(dst) > maxPage:
		return nil, errLargePage
	case len(src) == 0: // a page that has levels but no values
		return dst[:0], nil
	}
	page, err := c.decode(dst, src)
	if err != nil {
		return nil, err
	}
	if len(page) > len(dst) {
		return nil, errPageSize
	}
	return dst[:copy(dst, page)], nil
}

func decodeGzip(dst, src []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(src))
	if err != nil {
		return nil, err
	}
	return readPage(dst, r)
}

var zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxPage))
})

func decodeZstd(dst, src []byte) ([]byte, error) {
	d, err := zstdDecoder()
	if err != nil {
		return nil, err
	}
	return d.DecodeAll(src, dst[:0])
}

// readPage reads r into dst. The result is one byte longer than dst if r has more.
func readPage(dst []byte, r io.Reader) ([]byte, error) {
	page := bytes.NewBuffer(dst[:0])
	_, err := page.ReadFrom(io.LimitReader(r, int64(len(dst))+1))
	return page.Bytes(), err
}
