package dataflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// sortedRow is a change in a sorter. Its values are encoded only if they are stored, and decoded only
// when they leave the sorter.
type sortedRow struct {
	key    []byte
	values []datum.Value
	raw    []byte // the encoding of the values, or nil
	weight int64  // the sum for some of the equal rows
}

func (row *sortedRow) delta(r *Run) Delta {
	if row.values == nil && row.raw != nil {
		in := codec.Decoder{Src: row.raw}
		row.values = r.readValues(&in)
		intact(!in.Bad)
	}
	return Delta{ID: row.key, Values: row.values, Weight: row.weight}
}

// firstKey returns the leading rows that have the same key.
func firstKey(rows []sortedRow) []sortedRow {
	n := 1
	for n < len(rows) && bytes.Equal(rows[n].key, rows[0].key) {
		n++
	}
	return rows[:n]
}

// consolidate sorts rows by key, and replaces equal rows by their sum. It works in place.
func consolidate(rows []sortedRow) []sortedRow {
	sortByKey(rows)
	n := 0
	for i := 0; i < len(rows); {
		same := firstKey(rows[i:])
		i += len(same)
		if len(same) > 1 {
			same = cancel(same)
		}
		if n+len(same) < i {
			copy(rows[n:], same)
		}
		n += len(same)
	}
	return rows[:n]
}

// cancel adds up the equal ones among the rows of one key.
func cancel(rows []sortedRow) []sortedRow {
	if len(rows) == 2 && rows[0].raw == nil && rows[1].raw == nil && !SameValues(rows[0].values, rows[1].values) {
		return rows
	}
	for i := range rows {
		if rows[i].raw == nil {
			rows[i].raw = appendValues(nil, rows[i].values)
		}
	}
	slices.SortFunc(rows, func(a, b sortedRow) int { return bytes.Compare(a.raw, b.raw) })
	sums := rows[:1]
	for _, row := range rows[1:] {
		if last := &sums[len(sums)-1]; bytes.Equal(last.raw, row.raw) {
			last.weight += row.weight
		} else {
			sums = append(sums, row)
		}
	}
	return slices.DeleteFunc(sums, func(row sortedRow) bool { return row.weight == 0 })
}

// sortByKey is a stable sort. It sorts numbers, which is much faster than comparing and moving rows.
func sortByKey(rows []sortedRow) {
	if slices.IsSortedFunc(rows, func(a, b sortedRow) int { return bytes.Compare(a.key, b.key) }) {
		return
	}
	placeBits := bits.Len(uint(len(rows)))
	handles, mask := abbreviate(rows, placeBits), uint64(1)<<placeBits-1
	slices.Sort(handles)
	for start, end := 0, 0; start < len(handles); start = end {
		for head := handles[start] &^ mask; end < len(handles) && handles[end]&^mask == head; end++ {
			handles[end] &= mask
		}
		if end > start+1 {
			slices.SortFunc(handles[start:end], func(a, b uint64) int { return cmp.Or(bytes.Compare(rows[a].key, rows[b].key), cmp.Compare(a, b)) })
		}
	}
	for start := range uint64(len(handles)) { // follows each cycle of the permutation
		moved, i := rows[start], start
		for from := handles[i]; from != start; i, from = from, handles[from] {
			rows[i], handles[i] = rows[from], i
		}
		rows[i], handles[i] = moved, i
	}
}

// abbreviate returns a number for each row: the first bytes in which keys differ, and then its place.
func abbreviate(rows []sortedRow, placeBits int) []uint64 {
	var some, differs [32]byte
	copy(some[:], rows[0].key)
	for i := range rows {
		var head [len(some)]byte
		copy(head[:], rows[i].key)
		for j, order := 0, binary.NativeEndian; j < len(head); j += 8 {
			order.PutUint64(differs[j:], order.Uint64(differs[j:])|(order.Uint64(head[j:])^order.Uint64(some[j:])))
		}
	}
	places := make([]int, 0, 8)
	for j, b := range differs {
		if b != 0 && len(places) < (64-placeBits)/8 {
			places = append(places, j)
		}
	}
	handles := make([]uint64, len(rows))
	for i := range rows {
		var head uint64
		for _, j := range places {
			head <<= 8
			if key := rows[i].key; j < len(key) {
				head |= uint64(key[j])
			}
		}
		handles[i] = head<<placeBits | uint64(i)
	}
	return handles
}
