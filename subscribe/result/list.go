package result

import (
	"bytes"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// List is the result of an execution. Its rows have no known key, and need not be distinct. It may share rows
// with the List from which it was made.
type List struct {
	Rows    []*ListRow
	Ordered bool
	Serial  uint64 // the highest one of its rows
}

// ListRow is a row of a List.
type ListRow struct {
	JSON []byte
	Key  []byte // probably identifies the row

	Serial uint64        // is higher for the rows of later executions
	Digest uint64        // of JSON, or 0; it is left to the owner of the list
	Order  []datum.Value // the values of ORDER BY, if they are known
}

func (r *ListRow) equal(other *ListRow) bool { return r == other || bytes.Equal(r.JSON, other.JSON) }

// maxShifts limits the work of diffLists, which shifts the rows that follow each insert, delete and move.
const maxShifts = 1 << 26

// Diff returns the changes from l to now. Equal rows correspond to each other. Of the others, those with
// the same Key make an update.
func (l List) Diff(now List) []Change {
	before, after, skipped := l.Rows, now.Rows, 0
	for len(before) > 0 && len(after) > 0 && before[0].equal(after[0]) {
		before, after, skipped = before[1:], after[1:], skipped+1
	}
	for len(before) > 0 && len(after) > 0 && before[len(before)-1].equal(after[len(after)-1]) {
		before, after = before[:len(before)-1], after[:len(after)-1]
	}
	var changes []Change
	switch e, ok := findEdit(before, after, l.Serial); {
	case ok && now.Ordered:
		changes = e.ordered()
	case ok:
		return e.unordered()
	case now.Ordered:
		changes = match(before, after).ordered()
	default:
		return match(before, after).unordered()
	}
	for i := range changes {
		for _, index := range []*int{&changes[i].From, &changes[i].To} {
			if *index >= 0 {
				*index += skipped
			}
		}
	}
	return changes
}

// matching tells which rows of two lists correspond to each other.
type matching struct {
	before, after []*ListRow
	origins       []int  // for each row of after, its index in before, or -1
	kept          []bool // for each row of before, whether it is in origins
}

func match(before, after []*ListRow) *matching {
	m := &matching{before: before, after: after, origins: slices.Repeat([]int{-1}, len(after)), kept: make([]bool, len(before))}
	if len(before) > 0 && len(after) > 0 {
		m.pair(func(r *ListRow) []byte { return r.JSON })
		m.pair(func(r *ListRow) []byte { return r.Key })
	}
	return m
}

// pair matches the remaining rows that have the same value.
func (m *matching) pair(value func(*ListRow) []byte) {
	free := map[string][]int{}
	for i, r := range m.before {
		if !m.kept[i] {
			free[string(value(r))] = append(free[string(value(r))], i)
		}
	}
	for i, r := range m.after {
		if found := free[string(value(r))]; m.origins[i] < 0 && len(found) > 0 {
			m.origins[i], m.kept[found[0]], free[string(value(r))] = found[0], true, found[1:]
		}
	}
}

func (m *matching) unordered() (out []Change) {
	for i, r := range m.before {
		if !m.kept[i] {
			out = appendRowChange(out, r.JSON, nil)
		}
	}
	for i, r := range m.after {
		var old []byte
		if from := m.origins[i]; from >= 0 {
			old = m.before[from].JSON
		}
		out = appendRowChange(out, old, r.JSON)
	}
	return out
}

func (m *matching) ordered() []Change {
	common := slices.DeleteFunc(slices.Clone(m.origins), func(from int) bool { return from < 0 })
	all := len(m.before) + len(m.after) - len(common)
	replace := (all-len(longestIncreasing(common)))*all > maxShifts // deleting and appending all rows shifts none
	before, after := make([]*row, len(m.before)), make([]*row, len(m.after))
	for i, r := range m.before {
		before[i] = &row{id: strconv.Itoa(i), json: r.JSON}
	}
	for i, r := range m.after {
		after[i] = &row{json: r.JSON}
		if from := m.origins[i]; from >= 0 && !replace {
			after[i].id = before[from].id
		}
	}
	return diffLists(before, after)
}
