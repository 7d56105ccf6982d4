package duck

// #include <stdlib.h>
// #include "batches.h"
import "C"

import (
	"cmp"
	"container/list"
	"errors"
	"fmt"
	"runtime/cgo"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/log"
)

// BatchesFunction is the SQL function that reads a list of batches, and the name of the operator that
// does so in DuckDB's plans. Its argument is the number of the list.
const BatchesFunction = "kalam_batches"

// batchesCall returns the SQL that reads a list.
func batchesCall(number int64) string { return fmt.Sprintf("%s(%d)", BatchesFunction, number) }

// batchShare is which part of the memory of all queries columns of batches may take beside it.
const batchShare = 4

// batchList has the batches of a table in which views look up rows. It is not changed.
type batchList struct {
	batches []*batch
	ends    map[log.PartitionID]log.Offset // offsets behind the last batch of each partition
}

// batches holds the lists that views refer to by number, and keeps the columns that were used last in
// memory. It is safe for concurrent use.
type batches struct {
	limit int64 // bytes of columns that are in memory while no query uses them

	mu     sync.Mutex
	lists  map[int64]*batchList
	next   int64
	used   int64     // bytes of all columns in memory
	recent list.List // batches that have such columns, the one used last in front
	tick   int       // now
	failed map[int64]error
}

func newBatches(limit int64) *batches {
	return &batches{limit: limit, lists: map[int64]*batchList{}, failed: map[int64]error{}}
}

// add adds a list and returns its number, which is never 0. Batches may be in several lists.
func (s *batches) add(l *batchList) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	s.lists[s.next] = l
	for _, b := range l.batches {
		s.hold(b)
	}
	s.shrink(l.batches[0].partition.Table)
	return s.next
}

// hold adds a holder of a batch. The caller holds mu.
func (s *batches) hold(b *batch) {
	if b.holders++; b.holders == 1 {
		s.count(b, b.bytes)
	}
}

// discard frees the columns of batches that nobody holds.
func (s *batches) discard(list []*batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range list {
		if b.holders == 0 {
			b.drop()
		}
	}
}

// release removes a holder of a batch. Without one the batch has no columns in memory. The caller
// holds mu.
func (s *batches) release(b *batch) {
	if b.holders--; b.holders == 0 {
		s.evict(b)
	}
}

// remove removes a list. Columns of batches that are in no other list are freed. The caller makes
// sure that no query reads the list.
func (s *batches) remove(number int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.lists[number]
	if l == nil {
		return
	}
	delete(s.lists, number)
	for _, b := range l.batches {
		s.release(b)
	}
}

// free frees all columns. The caller makes sure that no query is running.
func (s *batches) free() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.recent.Front(); e != nil; e = s.recent.Front() {
		b, _ := e.Value.(*batch)
		s.evict(b)
	}
}

// count notes that a batch was used and has grown. The caller holds mu.
func (s *batches) count(b *batch, grown int64) {
	s.used += grown
	b.used = s.tick
	if b.recent != nil {
		s.recent.MoveToFront(b.recent)
	} else if b.bytes > 0 {
		b.recent = s.recent.PushFront(b)
	}
}

// shrink frees columns until the others fit into the limit: first those of other tables than t that
// were not used for longest, then those of t that were used last. A query reads all batches of a
// table in turn, so the ones before would be of no use to the next query if they went first. The
// caller holds mu.
func (s *batches) shrink(t log.TableID) {
	for e := s.recent.Back(); e != nil && s.used > s.limit; {
		b, _ := e.Value.(*batch)
		if e = e.Prev(); b.pins == 0 && b.partition.Table != t {
			s.evict(b)
		}
	}
	for e := s.recent.Front(); e != nil && s.used > s.limit; {
		b, _ := e.Value.(*batch)
		if e = e.Next(); b.pins == 0 {
			s.evict(b)
		}
	}
}

func (s *batches) evict(b *batch) {
	if b.recent != nil {
		s.recent.Remove(b.recent)
		b.recent = nil
	}
	s.used -= b.bytes
	b.drop()
}

// unusedTicks is how long columns stay in memory that no query uses.
const unusedTicks = int(5 * time.Minute / aheadTick)

