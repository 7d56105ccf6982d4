package result

import "slices"

// edit is the difference between two lists that share most of their rows. Its matching has only the other rows.
type edit struct {
	*matching
	removedAt, addedAt []int // for each of these, the number of shared rows that precede it
}

// maxEdit limits the rows of an edit, whose changes take quadratic time.
const maxEdit = 512

// findEdit compares two lists by the identity of their rows. serial is that of the first. It reports false
// if they share no row, or too few.
func findEdit(before, after []*ListRow, serial uint64) (e edit, ok bool) {
	var removed, added []*ListRow
	shared := 0
	for len(before)+len(after) > 0 && len(removed)+len(added) <= maxEdit {
		switch {
		case len(before) > 0 && len(after) > 0 && before[0] == after[0]:
			before, after, shared = before[1:], after[1:], shared+1
		case len(before) == 0 || len(after) > 0 && after[0].Serial > serial:
			added, e.addedAt, after = append(added, after[0]), append(e.addedAt, shared), after[1:]
		default:
			removed, e.removedAt, before = append(removed, before[0]), append(e.removedAt, shared), before[1:]
		}
	}
	if shared == 0 || len(before)+len(after) > 0 {
		return e, false
	}
	e.matching = match(removed, added)
	return e, true
}

// ordered returns the changes in the order of diffLists. Between two shared rows, those that are already in
// place precede those that have yet to move.
func (e *edit) ordered() (out []Change) {
	for i, r := range slices.Backward(e.before) {
		if !e.kept[i] {
			out = append(out, Change{Old: r.JSON, From: e.removedAt[i] + i, To: -1})
		}
	}
	waiting := e.kept
	for placed, r := range e.after {
		c := Change{New: r.JSON, From: -1, To: e.addedAt[placed] + placed}
		origin := e.origins[placed]
		if origin >= 0 {
			c.Old, c.From, waiting[origin] = e.before[origin].JSON, e.indexOf(origin, placed, waiting), false
		}
		for i, at := range e.removedAt {
			if waiting[i] && at < e.addedAt[placed] {
				c.To++
			}
		}
		if c.From != c.To || !r.equal(e.before[origin]) {
			out = append(out, c)
		}
	}
	return out
}

// indexOf returns the index of a waiting row after some rows have been placed.
func (e *edit) indexOf(origin, placed int, waiting []bool) int {
	index := e.removedAt[origin]
	for _, waits := range waiting[:origin] {
		if waits {
			index++
		}
	}
	for _, at := range e.addedAt[:placed] {
		if at <= e.removedAt[origin] {
			index++
		}
	}
	return index
}
