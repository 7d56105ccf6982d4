// Package slab allocates many small slices together.
package slab

import "sync"

// maxChunk is the number of elements after which chunks stop growing.
const maxChunk = 512

// maxRecycled limits the chunks that an Of keeps alive until Release.
const maxRecycled = 256

// Of hands out parts of chunks that grow with use. Each part keeps its chunk alive.
// The zero value is ready to use.
type Of[T any] struct {
	Pool *sync.Pool // of chunks; nil: memory is never reused

	chunk []T
	used  int
	taken []*[maxChunk]T
}

// Make is like make([]T, n).
func (s *Of[T]) Make(n int) []T {
	if s.used+n > len(s.chunk) || s.chunk == nil {
		s.chunk, s.used = s.newChunk(max(n, min(2*len(s.chunk), maxChunk))), 0
	}
	s.used += n
	return s.chunk[s.used-n : s.used : s.used]
}

// Clone returns a copy of part that is not nil.
func (s *Of[T]) Clone(part []T) []T { return append(s.Make(len(part))[:0], part...) }

func (s *Of[T]) newChunk(n int) []T {
	if s.Pool == nil || n > maxChunk || len(s.taken) == maxRecycled {
		return make([]T, n)
	}
	chunk, ok := s.Pool.Get().(*[maxChunk]T)
	if !ok {
		chunk = new([maxChunk]T)
	}
	s.taken = append(s.taken, chunk)
	return chunk[:]
}

// Release invalidates all parts, and resets s to the zero value.
func (s *Of[T]) Release() {
	for _, chunk := range s.taken {
		if &chunk[0] == &s.chunk[0] { // often only a few elements are used
			clear(chunk[:s.used])
		} else {
			clear(chunk[:])
		}
		s.Pool.Put(chunk)
	}
	*s = Of[T]{}
}

// Lists reuses the arrays of slices. The zero value is ready to use, and safe for concurrent use.
type Lists[T any] struct{ pool sync.Pool }

// maxList is the largest capacity that Lists keeps.
const maxList = 1 << 15

// Take returns an empty slice.
func (l *Lists[T]) Take() []T {
	if list, ok := l.pool.Get().(*[]T); ok {
		return (*list)[:0]
	}
	return nil
}

// Release ends the use of list.
func (l *Lists[T]) Release(list []T) {
	if cap(list) > 0 && cap(list) <= maxList {
		clear(list)
		l.pool.Put(&list)
	}
}
