package transfer

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"kalamlog.dev/kalam/log/internal/fileio"
)

// piece is a part of the Fold's stream, compressed with Zstandard. Its checksum is its file name.
type piece struct {
	Sum   string `json:"sha256"`
	Bytes int64  `json:"bytes"`
}

func pieceOf(compressed []byte) piece {
	sum := sha256.Sum256(compressed)
	return piece{Sum: hex.EncodeToString(sum[:]), Bytes: int64(len(compressed))}
}

// maxPieceBytes exceeds the size of any piece that a chunker produces.
const maxPieceBytes = 8 << 20

func (p piece) valid() bool {
	sum, err := hex.DecodeString(p.Sum)
	return err == nil && len(sum) == sha256.Size && p.Bytes > 0 && p.Bytes <= maxPieceBytes
}

// chunker splits a stream into pieces by content-defined chunking: a boundary depends only on the
// preceding 64 bytes (a gear hash, as in FastCDC). The streams of two leaders therefore have the
// same pieces where their states are equal, even after a part that differs in length.
type chunker struct {
	minSize int // in bytes; the average is twice this size, and the maximum four times
	gear    [256]uint64
	hash    uint64
	buf     []byte
	count   int // pieces so far

	wants   func(position int) bool // other pieces are not compressed
	emit    func(compressed []byte) error
	encoder *zstd.Encoder
}

func newChunker(segmentBytes int64, wants func(int) bool, emit func([]byte) error) (*chunker, error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	c := &chunker{minSize: int(min(max(segmentBytes/64, 128), 1<<20)), wants: wants, emit: emit, encoder: encoder}
	fixed := rand.NewPCG(1, 1)
	for i := range c.gear {
		c.gear[i] = fixed.Uint64()
	}
	return c, nil
}

// Write implements io.Writer.
func (c *chunker) Write(data []byte) (int, error) {
	threshold, from := math.MaxUint64/uint64(c.minSize), 0
	for i, b := range data {
		c.hash = c.hash<<1 + c.gear[b]
		if n := len(c.buf) + i + 1 - from; n < c.minSize || c.hash >= threshold && n < 4*c.minSize {
			continue
		}
		c.buf, from = append(c.buf, data[from:i+1]...), i+1
		if err := c.cut(); err != nil {
			return from, err
		}
	}
	c.buf = append(c.buf, data[from:]...)
	return len(data), nil
}

// cut ends the current piece, unless it is empty.
func (c *chunker) cut() (err error) {
	if len(c.buf) == 0 {
		return nil
	}
	if c.wants(c.count) {
		err = c.emit(c.encoder.EncodeAll(c.buf, nil))
	}
	c.buf = c.buf[:0]
	c.count++
	return err
}

// pieceReader reassembles the stream from the pieces in a directory.
type pieceReader struct {
	fs      vfs.FS
	dir     string
	pieces  []piece // not read yet
	decoder *zstd.Decoder
	rest    []byte // of the current piece
}

// open starts to read the state of the complete replica in dir.
func (j *pieceReader) open(dir string) error {
	j.dir = j.fs.PathJoin(dir, stagedState)
	list, err := fileio.ReadFile(j.fs, j.fs.PathJoin(dir, stagedList))
	if err == nil {
		err = json.Unmarshal(list, &j.pieces)
	}
	if err != nil {
		return &fileio.CorruptionError{Path: dir, Err: fmt.Errorf("the replica that this node has received cannot be read; "+
			"replace the node with \"kalam cluster replace\": %w", err)}
	}
	j.decoder, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	return err
}

func (j *pieceReader) close() {
	if j.decoder != nil {
		j.decoder.Close()
	}
}

// Read implements io.Reader.
func (j *pieceReader) Read(into []byte) (int, error) {
	for len(j.rest) == 0 {
		if len(j.pieces) == 0 {
			return 0, io.EOF
		}
		compressed, err := readPiece(j.fs, j.dir, j.pieces[0])
		if err != nil {
			return 0, err
		}
		if j.rest, err = j.decoder.DecodeAll(compressed, nil); err != nil {
			return 0, err
		}
		j.pieces = j.pieces[1:]
	}
	n := copy(into, j.rest)
	j.rest = j.rest[n:]
	return n, nil
}

var errPiece = errors.New("a piece of the state has a wrong checksum")

// readPiece reads and verifies the file of p.
func readPiece(fs vfs.FS, dir string, p piece) ([]byte, error) {
	path := fs.PathJoin(dir, p.Sum)
	data, err := fileio.ReadFile(fs, path)
	if err == nil && pieceOf(data) != p {
		return nil, &fileio.CorruptionError{Path: path, Err: errPiece}
	}
	return data, err
}
