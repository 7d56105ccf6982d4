package materializer

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
)

// rowWrite is a draft whose row goes to the state.
type rowWrite struct {
	prefix uint64 // first bytes of the key, in the order of keys
	place  int    // of the draft
}

// writeRows gives the backend's batch the rows of all drafts, each partition in the order of its keys:
// a store that is ordered takes a sorted batch in less time.
func (s *step) writeRows() {
	s.groupRows()
	from := 0
	for _, at := range s.written {
		writes := s.writes[from:at.rows]
		from, at.rows = at.rows, 0
		for _, w := range writes { // in a loop of its own the processor waits for several blocks at once
			if d := &s.drafts[w.place]; d.state != nil {
				s.keys.add(at, d.change.Key)
			}
		}
		slices.SortFunc(writes, s.compareWrites)
		for _, w := range writes {
			if d := &s.drafts[w.place]; d.state == nil {
				s.batch.Delete(at.Name, d.change.Key)
			} else {
				s.batch.Put(at.Name, d.change.Key, d.state)
			}
		}
	}
}

// groupRows fills s.writes with the rows of one partition of s.written after the other. The field rows
// of each says where they end.
func (s *step) groupRows() {
	s.written = s.written[:0]
	for i := range s.drafts {
		if d := &s.drafts[i]; !d.stream {
			if d.part.rows++; d.part.rows == 1 {
				s.written = append(s.written, d.part)
			}
		}
	}
	all := 0
	for _, at := range s.written {
		at.rows, all = all, all+at.rows
	}
	s.writes = slices.Grow(s.writes[:0], all)[:all]
	for i := range s.drafts {
		if d := &s.drafts[i]; !d.stream {
			s.writes[d.part.rows] = rowWrite{keyPrefix(d.change.Key), i}
			d.part.rows++
		}
	}
}

// compareWrites orders by key. Changes of the same key stay in their order.
func (s *step) compareWrites(a, b rowWrite) int {
	if a.prefix != b.prefix {
		return cmp.Compare(a.prefix, b.prefix)
	}
	return cmp.Or(bytes.Compare(s.drafts[a.place].change.Key, s.drafts[b.place].change.Key), cmp.Compare(a.place, b.place))
}

// keyPrefix returns a number that is less for one key than for another only if the key is.
func keyPrefix(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	var first [8]byte
	copy(first[:], key)
	return binary.BigEndian.Uint64(first[:])
}
