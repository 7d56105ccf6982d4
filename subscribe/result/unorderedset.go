package result

import (
	"bytes"

	"github.com/tidwall/btree"
)

// unorderedSet holds the rows of an unordered result. It returns changes in the order of each row's
// first modification.
type unorderedSet struct {
	published btree.Map[string, []byte] // returned by rows; JSON by id
	pending   map[string][]byte         // unpublished changes; nil: row removed
	order     []string                  // keys of pending, in order of first modification
	bytes     int                       // memory use of published and pending
}

func (s *unorderedSet) accepts(*row) bool { return true }

func (s *unorderedSet) put(r *row) { s.set(r.id, r.json) }

func (s *unorderedSet) remove(id string) { s.set(id, nil) }

func (s *unorderedSet) set(id string, json []byte) {
	before, ok := s.pending[id]
	if !ok {
		s.order = append(s.order, id)
	}
	s.pending[id] = json
	s.bytes += len(json) - len(before)
}

func (s *unorderedSet) reset(int) {
	for _, json := range s.pending {
		s.bytes -= len(json)
	}
	clear(s.pending)
	s.order = s.published.Keys()
	for _, id := range s.order {
		s.pending[id] = nil
	}
}

func (s *unorderedSet) touched() bool { return len(s.order) > 0 }

func (s *unorderedSet) changes() ([]Change, error) {
	var out []Change
	for _, id := range s.order {
		old, _ := s.published.Get(id)
		after := s.pending[id]
		out = appendRowChange(out, old, after)
		s.bytes -= len(old)
		switch {
		case after != nil:
			if _, replaced := s.published.Set(id, after); !replaced {
				s.bytes += len(id) + mapEntryBytes
			}
		case old != nil:
			s.published.Delete(id)
			s.bytes -= len(id) + mapEntryBytes
		}
	}
	clear(s.pending)
	s.order = s.order[:0]
	return out, nil
}

// appendRowChange appends the change from old to after, which are JSON rows, if they differ. A nil
// value means that the row does not exist.
func appendRowChange(out []Change, old, after []byte) []Change {
	if bytes.Equal(old, after) {
		return out
	}
	return append(out, Change{Old: old, New: after, From: -1, To: -1})
}

func (s *unorderedSet) rows() Rows { return unorderedRows{s.published.Copy()} }

func (s *unorderedSet) memory() int { return s.bytes }

// unorderedRows are the rows of an unordered result, by ID.
type unorderedRows struct{ *btree.Map[string, []byte] }

func (r unorderedRows) Diff(now Rows) []Change {
	var out []Change
	a, b := r.Iter(), now.(unorderedRows).Iter()
	old, after := a.First(), b.First()
	for old || after {
		switch {
		case !after || old && a.Key() < b.Key():
			out = appendRowChange(out, a.Value(), nil)
			old = a.Next()
		case !old || b.Key() < a.Key():
			out = appendRowChange(out, nil, b.Value())
			after = b.Next()
		default:
			out = appendRowChange(out, a.Value(), b.Value())
			old, after = a.Next(), b.Next()
		}
	}
	return out
}
