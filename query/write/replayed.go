package write

import (
	"slices"

	"kalamlog.dev/kalam/materializer"
)

// realign assigns the outcome of an earlier request to the statements of its repetition. The log
// remembers one result for each mutation, and a statement that looks for its rows may find another
// number of them now. The assignment is exact if there is one such statement, or if each is
// followed by a write to another table. Otherwise rows may be counted for a neighbouring statement.
func realign(results []heldResult, applied []materializer.Applied) {
	var writes []*heldResult
	fixed := 0 // mutations of the statements that name their rows and are not assigned yet
	for i := range results {
		if r := &results[i]; r.write {
			if writes = append(writes, r); !r.found {
				fixed += r.to - r.from
			}
		}
	}
	at, last := 0, -1
	for i, r := range writes {
		if r.found {
			last = i
		}
	}
	for i, r := range writes {
		n := r.to - r.from
		left := applied[min(at, len(applied)):]
		switch most := max(len(left)-fixed, 0); {
		case !r.found:
			fixed -= n
		case i == last:
			n = most
		case writes[i+1].table.ID != r.table.ID:
			n = leading(left[:most], r.table)
		default:
			n = min(n, most)
		}
		r.from, r.to = at, at+n
		at += n
	}
}

// leading returns how many of the first results are changes of t or were skipped.
func leading(applied []materializer.Applied, t *materializer.Table) int {
	n := slices.IndexFunc(applied, func(a materializer.Applied) bool { return a.Done && a.Partition.Table != t.ID })
	if n < 0 {
		return len(applied)
	}
	return n
}
