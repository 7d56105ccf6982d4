package dataflow

import (
	"bytes"
	"cmp"
	"encoding/binary"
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

func (row *sortedRow) delta() Delta {
	if row.values == nil && row.raw != nil {
		in := codec.Decoder{Src: row.raw}
		row.values = readValues(&in)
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
		n += copy(rows[n:], cancel(same))
	}
	return rows[:n]
}

// cancel adds up the equal ones among the rows of one key.
func cancel(rows []sortedRow) []sortedRow {
	if len(rows) == 1 || len(rows) == 2 && rows[0].raw == nil && rows[1].raw == nil && !SameValues(rows[0].values, rows[1].values) {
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

// sortHandle stands for a row while it is sorted. It is smaller, and has no pointers.
type sortHandle struct {
	high, low uint64 // the first bytes of the key
	place     int
}

// sortByKey is a stable sort.
func sortByKey(rows []sortedRow) {
	if slices.IsSortedFunc(rows, func(a, b sortedRow) int { return bytes.Compare(a.key, b.key) }) {
		return
	}
	handles := make([]sortHandle, len(rows))
	for i := range rows {
		var head [16]byte
		copy(head[:], rows[i].key)
		handles[i] = sortHandle{binary.BigEndian.Uint64(head[:]), binary.BigEndian.Uint64(head[8:]), i}
	}
	slices.SortFunc(handles, func(a, b sortHandle) int {
		switch {
		case a.high != b.high:
			return cmp.Compare(a.high, b.high)
		case a.low != b.low:
			return cmp.Compare(a.low, b.low)
		}
		return cmp.Or(bytes.Compare(rows[a.place].key, rows[b.place].key), a.place-b.place)
	})
	for start := range handles { // follows each cycle of the permutation
		moved, i := rows[start], start
		for from := handles[i].place; from != start; i, from = from, handles[from].place {
			rows[i], handles[i].place = rows[from], i
		}
		rows[i], handles[i].place = moved, i
	}
}
