package tier

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"hash"
	"hash/crc32"
	"io"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

const (
	magic       = "KalamRS1"
	blockBytes  = 1 << 20 // at which a block ends
	headerSize  = 28      // of a batch
	entrySize   = 24      // of a block in the index
	trailerSize = 8 + len(magic)
	tailBytes   = 24 << 10 // the first read, which has the index of up to 1 GiB
)

// ErrDamaged reports that a segment is not as it was written.
var ErrDamaged = errors.New("the segment is damaged")

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	order      = binary.LittleEndian
)

// Writer encodes a segment.
type Writer struct {
	out     io.Writer
	sum     hash.Hash
	segment manifest.Segment
	block   []byte
	index   []byte
}

// NewWriter returns a Writer for the batches of p from the one at the offset first on.
func NewWriter(out io.Writer, p log.PartitionID, first log.Offset) *Writer {
	w := &Writer{sum: sha256.New(), segment: manifest.Segment{Partition: p}}
	w.out, w.segment.First, w.segment.MaxTime = io.MultiWriter(out, w.sum), first, -1
	return w
}

// Add appends the next batch, and returns the offset after it.
func (w *Writer) Add(r *log.Record) (log.Offset, error) {
	h, err := recordbatch.ReadHeader(r.Data)
	if err != nil {
		return 0, err
	}
	s := &w.segment
	s.Last, s.Created = r.Offset+log.Offset(h.LastDelta), r.Timestamp
	if !h.Control {
		s.MaxTime = max(s.MaxTime, h.MaxTimestamp)
	}
	for _, n := range [...]uint64{uint64(r.Offset), uint64(r.Index), uint64(r.Timestamp)} {
		w.block = order.AppendUint64(w.block, n)
	}
	if w.block = append(order.AppendUint32(w.block, uint32(len(r.Data))), r.Data...); len(w.block) >= blockBytes {
		err = w.endBlock()
	}
	return s.Last + 1, err
}

func (w *Writer) endBlock() error {
	if len(w.block) == 0 {
		return nil
	}
	w.index = order.AppendUint64(order.AppendUint64(w.index, uint64(w.segment.Last)), uint64(w.segment.MaxTime))
	w.index = order.AppendUint32(order.AppendUint32(w.index, uint32(len(w.block))), crc32.Checksum(w.block, castagnoli))
	err := w.write(w.block)
	w.block = w.block[:0]
	return err
}

func (w *Writer) write(data []byte) error {
	n, err := w.out.Write(data)
	w.segment.Bytes += int64(n)
	return err
}

// Finish writes the index, and returns the description of the segment without its path.
func (w *Writer) Finish() (manifest.Segment, error) {
	if err := w.endBlock(); err != nil {
		return manifest.Segment{}, err
	}
	tail := order.AppendUint32(order.AppendUint32(w.index, uint32(len(w.index))), crc32.Checksum(w.index, castagnoli))
	err := w.write(append(tail, magic...))
	w.segment.Checksum = w.sum.Sum(nil)
	return w.segment, err
}

// block locates some batches in a segment.
type block struct {
	last     log.Offset // of its last record
	maxTime  int64      // the Segment.MaxTime of the batches up to its end
	position int64
	size     uint32
	crc      uint32
}

// readIndex returns the blocks of a segment of a size.
func readIndex(r io.ReaderAt, size int64) ([]block, error) {
	tail, err := readLast(r, size, min(size, tailBytes))
	if err != nil {
		return nil, err
	}
	if len(tail) < trailerSize || string(tail[len(tail)-len(magic):]) != magic {
		return nil, ErrDamaged
	}
	trailer := tail[len(tail)-trailerSize:]
	length := int64(order.Uint32(trailer)) + int64(trailerSize)
	if length > size {
		return nil, ErrDamaged
	}
	if length > int64(len(tail)) {
		if tail, err = readLast(r, size, length); err != nil {
			return nil, err
		}
	}
	index := tail[int64(len(tail))-length : len(tail)-trailerSize]
	if crc32.Checksum(index, castagnoli) != order.Uint32(trailer[4:]) {
		return nil, ErrDamaged
	}
	var blocks []block
	position := int64(0)
	for ; len(index) >= entrySize; index = index[entrySize:] {
		b := block{
			last: log.Offset(order.Uint64(index)), maxTime: int64(order.Uint64(index[8:])),
			position: position, size: order.Uint32(index[16:]), crc: order.Uint32(index[20:]),
		}
		blocks, position = append(blocks, b), position+int64(b.size)
	}
	if position+length != size {
		return nil, ErrDamaged
	}
	return blocks, nil
}

func readLast(r io.ReaderAt, size, n int64) ([]byte, error) {
	data := make([]byte, n)
	_, err := io.ReadFull(io.NewSectionReader(r, size-n, n), data)
	return data, err
}

// read returns the batches of b.
func (b block) read(r io.ReaderAt, p log.Partition) (records []log.Record, _ error) {
	data, err := readLast(r, b.position+int64(b.size), int64(b.size))
	if err != nil {
		return nil, err
	}
	if crc32.Checksum(data, castagnoli) != b.crc {
		return nil, ErrDamaged
	}
	for len(data) > 0 {
		if len(data) < headerSize || int64(order.Uint32(data[24:])) > int64(len(data)-headerSize) {
			return nil, ErrDamaged
		}
		end := headerSize + int(order.Uint32(data[24:]))
		records = append(records, log.Record{
			Partition: p, Offset: log.Offset(order.Uint64(data)), Index: log.Index(order.Uint64(data[8:])), Timestamp: int64(order.Uint64(data[16:])),
			Data: data[headerSize:end:end],
		})
		data = data[end:]
	}
	return records, nil
}
