package lock

import (
	"iter"
	"math/bits"
	"sort"

	"kalamlog.dev/kalam/log"
)

const (
	maxExact    = 1 << 20 // locks of a lockSet that have their own fingerprint
	filterWords = 2 << 20 // 1% of the lookups pass the filter in vain at 10,000,000 locks
	modeBits    = 2       // of a fingerprint
)

// lockSet holds the compact locks of a holder. It identifies an address by a hash, called its sum. It may
// report a lock that it does not have, but never omits one.
type lockSet struct {
	exact []uint64   // sums whose low bits are the mode, in the order of the grants
	slots []uint32   // hash table with linear probing; 1 more than a position in exact, or 0
	marks []boundary // ascending
	rest  *summary   // the locks beyond maxExact, or nil
	grown int        // 1 more than the mark of the last request that has added a lock, or 0
}

// boundary is the position of the first exact lock that has a mark.
type boundary struct{ mark, position int }

func fingerprint(sum uint64, m Mode) uint64 { return sum>>modeBits<<modeBits | uint64(m-KeyShare) }

func (s *lockSet) isFull() bool { return len(s.exact) == maxExact }

func (s *lockSet) bytes() int {
	n := 8*cap(s.exact) + 4*len(s.slots) + 16*cap(s.marks)
	if s.rest != nil {
		n += 8 * filterWords
	}
	return n
}

// slotOf returns the first slot that has a value, in the sequence that belongs to a sum.
func (s *lockSet) slotOf(sum uint64, value uint32) *uint32 {
	mask := uint64(len(s.slots) - 1)
	i := sum >> modeBits & mask
	for s.slots[i] != value {
		i = (i + 1) & mask
	}
	return &s.slots[i]
}

// exactOn yields the positions and modes of the exact locks on an address.
func (s *lockSet) exactOn(sum uint64) iter.Seq2[int, Mode] {
	return func(yield func(int, Mode) bool) {
		mask := uint64(len(s.slots) - 1)
		for i := sum >> modeBits & mask; len(s.slots) > 0 && s.slots[i] != 0; i = (i + 1) & mask {
			position := int(s.slots[i] - 1)
			if f := s.exact[position]; f>>modeBits == sum>>modeBits && !yield(position, KeyShare+Mode(f&(1<<modeBits-1))) {
				return
			}
		}
	}
}

// holds reports whether an exact lock includes a mode.
func (s *lockSet) holds(sum uint64, m Mode) bool {
	for _, held := range s.exactOn(sum) {
		if held.includes(m) {
			return true
		}
	}
	return false
}

// conflict returns the mode and the mark of the oldest lock that may conflict with c.
func (s *lockSet) conflict(c Claim, sum uint64) (_ Mode, mark int, found bool) {
	for position, held := range s.exactOn(sum) {
		if held.conflicts(c.Mode) {
			next := sort.Search(len(s.marks), func(i int) bool { return s.marks[i].position > position })
			return held, s.marks[next-1].mark, true
		}
	}
	for held := KeyShare; s.rest != nil && held <= Update; held++ {
		if held.conflicts(c.Mode) && s.rest.mayHave(Claim{c.Address, held}, sum) {
			return held, s.rest.mark, true
		}
	}
	return 0, 0, false
}

// add records a lock for which holds is false.
func (s *lockSet) add(c Claim, sum uint64, mark int) {
	if s.isFull() {
		if s.rest == nil {
			s.rest = &summary{mark: mark, ranges: map[class]keyRange{}, filter: make([]uint64, filterWords)}
		}
		if !s.rest.mayHave(c, sum) {
			s.rest.add(c, sum)
			s.grown = mark + 1
		}
		return
	}
	if n := len(s.marks); n == 0 || s.marks[n-1].mark < mark {
		s.marks = append(s.marks, boundary{mark, len(s.exact)})
	}
	if 2*len(s.exact) == len(s.slots) {
		s.grow()
	}
	s.exact, s.grown = append(s.exact, fingerprint(sum, c.Mode)), mark+1
	*s.slotOf(sum, 0) = uint32(len(s.exact))
}

// grow doubles the capacity. It inserts the locks in their order, so that release can undo the last ones.
func (s *lockSet) grow() {
	n := max(64, len(s.slots))
	s.slots, s.exact = make([]uint32, 2*n), append(make([]uint64, 0, n), s.exact...)
	for position, f := range s.exact {
		*s.slotOf(f, 0) = uint32(position + 1)
	}
}

// release removes the locks from a mark on. A summary that has older locks keeps all of its own.
func (s *lockSet) release(mark int) {
	if s.grown = 0; s.rest != nil && s.rest.mark >= mark {
		s.rest = nil
	}
	first := sort.Search(len(s.marks), func(i int) bool { return s.marks[i].mark >= mark })
	if first == len(s.marks) {
		return
	}
	for n := len(s.exact); n > s.marks[first].position; n-- {
		*s.slotOf(s.exact[n-1], uint32(n)) = 0
	}
	s.exact, s.marks = s.exact[:s.marks[first].position], s.marks[:first]
}

// summary describes any number of locks by the ranges of their keys and by a Bloom filter. The keys of a
// user table begin with the user, so the ranges of one user never include the rows of another.
type summary struct {
	mark   int // of its first lock
	ranges map[class]keyRange
	filter []uint64
}

// class is what the locks of one keyRange have in common.
type class struct {
	table log.TableID
	mode  Mode
	key   int // 1 more than the first byte of a value, which identifies its key; 0 for a row
}

type keyRange struct{ first, last string }

func classOf(c Claim) class {
	k := class{table: c.Partition.Table, mode: c.Mode}
	if c.Partition.ID == valuePartition {
		k.key = 1 + int(c.Key[0])
	}
	return k
}

func (s *summary) locate(sum uint64, m Mode) (word *uint64, mask uint64) {
	low := bits.RotateLeft32(uint32(sum), 3*int(m))
	return &s.filter[(sum>>32)%filterWords], 1<<(low&63) | 1<<(low>>6&63) | 1<<(low>>12&63) | 1<<(low>>18&63)
}

func (s *summary) mayHave(c Claim, sum uint64) bool {
	r, ok := s.ranges[classOf(c)]
	if !ok || c.Key < r.first || c.Key > r.last {
		return false
	}
	word, mask := s.locate(sum, c.Mode)
	return *word&mask == mask
}

func (s *summary) add(c Claim, sum uint64) {
	r, ok := s.ranges[classOf(c)]
	if !ok {
		r.first = c.Key
	}
	s.ranges[classOf(c)] = keyRange{min(r.first, c.Key), max(r.last, c.Key)}
	word, mask := s.locate(sum, c.Mode)
	*word |= mask
}
