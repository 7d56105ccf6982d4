package raftstore

import (
	"reflect"
	"sync"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// tanBuffers are the buffers in which tan encodes updates, one per dragonboat worker. If an update
// does not fit, tan allocates and zeroes a temporary buffer while all writers wait. tan keeps
// sixteen buffers of equal size permanently, so they are configured to be small, and a large one is
// substituted while it is needed.
type tanBuffers [][]byte

// maxLentBuffer is the size of the largest update that gets a pooled buffer.
const maxLentBuffer = 8 << 20

var lentBuffers = sync.Pool{New: func() any { return new([]byte) }}

// buffersOf returns the unexported buffers of db, using reflection. It returns nil if db is not
// tan.
func buffersOf(db raftio.ILogDB) tanBuffers {
	tan := reflect.Indirect(reflect.ValueOf(db))
	if tan.Kind() != reflect.Struct {
		return nil
	}
	field := tan.FieldByName("buffers")
	if !field.IsValid() || field.Type() != reflect.TypeFor[[][]byte]() {
		return nil
	}
	return *(*[][]byte)(field.Addr().UnsafePointer())
}

// lend gives a worker, numbered from 1, a buffer that fits each of the updates. The returned
// function restores the original buffer.
func (t tanBuffers) lend(worker uint64, updates []raftpb.Update) (back func()) {
	size := 0
	for i := range updates {
		size = max(size, updates[i].SizeUpperLimit())
	}
	if worker-1 >= uint64(len(t)) || size <= len(t[worker-1]) || size > maxLentBuffer {
		return func() {}
	}
	lent, _ := lentBuffers.Get().(*[]byte)
	if len(*lent) < size {
		*lent = make([]byte, size+size/2)
	}
	own := t[worker-1]
	t[worker-1] = *lent
	return func() {
		t[worker-1] = own
		lentBuffers.Put(lent)
	}
}
