package transfer

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/klauspost/compress/zstd"

	"kalamlog.dev/kalam/internal/format/chunking"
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

// newChunker splits a state into pieces, which the states of two leaders share where they are equal.
// It compresses and emits only the pieces at the positions that wants selects.
func newChunker(segmentBytes int64, wants func(position int) bool, emit func(compressed []byte) error) (*chunking.Writer, error) {
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	position := -1
	return chunking.NewWriter(int(min(max(segmentBytes/64, 128), 1<<20)), func(piece []byte) error {
		position++
		if !wants(position) {
			return nil
		}
		return emit(encoder.EncodeAll(piece, nil))
	}), nil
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
