package result

import "slices"

// topK holds the first elements of an ordered collection that may be too large for memory. It keeps
// more elements than needed, so some can be removed before the collection must be read again.
type topK[T any] struct {
	compare   func(a, b T) int // a total order
	keep      int              // number of elements that an eviction retains
	items     []T              // sorted by compare
	truncated bool             // there may be elements after bound that are not in items
	bound     T                // if truncated, items is complete up to this element
}

// find returns the index of x, or its insertion point, and reports whether x is present.
func (k *topK[T]) find(x T) (at int, held bool) {
	return slices.BinarySearchFunc(k.items, x, k.compare)
}

// covers reports whether x is in the range for which items is complete.
func (k *topK[T]) covers(x T) bool { return !k.truncated || k.compare(x, k.bound) <= 0 }

// insert inserts x at the given index and returns the elements that were evicted. covers(x) must be
// true.
func (k *topK[T]) insert(at int, x T) (dropped []T) {
	k.items = slices.Insert(k.items, at, x)
	if len(k.items) <= 2*k.keep {
		return nil
	}
	return k.truncate(k.keep)
}

// truncate keeps the first n elements, and returns the others.
func (k *topK[T]) truncate(n int) (dropped []T) {
	dropped = slices.Clone(k.items[n:])
	k.items = slices.Delete(k.items, n, len(k.items))
	k.truncated, k.bound = true, k.items[n-1]
	return dropped
}

func (k *topK[T]) remove(at int) { k.items = slices.Delete(k.items, at, at+1) }

// complete reports whether the first n elements of items are the first n of the collection.
func (k *topK[T]) complete(n int) bool { return !k.truncated || len(k.items) >= n }
