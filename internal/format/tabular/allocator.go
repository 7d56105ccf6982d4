package tabular

import (
	"fmt"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow/memory"
)

// allocator gives a record batch its memory, up to a limit: the sizes in a stream are the word of
// whoever sent it.
type allocator struct {
	memory.GoAllocator
	limit int64
	used  atomic.Int64
}

// Allocate implements memory.Allocator. Beyond the limit it panics, which ends the reading.
func (a *allocator) Allocate(size int) []byte {
	a.take(size)
	return a.GoAllocator.Allocate(size)
}

// Reallocate implements memory.Allocator.
func (a *allocator) Reallocate(size int, b []byte) []byte {
	a.take(size - len(b))
	return a.GoAllocator.Reallocate(size, b)
}

// Free implements memory.Allocator.
func (a *allocator) Free(b []byte) { a.used.Add(-int64(len(b))) }

func (a *allocator) take(size int) {
	if used := a.used.Add(int64(size)); used > a.limit {
		a.used.Add(-int64(size))
		panic(fmt.Sprintf("a record batch takes more than %d MiB", a.limit>>20))
	}
}