// rest begins another tick, and frees the columns that were not used for long.
func (s *batches) rest() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tick++
	for e := s.recent.Back(); e != nil; {
		b, _ := e.Value.(*batch)
		if s.tick-b.used < unusedTicks {
			return
		}
		if e = e.Prev(); b.pins == 0 {
			s.evict(b)
		}
	}
}

// take adds a holder of a batch.
func (s *batches) take(b *batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hold(b)
}

// giveUp removes a holder of batches, and frees their columns that were read ahead in vain.
func (s *batches) giveUp(list []*batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range list {
		s.dropSpare(b, nil)
		s.release(b)
	}
}

// dropSpare frees columns of a batch, by default all, that no query has asked for.
func (s *batches) dropSpare(b *batch, columns []int) {
	for i := range b.columns {
		c := &b.columns[i]
		if c.spare && b.pins == 0 && (columns == nil || slices.Contains(columns, i)) {
			s.used, b.bytes = s.used-c.bytes, b.bytes-c.bytes
			c.drop()
		}
	}
}

// restingTicks is after how long the columns that a query has used give way to others.
const restingTicks = int(10 * time.Second / aheadTick)

// makeRoom frees columns until the others fit into the limit: first those of other tables that were
// read ahead, or that no query has used for a while, then the largest ones of the read-ahead cache.
// It returns the columns that the cache may keep.
func (s *batches) makeRoom(of *readAheadCache) []int {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := s.recent.Back(); e != nil && s.used > s.limit; {
		b, _ := e.Value.(*batch)
		e = e.Prev()
		switch {
		case b.partition.Table == of.table.ID || b.pins > 0:
		case s.tick-b.used >= restingTicks:
			s.evict(b)
		default:
			s.dropSpare(b, nil)
		}
	}
	columns := of.columns
	for s.used > s.limit && len(columns) > 0 {
		sizes := map[int]int64{}
		for _, list := range of.batches {
			for _, b := range list {
				for _, c := range columns {
					sizes[c] += b.columns[c].bytes
				}
			}
		}
		largest := slices.MaxFunc(columns, func(a, b int) int { return cmp.Compare(sizes[a], sizes[b]) })
		for _, list := range of.batches {
			for _, b := range list {
				s.dropSpare(b, []int{largest})
			}
		}
		columns = slices.DeleteFunc(slices.Clone(columns), func(c int) bool { return c == largest })
	}
	return columns
}

// pin makes sure that columns of a batch are in memory, and keeps them there until unpin is called.
func (s *batches) pin(b *batch, columns []int) error {
	b.reading.Lock()
	defer b.reading.Unlock()
	s.mu.Lock()
	b.pins++
	for _, c := range columns {
		b.columns[c].spare = false
	}
	missing := slices.DeleteFunc(slices.Clone(columns), func(c int) bool { return b.columns[c].vectors != nil })
	s.mu.Unlock()
	slices.Sort(missing)
	missing = slices.Compact(missing)
	if len(missing) == 0 {
		return nil
	}
	f, err := b.read(missing)
	if err != nil {
		s.unpin(b)
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := b.bytes
	b.keep(missing, f)
	s.count(b, b.bytes-before)
	s.shrink(b.partition.Table)
	return nil
}

func (s *batches) unpin(b *batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b.pins--
	s.count(b, 0)
	s.shrink(b.partition.Table)
}

// list returns a list by its number.
func (s *batches) list(number int64) *batchList {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.lists[number]
}

// fail keeps an error that ends a query, and returns a text for DuckDB by which cause finds it.
func (s *batches) fail(err error) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.next++
	s.failed[s.next] = err
	return BatchesFunction + " failed: " + strconv.FormatInt(s.next, 10)
}

// cause returns the error that fail was given, nil if the text is of another error.
func (s *batches) cause(text string) error {
	_, digits, ok := strings.Cut(text, BatchesFunction+" failed: ")
	number, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
	if !ok || err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer delete(s.failed, number)
	return s.failed[number]
}

// retireBatches removes a list once the transactions that are open now have ended.
func (d *DB) retireBatches(number int64) { d.dead.later(func() { d.batches.remove(number) }) }

