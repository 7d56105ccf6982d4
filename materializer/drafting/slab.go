package drafting

import "slices"

// slabBytes is the maximum size of one allocation by a slab.
const slabBytes = 32 << 10

// slab provides memory for the many small encodings of one request, which have similar lifetimes.
// An encoder appends to free, which has length zero, and passes the result to keep.
type slab struct {
	free []byte
	kept int // number of encodings so far
}

// keep reserves b and returns it; nothing may be appended to it afterwards. The first few encodings
// are allocated individually, because most requests have no others.
func (s *slab) keep(b []byte) []byte {
	if cap(b) == cap(s.free) { // b is within free, because append did not reallocate
		s.free = s.free[len(b):len(b)]
	} else if s.kept > 2 && len(b) < slabBytes/8 {
		s.free = make([]byte, 0, min(slabBytes, s.kept*len(b)))
	}
	s.kept++
	return slices.Clip(b)
}
