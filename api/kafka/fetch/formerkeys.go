package fetch

import (
	"bytes"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// After a change of the primary key, the copy repeats all rows with their new keys. A consumer must first
// remove their former keys. These tombstones are not stored: the partition of the predecessor is read a
// second time, at the offsets that follow its end, and the last change of each row gives one.

// formerKeysOf returns the stretch with the tombstones of a predecessor of t. There is none if an earlier
// release has left no offsets for it.
func formerKeysOf(c *catalog.Catalog, t *catalog.Table, p *catalog.Predecessor, number log.PartitionID) (stretch, bool) {
	if p.Interim || int(number) >= len(p.Ends) {
		return stretch{}, false
	}
	old, end := c.DroppedTable(p.Table), p.Ends[number]
	s := stretch{partition: log.Partition{Table: p.Table, ID: number}, keyed: p.Table, removedAt: p.Until}
	if old == nil { // the tombstones are lost, and openStretch reports that
		s.from, s.end = end, min(p.Copied[number], t.FirstOffset)
		return s, end > 0 && !endedEmpty(t, p.Table)
	}
	s.from, s.end, s.shift = old.FirstOffset, end, end-old.FirstOffset
	return s, end > old.FirstOffset && end+s.shift <= c.FirstOffset(old.Dropped.Successor)
}

// endedEmpty reports whether a predecessor of t is known to have had no rows when it was replaced.
func endedEmpty(t *catalog.Table, id log.TableID) bool {
	first := t.FirstOffset // of the successor of p
	for _, p := range slices.Backward(t.Predecessors) {
		if len(p.Copied) == 0 || slices.Max(p.Copied) != first {
			return false
		}
		if !p.Interim || slices.Min(p.Ends) != slices.Max(p.Ends) {
			return p.Table == id
		}
		first = p.Ends[0] // a copy that ends here had no later deletion, so it was empty too
	}
	return false
}

// toTombstone converts c to the removal of its key, and reports whether the consumer needs that.
func (f *fetcher) toTombstone(p *fetchPartition, c *row.Change) (bool, error) {
	if c.New == nil {
		return false, nil
	}
	s := p.succession
	last, _, err := f.s.o.Materializer.Row(s.keyTable, s.partition.ID, c.Key)
	if err != nil || last.Version != c.Offset {
		return false, exceptMissing(err)
	}
	// A tombstone for a key that remains could arrive after its row, which may be in another partition.
	if at, valid := equalKey(s.keyTable, s.latest.Table, c.Key, s.latest.Format != ""); valid {
		_, _, err := f.s.o.Materializer.Row(s.latest.Table, at.Partition.ID, []byte(at.Key))
		if !problem.Is(err, problem.KeyNotFound) {
			return false, err
		}
	}
	c.New, c.Timestamp = nil, s.removedAt
	return true, nil
}

func exceptMissing(err error) error {
	if problem.Is(err, problem.KeyNotFound) {
		return nil
	}
	return err
}

// equalKey returns the address in to whose record key equals that of an encoded key of from, if there can
// be one. named tells that record keys have the names of their columns.
func equalKey(from, to *catalog.Table, key []byte, named bool) (none mutation.Address, valid bool) {
	old, s := from.Schema(), to.Schema()
	values, err := row.DecodeKey(old, key)
	if err != nil || len(values) != len(s.Key) {
		return none, false
	}
	for i, v := range values {
		column := &s.Columns[s.Key[i]]
		values[i], err = datum.CastForColumn(v, column.Type)
		if err != nil || named && column.Name != old.Columns[old.Key[i]].Name ||
			!bytes.Equal(datum.AppendJSON(nil, v), datum.AppendJSON(nil, values[i])) {
			return none, false
		}
	}
	m, err := to.KeyMutation(mutation.Check, values)
	return m.Address(), err == nil
}
