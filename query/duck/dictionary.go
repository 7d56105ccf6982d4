package duck

import (
	"bytes"
	"encoding/binary"
	"hash/maphash"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/query/duck/internal/vector"
)

const (
	// dictionaryMost is how many texts a dictionary has at most, a quarter of a vector's rows. DuckDB
	// makes use of it if they are less than half.
	dictionaryMost = 512
	// dictionarySlots is a power of two, and leaves half of them free.
	dictionarySlots = 2 * dictionaryMost
)

var textSeed = maphash.MakeSeed()

// dictionary has each text of a vector once. Columns that queries group by have few different ones.
// As a dictionary they take a quarter of the memory, and DuckDB finds the group of a text once, not of
// each row.
type dictionary struct {
	slots [dictionarySlots]uint16 // 1 + the number of a text, where its hash points; 0: free
	texts []text
	long  []byte // as in filled
	null  int    // the number of NULL, which is an empty text besides; -1: there is none
}

// read sets rows to the number that each text of the last vector of c has in the dictionary. It returns
// false if they are too many.
func (d *dictionary) read(c *filled, rows []uint32) bool {
	clear(d.slots[:])
	d.texts, d.long, d.null = d.texts[:0], d.long[:0], -1
	for i := range rows {
		t := vector.At[text](c.data, i)
		switch n := d.null; {
		case !c.nulls.has(i):
			n = d.number(t, c.long)
			if n < 0 {
				return false
			}
			rows[i] = uint32(n)
		case n < 0:
			d.null = len(d.texts)
			d.texts = append(d.texts, text{})
			rows[i] = uint32(d.null)
		default:
			rows[i] = uint32(n)
		}
	}
	return true
}

// number returns the number of a text, which is added if it is new, or -1 if there is no room. The
// bytes of long texts are in long.
func (d *dictionary) number(t *text, long []byte) int {
	b := t.bytes(long)
	slot := maphash.Bytes(textSeed, b) % dictionarySlots
	for ; d.slots[slot] != 0; slot = (slot + 1) % dictionarySlots {
		n := int(d.slots[slot]) - 1
		if bytes.Equal(d.texts[n].bytes(d.long), b) {
			return n
		}
	}
	n := len(d.texts)
	if n >= dictionaryMost {
		return -1
	}
	d.slots[slot] = uint16(n + 1)
	added := *t
	if len(b) > shortText {
		binary.LittleEndian.PutUint64(added[8:], uint64(len(d.long)))
		d.long = append(d.long, b...)
	}
	d.texts = append(d.texts, added)
	return n
}

// bytes returns the bytes of a text whose vector is not complete. Those of long texts are in long.
func (t *text) bytes(long []byte) []byte {
	n := binary.LittleEndian.Uint32(t[:])
	if n <= shortText {
		return t[4:][:n]
	}
	return long[binary.LittleEndian.Uint64(t[8:]):][:n]
}

// pack replaces the last vector, which has n rows, by a dictionary, and reports whether it could.
func (c *filled) pack(n int, d *dictionary) bool {
	if c.varied || c.done > 0 {
		return false
	}
	rows := capi.CreateSelectionVector(capi.IdxT(n))
	defer capi.DestroySelectionVector(&rows)
	if !d.read(c, unsafe.Slice((*uint32)(capi.SelectionVectorGetDataPtr(rows)), n)) {
		c.varied = true
		return false
	}
	size := len(d.texts)
	v := capi.CreateVector(c.logical, capi.IdxT(size))
	texts := filled{data: capi.VectorGetData(v), nulls: nulls{of: v}, long: d.long}
	copy(unsafe.Slice((*text)(texts.data), size), d.texts)
	texts.placeTexts(size)
	if d.null >= 0 {
		texts.nulls.set(d.null)
	}
	c.resize(v, size)
	capi.SliceVector(v, rows, capi.IdxT(n))
	last := &c.vectors[len(c.vectors)-1]
	capi.DestroyVector(last)
	*last = v
	c.bytes += texts.bytes + int64(size)*int64(len(text{})) + int64(n)*int64(unsafe.Sizeof(uint32(0)))
	c.long = c.long[:0]
	return true
}

// resize tells DuckDB how many elements a vector has, which only a chunk can.
func (c *filled) resize(v capi.Vector, size int) {
	if c.chunk.Ptr == nil {
		c.chunk = capi.CreateDataChunk([]capi.LogicalType{c.logical})
	}
	capi.VectorReferenceVector(capi.DataChunkGetVector(c.chunk, 0), v)
	capi.DataChunkSetSize(c.chunk, capi.IdxT(size))
}
