// Package sorter collects any number of changes, and then returns them in key order without those that
// cancel. It is an external merge sort whose heap is the store: each dataflow.Run writes its rows as
// sorted chunks, under their first keys. A merge reads the first chunks, returns the rows that precede
// all other chunks, and writes the rest as chunks that span fewer keys.
package sorter

import (
	"bytes"
	"encoding/binary"
	"iter"
	"sort"
	"sync"

	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/slab"
	"kalamlog.dev/kalam/materializer/storage"
)

// KeyPrefix is the first byte of the keys of all chunks.
const KeyPrefix = 'r'

// Host is what the sorters of one Run share.
type Host struct {
	Store  *apply.Ordered
	Budget *int64 // remaining units of work
	Rows   *int64 // counts the stored rows
	Chunks *int64 // counts the chunks that were ever written
}

// Sorter is used during one Run, and continues in the next from its Spill.
type Sorter struct {
	host   *Host
	spill  *Spill
	rows   []delta.Sorted // in memory
	buffer slab.Buffer[delta.Sorted]
	ready  int   // this many of them are sorted and precede all others
	debt   int64 // the work of the last merge, which is charged once its rows are taken
}

// Spill describes the chunks of a Sorter.
type Spill struct {
	Stored int64  // rows
	From   []byte // the key of the first chunk
}

// The sizes in a sorter.
const (
	chunkBytes  = 2 << 10
	prefixBytes = 9 // KeyPrefix, and the number of the sorter's first chunk

	chunksPerScan = 8
	minMerged     = 32  // chunks
	maxMerged     = 256 // chunks
	unitsPerChunk = 128 // of the budget allow one chunk in a merge
	mergedBytes   = 2 << 20
	rowsPerUnit   = 4
)

// arrays passes large arrays on to other sorters.
var arrays sync.Pool

// New returns a Sorter that has the rows of spill, and updates it.
func New(host *Host, spill *Spill) Sorter { return Sorter{host: host, spill: spill} }

// Close stores the rows that are still in memory.
func (s *Sorter) Close() {
	s.save()
	s.buffer.Release(&arrays)
}

// Add adds a row. Once Take has been called, it must first have returned all rows.
func (s *Sorter) Add(row delta.Sorted) { s.rows = s.buffer.Push(s.rows, row, &arrays) }

// Size returns the number of rows, of which some may cancel.
func (s *Sorter) Size() int64 { return s.spill.Stored + int64(len(s.rows)) }

// Take removes and yields the rows of one key after another while there is budget.
func (s *Sorter) Take() iter.Seq[[]delta.Sorted] {
	return func(yield func([]delta.Sorted) bool) {
		for s.Prepare() {
			if !yield(s.Pop()) {
				return
			}
		}
	}
}

// Prepare makes the first rows ready. It returns false if there are none, or if the budget is spent.
func (s *Sorter) Prepare() bool {
	for *s.host.Budget > 0 && s.Size() > 0 {
		switch {
		case s.ready > 0:
			return true
		case s.debt > 0:
			*s.host.Budget, s.debt = *s.host.Budget-s.debt, 0
		default:
			s.merge()
		}
	}
	return false
}

// First returns the first row, which must be ready.
func (s *Sorter) First() *delta.Sorted { return &s.rows[0] }

// Pop removes and returns the rows of the first key, which must be ready.
func (s *Sorter) Pop() []delta.Sorted {
	rows := delta.FirstKey(s.rows)
	s.rows, s.ready = s.rows[len(rows):], s.ready-len(rows)
	return rows
}

// merge makes the first rows ready, or at least reduces the number of chunks that have the first key.
func (s *Sorter) merge() {
	var bound []byte
	if s.spill.Stored > 0 {
		s.save()
		bound = s.load()
	}
	s.rows = delta.Consolidate(s.rows)
	s.ready = sort.Search(len(s.rows), func(i int) bool { return s.spill.Stored > 0 && bytes.Compare(s.rows[i].Key, bound) >= 0 })
}