// registerBatches adds BatchesFunction to the database of c.
func (d *DB) registerBatches(c *Conn) error {
	name := C.CString(BatchesFunction)
	defer C.free(unsafe.Pointer(name))
	if C.kalam_batches_register(c.conn.Ptr, name, C.uintptr_t(d.self)) == 0 {
		return errors.New("register function " + BatchesFunction)
	}
	return nil
}

// scan reads a list of batches for one query.
type scan struct {
	*batches
	list    *batchList
	columns []int
	next    atomic.Int64 // place of the next batch
}

// kalam_batches_bind tells DuckDB the columns of a list.
//
//export kalam_batches_bind
func kalam_batches_bind(info unsafe.Pointer, owner C.uintptr_t, number C.int64_t) {
	defer exemptThread()()
	bind := capi.BindInfo{Ptr: info}
	d, _ := cgo.Handle(owner).Value().(*DB)
	l := d.batches.list(int64(number))
	if l == nil {
		capi.BindSetError(bind, fmt.Sprintf("there is no list %d", number))
		return
	}
	rows := 0
	for _, b := range l.batches {
		rows += b.rows
	}
	names, types := batchColumns(l.batches[0].table.Schema())
	for i, t := range types {
		logical := columnType(t)
		capi.BindAddResultColumn(bind, names[i], logical)
		capi.DestroyLogicalType(&logical)
	}
	capi.BindSetCardinality(bind, capi.IdxT(rows), true)
}

// kalam_batches_begin begins to read columns of a list and returns the handle of the scan. threads is
// set to how many threads can take part.
//
//export kalam_batches_begin
func kalam_batches_begin(owner C.uintptr_t, number C.int64_t, columns *C.uint64_t, count C.uint64_t, threads *C.uint64_t) C.uintptr_t {
	d, _ := cgo.Handle(owner).Value().(*DB)
	s := &scan{batches: d.batches, list: d.batches.list(int64(number)), columns: make([]int, count)}
	for i, c := range unsafe.Slice(columns, count) {
		s.columns[i] = int(c)
	}
	*threads = C.uint64_t(len(s.list.batches))
	return C.uintptr_t(cgo.NewHandle(s))
}

// kalam_batches_end ends what kalam_batches_begin has begun.
//
//export kalam_batches_end
func kalam_batches_end(handle C.uintptr_t) { cgo.Handle(handle).Delete() }

// kalam_batches_next moves a thread to the next batch of the list. It returns 0 if there is none or
// if the batch cannot be read.
//
//export kalam_batches_next
func kalam_batches_next(info unsafe.Pointer, to *C.kalam_scan) C.int {
	defer exemptThread()() // batches also outlive the query, and have a limit of their own
	s, _ := cgo.Handle(to.scan).Value().(*scan)
	if to.batch >= 0 {
		s.unpin(s.list.batches[to.batch])
	}
	to.batch, to.at, to.rows = -1, 0, 0
	i := s.next.Add(1) - 1
	if i >= int64(len(s.list.batches)) {
		return 0
	}
	b := s.list.batches[i]
	if err := s.pin(b, s.columns); err != nil {
		capi.FunctionSetError(capi.FunctionInfo{Ptr: info}, s.fail(err))
		return 0
	}
	to.batch, to.rows, to.columns = C.int64_t(i), C.int64_t(b.rows), C.int64_t(len(s.columns))
	s.lend(b, to)
	return 1
}

// lend tells a thread where the vectors of a pinned batch are.
func (s *scan) lend(b *batch, to *C.kalam_scan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := int(capi.VectorSize())
	each := (b.rows + size - 1) / size
	room := unsafe.Slice(C.kalam_scan_room(to, C.int64_t(each*len(s.columns))), each*len(s.columns))
	for i, c := range s.columns {
		for j, v := range b.columns[c].vectors {
			room[i*each+j] = v.Ptr
		}
	}
}

// kalam_batches_leave ends the use of the batch that a thread has read last.
//
//export kalam_batches_leave
func kalam_batches_leave(from *C.kalam_scan) {
	s, _ := cgo.Handle(from.scan).Value().(*scan)
	s.unpin(s.list.batches[from.batch])
}
