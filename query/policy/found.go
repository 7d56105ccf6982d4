package policy

import (
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/result"
)

// found is what a subquery has found. It is immutable once it is complete.
type found struct {
	groups []group // sorted
	nulls  int     // rows in which a value is NULL
}

// group is the rows that have the same values, none of which is NULL.
type group struct {
	values []expr.Value
	rows   int
}

func compareGroups(a, b group) int { return slices.CompareFunc(a.values, b.values, expr.Compare) }

// rows returns the number of rows that were found.
func (f *found) rows() int {
	n := f.nulls
	for _, g := range f.groups {
		n += g.rows
	}
	return n
}

// same reports whether a condition that asks for the values of f is the one that asks for those of g.
func (f *found) same(g *found) bool {
	return (f.nulls > 0) == (g.nulls > 0) && slices.EqualFunc(f.groups, g.groups, func(a, b group) bool { return compareGroups(a, b) == 0 })
}

// renew finds out what has become of the sets that an older Bound was made from, up to the first that
// gives other values: those behind it may ask for something else now. It reports whether all give the
// same. After an error it reports false: who binds the policies then meets it again, and says which
// policy it is about.
func (b *binding) renew(old *Bound) (same bool) {
	for _, s := range old.Sets {
		ends, err := b.ends(s.Table)
		if err != nil {
			return false
		}
		same := true
		if !slices.Equal(ends, s.ends) {
			q := *s.read
			if !b.follow(&q, s.ends, ends) && b.scan(&q) != nil {
				return false
			}
			same = q.found.same(&s.read.found) && (!q.scalar || q.found.rows() <= 1)
			s.read, s.ends = &q, ends
		}
		if b.known = append(b.known, s); !same {
			return false
		}
	}
	return true
}

// maxFollowed is how many changes of a table are read rather than its rows.
const maxFollowed = 10_000

// follow brings what q has found up to date with the changes of its table between two positions, which
// the log has. It reports false if that is not possible, or if the rows are found quickly by a key or
// an index.
func (b *binding) follow(q *subquery, from, to []log.Offset) bool {
	if q.path.Limited() || len(q.programs) == 0 || len(from) != len(to) {
		return false
	}
	changes := 0
	for i := range to {
		if to[i] < from[i] {
			return false
		}
		if changes += int(to[i] - from[i]); changes > maxFollowed {
			return false
		}
	}
	q.found.groups = slices.Clone(q.found.groups) // the old ones are in use
	apply := func(c row.Change) bool { return q.change(c.Old, -1) && q.change(c.New, 1) }
	for i := range to {
		if !b.eachChange(log.Partition{Table: q.of.ID, ID: log.PartitionID(i)}, from[i], to[i], apply) {
			return false
		}
	}
	return len(q.found.groups) <= maxValues
}

// eachChange calls apply for the changes of a partition between two offsets. It reports whether the
// log has all of them and apply has accepted each.
func (b *binding) eachChange(p log.Partition, from, to log.Offset, apply func(row.Change) bool) bool {
	const readBytes = 64 << 10
	for from < to {
		records, err := b.log.Read(p, from, readBytes)
		if err != nil || len(records) == 0 {
			return false
		}
		for _, r := range records {
			if r.Offset == to {
				return true
			}
			if r.Offset != from {
				return false
			}
			from++
			change, err := row.DecodeChange(r)
			if err != nil || !apply(change) {
				return false
			}
		}
	}
	return true
}

// change adds or removes an encoded row, nil for none.
func (q *subquery) change(raw []byte, rows int) bool {
	if raw == nil {
		return true
	}
	row, err := q.of.DecodeRow(raw)
	if err != nil {
		return false
	}
	ok, err := q.matches(&row)
	if err != nil || !ok {
		return err == nil
	}
	values, ok, err := q.valuesOf(&row)
	if err != nil {
		return false
	}
	if !ok {
		q.found.nulls += rows
		return q.found.nulls >= 0
	}
	g := group{values, rows}
	place, known := slices.BinarySearchFunc(q.found.groups, g, compareGroups)
	switch {
	case known:
		g = q.found.groups[place]
		if g.rows += rows; g.rows == 0 {
			q.found.groups = slices.Delete(q.found.groups, place, place+1)
		} else {
			q.found.groups[place] = g
		}
	case rows < 0:
		return false
	default:
		if g.values, err = result.Keep(values); err != nil {
			return false
		}
		q.found.groups = slices.Insert(q.found.groups, place, g)
	}
	return true
}
