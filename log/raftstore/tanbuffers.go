package raftstore

import (
	"reflect"
	"sync"

	"github.com/lni/dragonboat/v4/raftio"
	"github.com/lni/dragonboat/v4/raftpb"
)

// tanBuffers are where tan encodes updates, one for each worker of dragonboat. For an update that does
// not fit it allocates and clears another, while all writers wait. It has sixteen of one size and keeps
// them for good, so they are small, and a large one is lent for as long as it is needed.
type tanBuffers [][]byte

// lentMost is the largest update that gets a buffer which is used again.
const maxLentBuffer = 8 << 20

var lentBuffers = sync.Pool{New: func() any { return new([]byte) }}

// buffersOf returns the buffers of db, which tan does not export; none if it is no tan.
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

// lend gives a worker, counted from 1, a buffer that fits each of the updates until it calls back.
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
