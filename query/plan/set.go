package plan

import (
	"math/bits"
	"slices"
)

// Set is an immutable set of columns.
type Set []uint64

// With returns s with further columns.
func (s Set) With(columns ...Column) Set {
	s = slices.Clone(s)
	for _, c := range columns {
		for int(c/64) >= len(s) {
			s = append(s, 0)
		}
		s[c/64] |= 1 << (c % 64)
	}
	return s
}

// Has reports whether c is in s.
func (s Set) Has(c Column) bool { return s.word(int(c/64))&(1<<(c%64)) != 0 }

func (s Set) word(i int) uint64 {
	if i < len(s) {
		return s[i]
	}
	return 0
}

// Union returns the columns that are in s or in o.
func (s Set) Union(o Set) Set {
	out := make(Set, max(len(s), len(o)))
	for i := range out {
		out[i] = s.word(i) | o.word(i)
	}
	return out
}

// Without returns the columns of s that are not in o.
func (s Set) Without(o Set) Set {
	out := make(Set, len(s))
	for i := range out {
		out[i] = s[i] &^ o.word(i)
	}
	return out
}

// Intersection returns the columns that are in both sets.
func (s Set) Intersection(o Set) Set { return s.Without(s.Without(o)) }

// Within reports whether all columns of s are in o.
func (s Set) Within(o Set) bool {
	for i := range s {
		if s[i]&^o.word(i) != 0 {
			return false
		}
	}
	return true
}

// Overlaps reports whether the sets have a column in common.
func (s Set) Overlaps(o Set) bool {
	for i := range s {
		if s[i]&o.word(i) != 0 {
			return true
		}
	}
	return false
}

// Columns returns the elements in ascending order.
func (s Set) Columns() (all []Column) {
	for i, word := range s {
		for ; word != 0; word &= word - 1 {
			all = append(all, Column(64*i+bits.TrailingZeros64(word)))
		}
	}
	return all
}
