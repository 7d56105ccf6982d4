package duck

// #cgo CFLAGS: -fexceptions
// #include <stdlib.h>
// #include "heap.h"
import "C"

import (
	"errors"
	"math"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"kalamlog.dev/kalam/internal/system/clock"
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
	// A value that DuckDB builds without the allocator of the database is copied several times.
	single := max(d.memory/4, heapSlack/2)
	d.account.c = C.kalam_bound_heap(c.conn.Ptr, C.int64_t(d.memory+d.memory/2+heapSlack), C.int64_t(single))
	if d.account.c == nil {
		return errors.New("bound the memory: this version of DuckDB has other allocators")
	}
	return nil
}

// account counts the memory of a database. The zero value has no bounds.
type account struct{ c *C.kalam_account }

// objects returns a number that grows and falls with the C++ objects that queries keep, in bytes.
func (a account) objects() int64 {
	if a.c == nil {
		return 0
	}
	return int64(C.kalam_objects(a.c))
}

// workerTime returns the processor time that the database's own threads have used.
func (a account) workerTime() time.Duration { return time.Duration(C.kalam_worker_time(a.c)) }

// boundObjects limits how much the objects of the database may grow after the start of its oldest
// query. Some aggregates keep their state in such objects. The caller holds d.mu.
func (d *DB) boundObjects() {
	if d.account.c == nil {
		return
	}
	ceiling := int64(math.MaxInt64)
	for c, before := range d.mu.readers {
		if c.db == d {
			ceiling = min(ceiling, before+d.memory+heapSlack)
		}
	}
	C.kalam_bound_objects(d.account.c, C.int64_t(ceiling))
}

// close must be called before the database is closed.
func (a account) close() {
	if a.c != nil {
		C.kalam_close_account(a.c)
	}
}

// bindThread gives the calling goroutine the bounds of the database's own threads until it calls
// unbindThread. While it plans a query, planning fails once c.overdue is set.
func (c *Conn) bindThread(planning bool) {
	runtime.LockOSThread()
	c.entered.Store(clock.Micros(clock.System{}))
	bounds := C.kalam_bounds{account: c.db.account.c}
	if planning {
		bounds.overdue = c.overdue.c
	}
	C.kalam_bind_thread(bounds)
}

func (c *Conn) unbindThread() {
	c.entered.Store(0)
	C.kalam_bind_thread(C.kalam_bounds{})
	runtime.UnlockOSThread()
}

// exemptThread lifts the bounds of the calling thread until restore is called. Each function of Go
// that DuckDB calls and that calls DuckDB needs it: an exception cannot pass through Go.
func exemptThread() (restore func()) {
	before := C.kalam_bind_thread(C.kalam_bounds{})
	return func() { C.kalam_bind_thread(before) }
}

// flag is a Boolean that one goroutine sets while C code on another thread reads it.
type flag struct{ c *C.int }

func newFlag() flag { return flag{(*C.int)(C.calloc(1, C.sizeof_int))} }

func (f flag) set()   { C.kalam_set_flag(f.c, 1) }
func (f flag) clear() { C.kalam_set_flag(f.c, 0) }
func (f flag) free()  { C.free(unsafe.Pointer(f.c)) }
