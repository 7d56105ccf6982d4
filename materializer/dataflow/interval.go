package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
	"kalamlog.dev/kalam/materializer/storage"
)

// entryKey returns the key under which a join stores a row. With an Interval, the rows of a group are
// sorted by their time.
func (j *join) entryKey(d *delta.Delta, group []byte) []byte {
	if j.Interval == nil {
		return j.key(d.Port, group, d.ID)
	}
	return append(j.times[d.Port](d).Append(j.key(d.Port, group, nil)), d.ID...)
}

// storedKey returns the entryKey of a row, or nil if the join does not store it.
func (j *join) storedKey(d *delta.Delta) []byte {
	if !j.canMatch(d) {
		return nil
	}
	return j.entryKey(d, groupKey(nil, d.Values, j.keys[d.Port]...))
}

// candidates returns the next stored rows of the other input that have a prefix and may match d.
func (j *join) candidates(r *Run, d *delta.Delta, prefix []byte, limit int) []storage.Entry {
	if j.Interval == nil {
		return r.partnersOf(prefix, limit)
	}
	at := j.times[d.Port](d)
	first, last := at.Plus(-j.Interval[1-d.Port].Offset), at.Plus(j.Interval[d.Port].Offset)
	if at == 0 || at == eventtime.Last { // no interval changes an infinite time
		first, last = min(first, at), max(last, at)
	}
	from := r.cursor
	if len(from) == 0 {
		from = first.Append(nil)
	}
	return r.scan(slices.Concat(prefix, from), (last + 1).Append(slices.Clip(prefix)), limit)
}
