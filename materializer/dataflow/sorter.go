package dataflow

import (
	"bytes"
	"encoding/binary"
	"iter"
	"sort"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/slab"
	"kalamlog.dev/kalam/materializer/storage"
)

// sorter collects any number of changes, and then returns them in key order without those that
// cancel. It is an external merge sort whose heap is the store: each Run writes its rows as sorted
// chunks, under their first keys. A merge reads the first chunks, returns the rows that precede all
// other chunks, and writes the rest as chunks that span fewer keys.
type sorter struct {
	*spill
	rows   []delta.Sorted // in memory
	buffer slab.Buffer[delta.Sorted]
	ready  int   // this many of them are sorted and precede all others
	debt   int64 // the work of the last merge, which is charged once its rows are taken
}

// spill describes the chunks of a sorter.
type spill struct {
	stored int64  // rows
	from   []byte // the key of the first chunk
}

// The sizes in a sorter.
const (
	sortedChunkBytes = 2 << 10
	spillPrefixBytes = 9 // keySorted, and the number of the sorter's first chunk

	chunksPerScan = 8
	minMerged     = 32  // chunks
	maxMerged     = 256 // chunks
	unitsPerChunk = 128 // of the budget allow one chunk in a merge
	mergedBytes   = 2 << 20
	rowsPerUnit   = 4
)

// sortersOf returns the two sorters of a slot.
func (r *Run) sortersOf(number int) (first, second *sorter) {
	pair := r.sorters[number]
	if pair == nil {
		spills := &r.slots[number].spills
		pair = &[2]sorter{{spill: &spills[0]}, {spill: &spills[1]}}
		r.sorters[number] = pair
	}
	return &pair[0], &pair[1]
}

// saveSorters stores the rows that are still in memory.
func (r *Run) saveSorters() {
	for _, pair := range r.sorters {
		for i := 0; pair != nil && i < len(pair); i++ {
			pair[i].save(r)
			pair[i].buffer.Release(&sortedArrays)
		}
	}
}

// add adds a row. Once take has been called, it must first have returned all rows.
func (s *sorter) add(row delta.Sorted) { s.rows = s.buffer.Push(s.rows, row, &sortedArrays) }

func (s *sorter) size() int64 { return s.stored + int64(len(s.rows)) }

// take removes and yields the rows of one key after another while there is budget.
func (s *sorter) take(r *Run) iter.Seq[[]delta.Sorted] {
	return func(yield func([]delta.Sorted) bool) {
		for s.prepare(r) {
			if !yield(s.pop()) {
				return
			}
		}
	}
}

// prepare makes the first rows ready. It returns false if there are none, or if the budget is spent.
func (s *sorter) prepare(r *Run) bool {
	for r.budget > 0 && s.size() > 0 {
		switch {
		case s.ready > 0:
			return true
		case s.debt > 0:
			r.budget, s.debt = r.budget-s.debt, 0
		default:
			s.merge(r)
		}
	}
	return false
}

// pop removes and returns the rows of the first key, which must be ready.
func (s *sorter) pop() []delta.Sorted {
	rows := delta.FirstKey(s.rows)
	s.rows, s.ready = s.rows[len(rows):], s.ready-len(rows)
	return rows
}

// merge makes the first rows ready, or at least reduces the number of chunks that have the first key.
func (s *sorter) merge(r *Run) {
	var bound []byte
	if s.stored > 0 {
		s.save(r)
		bound = s.load(r)
	}
	s.rows = delta.Consolidate(s.rows)
	s.ready = sort.Search(len(s.rows), func(i int) bool { return s.stored > 0 && bytes.Compare(s.rows[i].Key, bound) >= 0 })
}

// load moves the first chunks to memory, and returns the first key that remains stored, if any does.
func (s *sorter) load(r *Run) (bound []byte) {
	end, size := storage.After(s.from[:spillPrefixBytes]), 0
	var highest []byte
	var page []storage.Entry
	for chunks := min(max(r.budget/unitsPerChunk, minMerged), maxMerged); ; chunks-- {
		if len(page) <= 1 {
			page = r.store.Scan(s.from, end, chunksPerScan+1)
			intact(len(page) > 0)
		}
		size += len(page[0].Value)
		if last := s.loadChunk(r, page[0]); bytes.Compare(last, highest) > 0 {
			highest = last
		}
		page = page[1:]
		if len(page) == 0 {
			intact(s.stored == 0)
			s.from = nil
			break
		}
		next := codec.Decoder{Src: page[0].Value}
		s.from, bound = page[0].Key, next.Bytes()
		// Rows beyond the budget would only be written again.
		sufficient := bytes.Compare(highest, bound) < 0 && (len(page) == 1 || int64(len(s.rows)) >= r.budget)
		if sufficient || len(page) == 1 && (chunks <= 1 || size >= mergedBytes) {
			break
		}
	}
	s.debt = 1 + int64(len(s.rows)/rowsPerUnit+size/delta.BytesPerUnit)
	return bound
}

// loadChunk returns the last key of the chunk.
func (s *sorter) loadChunk(r *Run, e storage.Entry) []byte {
	for in := (codec.Decoder{Src: e.Value}); len(in.Src) > 0; intact(!in.Bad) {
		s.add(delta.Sorted{Key: in.Bytes(), Weight: in.Varint(), Raw: in.Bytes()})
		s.stored--
		r.Staged--
	}
	r.store.Set(e.Key, nil)
	return s.rows[len(s.rows)-1].Key
}

// save moves the rows from memory to the store. The rows of one key share a chunk.
func (s *sorter) save(r *Run) {
	rows := delta.Consolidate(s.rows)
	s.rows, s.ready = nil, 0
	s.stored += int64(len(rows))
	r.Staged += int64(len(rows))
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
		if len(chunk) > sortedChunkBytes && before > 0 {
			s.saveChunk(r, bytes.Clone(chunk[:before]))
			chunk = append(chunk[:0], chunk[before:]...)
		}
		rows = rows[len(same):]
	}
	if len(chunk) > 0 {
		s.saveChunk(r, chunk)
	}
}

// saveChunk starts a new prefix if the sorter has no chunks, so that no scan meets deleted keys.
func (s *sorter) saveChunk(r *Run, chunk []byte) {
	r.chunks++
	key := binary.BigEndian.AppendUint64(append(make([]byte, 0, 48), keySorted), uint64(r.chunks))
	copy(key, s.from)
	in := codec.Decoder{Src: chunk}
	key = binary.BigEndian.AppendUint64(appendDelimited(key, in.Bytes()), uint64(r.chunks))
	if len(s.from) == 0 || bytes.Compare(key, s.from) < 0 {
		s.from = key
	}
	r.store.Set(key, chunk)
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

// deltaOf decodes a row that leaves a sorter.
func (r *Run) deltaOf(row *delta.Sorted) delta.Delta {
	if row.Values == nil && row.Raw != nil {
		in := codec.Decoder{Src: row.Raw}
		row.Values = r.readValues(&in)
		intact(!in.Bad)
	}
	return delta.Delta{ID: row.Key, Values: row.Values, Weight: row.Weight}
}