// load moves the first chunks to memory, and returns the first key that remains stored, if any does.
func (s *Sorter) load() (bound []byte) {
	end, size := storage.After(s.spill.From[:prefixBytes]), 0
	var highest []byte
	var page []storage.Entry
	for chunks := min(max(*s.host.Budget/unitsPerChunk, minMerged), maxMerged); ; chunks-- {
		if len(page) <= 1 {
			page = s.host.Store.Scan(s.spill.From, end, chunksPerScan+1)
			delta.Intact(len(page) > 0)
		}
		size += len(page[0].Value)
		if last := s.loadChunk(page[0]); bytes.Compare(last, highest) > 0 {
			highest = last
		}
		page = page[1:]
		if len(page) == 0 {
			delta.Intact(s.spill.Stored == 0)
			s.spill.From = nil
			break
		}
		next := codec.Decoder{Src: page[0].Value}
		s.spill.From, bound = page[0].Key, next.Bytes()
		// Rows beyond the budget would only be written again.
		sufficient := bytes.Compare(highest, bound) < 0 && (len(page) == 1 || int64(len(s.rows)) >= *s.host.Budget)
		if sufficient || len(page) == 1 && (chunks <= 1 || size >= mergedBytes) {
			break
		}
	}
	s.debt = 1 + int64(len(s.rows)/rowsPerUnit+size/delta.BytesPerUnit)
	return bound
}

// loadChunk returns the last key of the chunk.
func (s *Sorter) loadChunk(e storage.Entry) []byte {
	for in := (codec.Decoder{Src: e.Value}); len(in.Src) > 0; delta.Intact(!in.Bad) {
		s.Add(delta.Sorted{Key: in.Bytes(), Weight: in.Varint(), Raw: in.Bytes()})
		s.spill.Stored--
		*s.host.Rows--
	}
	s.host.Store.Set(e.Key, nil)
	return s.rows[len(s.rows)-1].Key
}

// save moves the rows from memory to the store. The rows of one key share a chunk.
func (s *Sorter) save() {
	rows := delta.Consolidate(s.rows)
	s.rows, s.ready = nil, 0
	s.spill.Stored += int64(len(rows))
	*s.host.Rows += int64(len(rows))
	var chunk, buf []byte
	for len(rows) > 0 {
		same, before := delta.FirstKey(rows), len(chunk)
		for _, row := range same {
			if row.Raw == nil {
				buf = delta.AppendValues(buf[:0], row.Values)
				row.Raw = buf
			}
			chunk = codec.AppendBytes(binary.AppendVarint(codec.AppendBytes(chunk, row.Key), row.Weight), row.Raw)
		}
		if len(chunk) > chunkBytes && before > 0 {
			s.saveChunk(bytes.Clone(chunk[:before]))
			chunk = append(chunk[:0], chunk[before:]...)
		}
		rows = rows[len(same):]
	}
	if len(chunk) > 0 {
		s.saveChunk(chunk)
	}
}

// saveChunk starts a new prefix if the sorter has no chunks, so that no scan meets deleted keys.
func (s *Sorter) saveChunk(chunk []byte) {
	*s.host.Chunks++
	key := binary.BigEndian.AppendUint64(append(make([]byte, 0, 48), KeyPrefix), uint64(*s.host.Chunks))
	copy(key, s.spill.From)
	in := codec.Decoder{Src: chunk}
	key = binary.BigEndian.AppendUint64(appendDelimited(key, in.Bytes()), uint64(*s.host.Chunks))
	if len(s.spill.From) == 0 || bytes.Compare(key, s.spill.From) < 0 {
		s.spill.From = key
	}
	s.host.Store.Set(key, chunk)
}

// appendDelimited appends bytes that sort like key, whatever follows them: groups of eight bytes,
// padded with zeros, each followed by the number of bytes that it uses.
func appendDelimited(dst, key []byte) []byte {
	for {
		var group [8]byte
		n := copy(group[:], key)
		dst, key = append(append(dst, group[:]...), byte(n)), key[n:]
		if n < len(group) {
			return dst
		}
	}
}
