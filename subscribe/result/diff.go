package result

import (
	"bytes"
	"slices"
	"sort"
)

// diffLists returns the changes that transform before into after when they are applied in order.
// Deletes come first, in descending index order. Inserts, updates and moves follow in ascending
// order. The number of moves is minimal.
func diffLists(before, after []*row) []Change {
	indexes := make(map[string]int, len(before)) // index in before, by row ID
	for i, r := range before {
		indexes[r.id] = i
	}
	kept := make(map[string]bool, len(after))
	var common []int // indexes in before of the retained rows, in the order of after
	for _, r := range after {
		if i, ok := indexes[r.id]; ok {
			kept[r.id] = true
			common = append(common, i)
		}
	}
	var out []Change
	list := slices.Clone(before)
	for i, r := range slices.Backward(before) {
		if !kept[r.id] {
			out = append(out, Change{Old: r.json, From: i, To: -1})
			list = slices.Delete(list, i, i+1)
		}
	}
	fixed := longestIncreasing(common)
	at := -1 // index in list of the row that was placed last
	for _, r := range after {
		index, known := indexes[r.id]
		switch {
		case !known:
			at++
			list = slices.Insert(list, at, r)
			out = append(out, Change{New: r.json, From: -1, To: at})
		case len(fixed) > 0 && fixed[0] == index:
			fixed = fixed[1:]
			at = indexOfRow(list, r.id, at+1)
			if !bytes.Equal(list[at].json, r.json) {
				out = append(out, Change{Old: list[at].json, New: r.json, From: at, To: at})
			}
		default:
			from := indexOfRow(list, r.id, 0)
			old := list[from]
			list = slices.Delete(list, from, from+1)
			if from > at {
				at++
			}
			list = slices.Insert(list, at, r)
			out = append(out, Change{Old: old.json, New: r.json, From: from, To: at})
		}
	}
	return out
}

// indexOfRow returns the index of the row with the given id. The row must be in list[start:].
func indexOfRow(list []*row, id string, start int) int {
	return start + slices.IndexFunc(list[start:], func(r *row) bool { return r.id == id })
}

// longestIncreasing returns a longest increasing subsequence of distinct numbers.
func longestIncreasing(numbers []int) []int {
	// ends[k] is the index of the least number that ends an increasing subsequence of length k+1.
	var ends []int
	// previous[i] is the index of the predecessor of numbers[i] in the subsequence that it ends.
	previous := make([]int, len(numbers))
	for i, n := range numbers {
		length := sort.Search(len(ends), func(k int) bool { return numbers[ends[k]] > n })
		previous[i] = -1
		if length > 0 {
			previous[i] = ends[length-1]
		}
		if length == len(ends) {
			ends = append(ends, i)
		} else {
			ends[length] = i
		}
	}
	out := make([]int, len(ends))
	if len(ends) == 0 {
		return out
	}
	for k, i := len(ends)-1, ends[len(ends)-1]; k >= 0; k, i = k-1, previous[i] {
		out[k] = numbers[i]
	}
	return out
}
