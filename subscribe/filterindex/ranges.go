package filterindex

import (
	"cmp"
	"slices"
)

// ranges finds the entries whose span contains a point. Most spans are in a sorted slice that is
// searched as an implicit balanced interval tree, which accesses far less memory than a tree of
// nodes. New spans stay in a separate unsorted slice until there are many of them, or until
// scanning them has cost as much as sorting would.
type ranges[K cmp.Ordered, F any] struct {
	sorted   []span[K, F] // sorted by low
	unsorted []span[K, F] // added since the last rebuild
	removed  int          // number of removed entries in both slices
	scanned  int          // unsorted spans scanned since the last rebuild
}

// span is the closed interval that an entry requires of its column.
type span[K cmp.Ordered, F any] struct {
	low, high K
	reach     K // greatest high in the subtree whose root is this span
	entry     *Entry[F]
}

// unsortedSpans is the number of unsorted spans that is too small to justify a rebuild.
const unsortedSpans = 32

func (r *ranges[K, F]) add(s span[K, F]) {
	r.unsorted = append(r.unsorted, s)
	if len(r.unsorted) > unsortedSpans+len(r.sorted)/8 {
		r.rebuild()
	}
}

// countRemoved records the removal of an entry.
func (r *ranges[K, F]) countRemoved() {
	if r.removed++; 2*r.removed > len(r.sorted)+len(r.unsorted) {
		r.rebuild()
	}
}

// rebuild merges the new spans into the sorted slice and deletes the removed spans.
func (r *ranges[K, F]) rebuild() {
	all := append(r.sorted, r.unsorted...)
	all = slices.DeleteFunc(all, func(s span[K, F]) bool { return s.entry.removed })
	slices.SortFunc(all, func(a, b span[K, F]) int { return cmp.Compare(a.low, b.low) })
	r.sorted, r.unsorted, r.removed, r.scanned = all, nil, 0, 0
	if len(all) > 0 {
		reach(all)
	}
}

// reach sets the reach of every span in a subtree, which is a non-empty part of the sorted slice.
// It returns the reach of the subtree's root, the middle element.
func reach[K cmp.Ordered, F any](stretch []span[K, F]) K {
	middle := len(stretch) / 2
	s := &stretch[middle]
	s.reach = s.high
	if left := stretch[:middle]; len(left) > 0 {
		s.reach = max(s.reach, reach(left))
	}
	if right := stretch[middle+1:]; len(right) > 0 {
		s.reach = max(s.reach, reach(right))
	}
	return s.reach
}

func (r *ranges[K, F]) find(found []F, k K) []F {
	if r.scanned += len(r.unsorted); r.scanned > unsortedSpans*unsortedSpans+len(r.sorted) {
		r.rebuild()
	}
	for i := range r.unsorted {
		found = r.unsorted[i].appendTo(found, k)
	}
	return stab(found, r.sorted, k)
}

// stab appends the entries in a subtree whose span contains k.
func stab[K cmp.Ordered, F any](found []F, stretch []span[K, F], k K) []F {
	for len(stretch) > 0 {
		middle := len(stretch) / 2
		s := &stretch[middle]
		if s.reach < k {
			return found
		}
		found = stab(found, stretch[:middle], k)
		if k < s.low {
			return found
		}
		found = s.appendTo(found, k)
		stretch = stretch[middle+1:]
	}
	return found
}

func (s *span[K, F]) appendTo(found []F, k K) []F {
	if s.low <= k && k <= s.high && !s.entry.removed {
		return append(found, s.entry.Filter)
	}
	return found
}
