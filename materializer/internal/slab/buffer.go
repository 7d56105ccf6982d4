package slab

import "sync"

// minPooled is the length from which an array is worth keeping.
const minPooled = 64

// Buffer owns the array of a list that grows at its end and is consumed from its start.
type Buffer[T any] struct {
	array []T // up to the last element that was ever used
}

// Push appends an element to list, which must be nil or a part of the last result. It may overwrite
// the elements that were removed from list.
func (b *Buffer[T]) Push(list []T, element T, pool *sync.Pool) []T {
	if len(list) == 0 {
		list = b.array[:0]
	}
	if len(list) == cap(list) {
		b.array = append(newArray[T](2*len(list)+2, pool), list...)
		list = b.array
	}
	if end := cap(b.array) - cap(list) + len(list); end == len(b.array) {
		b.array = b.array[:end+1]
	}
	return append(list, element)
}

func newArray[T any](size int, pool *sync.Pool) []T {
	if size >= minPooled {
		if spare, ok := pool.Get().(*[]T); ok && cap(*spare) >= size {
			return *spare
		}
	}
	return make([]T, 0, size)
}

// Release ends the use of the list.
func (b *Buffer[T]) Release(pool *sync.Pool) {
	if cap(b.array) >= minPooled {
		clear(b.array)
		spare := b.array[:0]
		pool.Put(&spare)
	}
	b.array = nil
}
