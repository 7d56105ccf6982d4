package dataflow

import (
	"slices"

	"kalamlog.dev/kalam/materializer/storage"
)

// entryKey returns the key under which a join stores a row. With an Interval, the rows of a group are
// sorted by their time.
func (j *join) entryKey(d *Delta, group []byte) []byte {
	if j.Interval == nil {
		return j.key(d.Port, group, d.ID)
	}
	return append(j.times[d.Port](d).append(j.key(d.Port, group, nil)), d.ID...)
}

// storedKey returns the entryKey of a row, or nil if the join does not store it.
func (j *join) storedKey(d *Delta) []byte {
	if !j.canMatch(d) {
		return nil
	}
	return j.entryKey(d, groupKey(nil, d.Values, j.keys[d.Port]...))
}

// candidates returns the next stored rows of the other input that have a prefix and may match d.
func (j *join) candidates(r *Run, d *Delta, prefix []byte, limit int) []storage.Entry {
	if j.Interval == nil {
		return r.partnersOf(prefix, limit)
	}
	at := j.times[d.Port](d)
	first, last := at.plus(-j.Interval[1-d.Port].Offset), at.plus(j.Interval[d.Port].Offset)
	if at == 0 || at == lastInstant { // no interval changes an infinite time
		first, last = min(first, at), max(last, at)
	}
	from := r.cursor
	if len(from) == 0 {
		from = first.append(nil)
	}
	return r.scan(slices.Concat(prefix, from), (last + 1).append(slices.Clip(prefix)), limit)
}
