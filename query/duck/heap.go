package duck

// #cgo CFLAGS: -fexceptions
// #include "heap.h"
import "C"

import (
	"errors"
	"runtime"
	"sync"
)

// DuckDB's memory limit covers only what its buffer manager holds. The texts and lists that
// functions compute are outside of it, so repeat('x', 2000000000) would take 2 GB under any limit.
// heap.c therefore bounds the allocations themselves. A refused one fails its query with DuckDB's
// error Out of Memory.

// heapSlack is what a database may allocate in addition to a multiple of its limit, in bytes.
const heapSlack = 64 << 20

// boundingHeap serializes the calls of kalam_bound_heap, the first of which changes the allocator
// that all databases of the process share.
var boundingHeap sync.Mutex

// boundHeap bounds the memory of the database of c, which must be idle.
func (d *DB) boundHeap(c *Conn) error {
	boundingHeap.Lock()
	defer boundingHeap.Unlock()
	if !C.kalam_bound_heap(c.conn.Ptr, C.int64_t(d.memory+d.memory/2+heapSlack), d.largestBlock()) {
		return errors.New("bound the memory: this version of DuckDB has other allocators")
	}
	return nil
}

// largestBlock bounds a value that DuckDB builds without the allocator of the database. It makes
// several copies of such a value.
func (d *DB) largestBlock() C.int64_t { return C.int64_t(max(d.memory/4, heapSlack/2)) }

// bindThread gives the calling goroutine the bounds of the database's own threads until it calls
// unbindThread. While it plans a query, which no other thread helps with, the memory that the plan
// keeps is bounded too.
func (d *DB) bindThread(planning bool) {
	runtime.LockOSThread()
	var kept int64
	if planning {
		kept = d.memory + heapSlack
	}
	C.kalam_bound_thread(d.largestBlock(), C.int64_t(kept))
}

func unbindThread() {
	C.kalam_bound_thread(0, 0)
	runtime.UnlockOSThread()
}
