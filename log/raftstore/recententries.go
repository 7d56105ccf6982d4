package raftstore

import (
	"sync"

	"github.com/lni/dragonboat/v4/raftpb"
)

// recentEntries caches the most recent entries of a group's Raft log, for followers that were
// briefly disconnected. Reading from tan costs the leader 50 µs per entry, in the loop that also
// sends heartbeats, and the read is repeated with each response until the first entry is
// acknowledged. Without the cache, a node that led several groups lost its leadership.
type recentEntries struct {
	mu      sync.Mutex
	entries []raftpb.Entry // with consecutive indexes
	bytes   int
}

// recentBytes is the capacity of a recentEntries.
const recentBytes = 4 << 20

// EntryOverhead is the approximate memory that an entry uses in addition to its data, in bytes.
const EntryOverhead = 128

// add caches saved entries. They replace any entries from the same index on.
func (r *recentEntries) add(saved []raftpb.Entry) {
	if len(saved) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(r.entries); n > 0 {
		first, next := r.entries[0].Index, r.entries[n-1].Index+1
		switch at := saved[0].Index; {
		case at < first || at > next:
			r.entries, r.bytes = nil, 0
		case at < next:
			r.cutLocked(int(at - first))
		}
	}
	for _, e := range saved {
		r.entries = append(r.entries, e)
		r.bytes += len(e.Cmd) + EntryOverhead
	}
	r.trimLocked(0)
}

// cutLocked removes all but the first keep entries.
func (r *recentEntries) cutLocked(keep int) {
	for _, e := range r.entries[keep:] {
		r.bytes -= len(e.Cmd) + EntryOverhead
	}
	clear(r.entries[keep:])
	r.entries = r.entries[:keep]
}

// removeTo removes the entries up to and including index.
func (r *recentEntries) removeTo(index uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trimLocked(index)
}

// trimLocked removes the entries up to and including index, and then the oldest entries while the
// cache exceeds its capacity.
func (r *recentEntries) trimLocked(index uint64) {
	old := 0
	for ; old < len(r.entries) && (r.entries[old].Index <= index || r.bytes > recentBytes); old++ {
		r.bytes -= len(r.entries[old].Cmd) + EntryOverhead
	}
	clear(r.entries[:old])
	r.entries = r.entries[old:]
	if len(r.entries) == 0 {
		r.entries = nil
	}
}

// read behaves like tan's IterateEntries. It returns false if any requested entry is not cached.
func (r *recentEntries) read(dst []raftpb.Entry, size, low, high, maxSize uint64) ([]raftpb.Entry, uint64, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := uint64(len(r.entries))
	if n == 0 || low < r.entries[0].Index || high > r.entries[0].Index+n || low >= high {
		return dst, size, false
	}
	first := r.entries[0].Index
	for _, e := range r.entries[low-first : high-first] {
		dst = append(dst, e)
		if size += uint64(e.SizeUpperLimit()); size > maxSize {
			break
		}
	}
	return dst, size, true
}
