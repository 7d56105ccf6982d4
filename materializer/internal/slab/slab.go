// Package slab allocates many small slices together.
package slab

// maxChunk is the number of elements after which chunks stop growing.
const maxChunk = 512

// Of hands out parts of chunks that grow with use. It never reuses memory, but each part keeps its
// chunk alive. The zero value is ready to use.
type Of[T any] struct {
	chunk []T
	used  int
}

// Make is like make([]T, n).
func (s *Of[T]) Make(n int) []T {
	if s.used+n > len(s.chunk) || s.chunk == nil {
		s.chunk, s.used = make([]T, max(n, min(2*len(s.chunk), maxChunk))), 0
	}
	s.used += n
	return s.chunk[s.used-n : s.used : s.used]
}

// Clone returns a copy of part that is not nil.
func (s *Of[T]) Clone(part []T) []T { return append(s.Make(len(part))[:0], part...) }
