package storage

import (
	"bytes"
	"slices"
)

const (
	minSweepKeys = 16
	skipsPerKey  = 4 // a lookup costs about as much as skipping this many entries
)

// Sweep looks up ascending keys with scans, which is faster if the keys are close together. It never
// scans a range twice, because a scan may pass any number of deleted entries. The zero value is ready.
type Sweep struct {
	ends map[PartitionName][]byte
}

// Values is like the function Values for as many of the first keys as are worth a scan.
func (s *Sweep) Values(r Reader, p PartitionName, keys [][]byte, each func(i int, value []byte)) error {
	if len(keys) < minSweepKeys || bytes.Compare(keys[0], s.ends[p]) < 0 || !slices.IsSortedFunc(keys, bytes.Compare) {
		return nil
	}
	if s.ends == nil {
		s.ends = map[PartitionName][]byte{}
	}
	s.ends[p] = slices.Concat(keys[len(keys)-1], []byte{0})
	next, entries := 0, 0
	for e, err := range r.Scan(p, Range{Start: keys[0], End: s.ends[p]}) {
		if entries++; err != nil || entries > skipsPerKey*(next+minSweepKeys) {
			return err
		}
		for ; next < len(keys) && bytes.Compare(keys[next], e.Key) < 0; next++ {
			each(next, nil)
		}
		if e.Value == nil {
			e.Value = []byte{}
		}
		for ; next < len(keys) && bytes.Equal(keys[next], e.Key); next++ {
			each(next, e.Value)
		}
	}
	for ; next < len(keys); next++ {
		each(next, nil)
	}
	return nil
}
