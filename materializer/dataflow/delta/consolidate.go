package delta

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Sorted is a change in a sorter. Its values are encoded only if they are stored, and decoded only
// when they leave the sorter.
type Sorted struct {
	Key    []byte
	Values []datum.Value
	Raw    []byte // the encoding of the values, or nil
	Weight int64  // the sum for some of the equal rows
}

// FirstKey returns the leading rows that have the same key.
func FirstKey(rows []Sorted) []Sorted {
	n := 1
	for n < len(rows) && bytes.Equal(rows[n].Key, rows[0].Key) {
		n++
	}
	return rows[:n]
}

// Consolidate sorts rows by key, and replaces equal rows by their sum. It works in place.
func Consolidate(rows []Sorted) []Sorted {
	sortByKey(rows)
	n := 0
	for i := 0; i < len(rows); {
		same := FirstKey(rows[i:])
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
func cancel(rows []Sorted) []Sorted {
	if len(rows) == 2 && rows[0].Raw == nil && rows[1].Raw == nil && !SameValues(rows[0].Values, rows[1].Values) {
		return rows
	}
	for i := range rows {
		if rows[i].Raw == nil {
			rows[i].Raw = AppendValues(nil, rows[i].Values)
		}
	}
	slices.SortFunc(rows, func(a, b Sorted) int { return bytes.Compare(a.Raw, b.Raw) })
	sums := rows[:1]
	for _, row := range rows[1:] {
		if last := &sums[len(sums)-1]; bytes.Equal(last.Raw, row.Raw) {
			last.Weight += row.Weight
		} else {
			sums = append(sums, row)
		}
	}
	return slices.DeleteFunc(sums, func(row Sorted) bool { return row.Weight == 0 })
}

// sortByKey is a stable sort. It sorts numbers, which is much faster than comparing and moving rows.
func sortByKey(rows []Sorted) {
	if slices.IsSortedFunc(rows, func(a, b Sorted) int { return bytes.Compare(a.Key, b.Key) }) {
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
			slices.SortFunc(handles[start:end], func(a, b uint64) int { return cmp.Or(bytes.Compare(rows[a].Key, rows[b].Key), cmp.Compare(a, b)) })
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
func abbreviate(rows []Sorted, placeBits int) []uint64 {
	var some, differs [32]byte
	copy(some[:], rows[0].Key)
	for i := range rows {
		var head [len(some)]byte
		copy(head[:], rows[i].Key)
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
			if key := rows[i].Key; j < len(key) {
				head |= uint64(key[j])
			}
		}
		handles[i] = head<<placeBits | uint64(i)
	}
	return handles
}
