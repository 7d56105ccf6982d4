package matview

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/storage"
)

// selection is a range of the entries of a path that includes all rows that a backfill needs. The zero
// selection is the whole table.
type selection struct {
	path
	storage.Range
	score   int  // higher if the range is probably smaller
	ordered bool // each entry is Start followed by a primary key
}

// selections returns the range of the primary key that the filter of the source allows, and the best
// range of any path.
func (in *Input) selections(program *dataflow.Program) (primary, best selection) {
	limits := map[int]dataflow.Restriction{}
	for _, r := range program.Restrictions(in.port) {
		limits[in.places[r.Column]] = r
	}
	if len(limits) == 0 || in.byOffset() {
		return primary, best
	}
	for _, p := range pathsOf(in.Table) {
		s := p.within(limits)
		if s.score > best.score || s.score == best.score && s.ordered && best.index != nil {
			best = s
		}
		if s.score > primary.score && p.key == nil && p.index == nil {
			primary = s
		}
	}
	return primary, best
}

// within returns the entries of p that satisfy the limits of columns of the schema.
func (p *path) within(limits map[int]dataflow.Restriction) selection {
	var low, high []datum.Value
	fixed := true
	for i := 0; fixed && i < len(p.columns); i++ {
		r := limits[p.columns[i]]
		if !r.Low.IsNull() {
			low = append(low, r.Low)
		}
		if !r.High.IsNull() {
			high = append(high, r.High)
		}
		fixed = !r.Low.IsNull() && !r.High.IsNull() && datum.CompareSame(r.Low, r.High) == 0
	}
	if p.key != nil && !fixed { // it lacks the rows with NULL in any column
		return selection{}
	}
	s := selection{path: *p, score: len(low) + len(high), ordered: fixed && !p.unique && !p.leading}
	s.Start, s.End = p.prefix(low), storage.After(p.prefix(high))
	if fixed && p.unique {
		s.score += 2 * catalog.MaxIndexedColumns
	}
	return s
}

// minSorted is the number of index entries that a backfill may sort in addition to one for each unit.
const minSorted = 64

// candidates are rows of a selection in the order of their keys.
type candidates struct {
	rows []located // those of a unique or foreign key are of all partitions
	more bool      // others may follow
}

// candidates returns the next rows of an index or key from the cursor on. ok is false if it cannot
// order them within the budget.
func (u *update) candidates(t *catalog.Table, s *selection, c *Cursor, budget int64) (found candidates, ok bool, err error) {
	var entries *apply.Ordered
	switch {
	case s.index != nil:
		entries = u.feature.step.Entries(t, s.index, c.Partition)
	case s.key != nil:
		entries = u.feature.step.Ordered(statekey.Key(t.ID, s.key.ID))
	default:
		return found, false, nil
	}
	start, limit := s.Start, int(minSorted+budget)
	if s.ordered {
		start, limit = slices.Concat(start, c.Key), int(1+budget/unitsPerRow)
	}
	page := entries.Scan(start, s.End, limit)
	found.more = len(page) == limit
	if found.more && !s.ordered || !dataflow.IsLookedUp(c.Key) {
		return found, false, entries.Err()
	}
	for _, e := range page {
		l := located{partition: c.Partition}
		if s.key != nil {
			at := t.Holder(e.Value)
			l = located{partition: at.Partition.ID, key: []byte(at.Key)}
		} else {
			l.key, _, err = catalog.KeyOfEntry(e)
		}
		if err != nil || !dataflow.IsLookedUp(l.key) { // long keys may be out of order
			return found, false, err
		}
		found.rows = append(found.rows, l)
	}
	found.rows = inKeyOrder(found.rows, c.Key)
	return found, true, entries.Err()
}

// inKeyOrder sorts rows, and removes those before a key.
func inKeyOrder(rows []located, from []byte) []located {
	rows = slices.DeleteFunc(rows, func(l located) bool { return bytes.Compare(l.key, from) < 0 })
	slices.SortFunc(rows, func(a, b located) int { return bytes.Compare(a.key, b.key) })
	return rows
}
