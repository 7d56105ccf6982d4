package catalog

import "slices"

// slabBytes is the most that a slab takes from the heap at a time.
const slabBytes = 32 << 10

// slab is memory for the many small encodings of one request, which live about as long as each
// other. Whoever encodes appends to free, which is empty, and hands the result to keep.
type slab struct {
	free []byte
	kept int // encodings so far
}

// keep returns b, which nothing will be appended to any more. The first encodings have memory of
// their own: most requests have no others.
func (s *slab) keep(b []byte) []byte {
	if cap(b) == cap(s.free) { // b lies in free, or it would have grown
		s.free = s.free[len(b):len(b)]
	} else if s.kept > 2 && len(b) < slabBytes/8 {
		s.free = make([]byte, 0, min(slabBytes, s.kept*len(b)))
	}
	s.kept++
	return slices.Clip(b)
}
