package spill

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"sort"

	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/storage"
)

// run is an immutable list of sorted entries with distinct keys.
type run struct {
	blocks   []bounded
	last     []byte // the highest key
	bytes    int
	filtered bool // the filter has all its keys
}

// bounded is a block with a string that is above all earlier keys, and not above its own.
type bounded struct {
	extent
	low string
}

// tier is the same for runs whose sizes are within the same power of four.
func (r *run) tier() int { return bits.Len(uint(r.bytes)) / 2 }

// find returns the index of the only block that can have key, or -1.
func (r *run) find(key []byte) int {
	return sort.Search(len(r.blocks), func(i int) bool { return r.blocks[i].low > string(key) }) - 1
}

// block holds entries, followed by the offset of each and that of their end, in four bytes each. An entry
// is the length of its key, the key and the value. A nil block is empty.
type block []byte

func (b block) uint32At(at int) int { return int(binary.LittleEndian.Uint32(b[at:])) }

func (b block) count() int {
	if b == nil {
		return 0
	}
	return (len(b)-b.uint32At(len(b)-4))/4 - 1
}

func (b block) entry(i int) storage.Entry {
	at := b.uint32At(len(b)-4) + 4*i
	start, end := b.uint32At(at), b.uint32At(at+4)
	size, n := binary.Uvarint(b[start:])
	split := start + n + int(size)
	return storage.Entry{Key: b[start+n : split : split], Value: b[split:end:end]}
}

// find returns the index of the first entry that is not below key, and whether it has that key.
func (b block) find(key []byte) (int, bool) {
	return sort.Find(b.count(), func(i int) int { return bytes.Compare(key, b.entry(i).Key) })
}

// runWriter writes a run.
type runWriter struct {
	file          *File
	run           run
	low           string
	data, offsets []byte
}

// add appends an entry, and retains its key until the next call.
func (w *runWriter) add(e storage.Entry) {
	const overhead = 12
	if len(w.data)+len(w.offsets)+len(e.Key)+len(e.Value)+overhead > w.file.options.BlockBytes {
		w.flush()
	}
	if len(w.data) == 0 {
		w.low = w.separator(e.Key)
	}
	w.offsets = binary.LittleEndian.AppendUint32(w.offsets, uint32(len(w.data)))
	w.data, w.run.last = append(codec.AppendBytes(w.data, e.Key), e.Value...), e.Key
}

// separator returns the shortest prefix of key that is above the previous key, or the whole first key.
func (w *runWriter) separator(key []byte) string {
	if len(w.run.blocks) == 0 {
		return string(key)
	}
	n := 0
	for n < len(w.run.last) && w.run.last[n] == key[n] {
		n++
	}
	return string(key[:n+1])
}

func (w *runWriter) flush() {
	if len(w.data) == 0 {
		return
	}
	w.data = binary.LittleEndian.AppendUint32(append(w.data, w.offsets...), uint32(len(w.data)))
	w.run.blocks = append(w.run.blocks, bounded{w.file.write(w.data), w.low})
	w.run.bytes += len(w.data)
	w.data, w.offsets = w.data[:0], w.offsets[:0]
}

func (w *runWriter) finish() run {
	w.flush()
	w.run.last = bytes.Clone(w.run.last)
	return w.run
}
