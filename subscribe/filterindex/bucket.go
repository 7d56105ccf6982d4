package filterindex

// bucket is a set of entries that a lookup returns together. Removed entries are only marked, and
// are deleted when they make up more than half of the bucket.
type bucket[F any] struct {
	entries []*Entry[F]
	removed int
}

func (b *bucket[F]) add(e *Entry[F]) { b.entries = append(b.entries, e) }

// countRemoved records the removal of an entry and reports whether the bucket is now empty.
func (b *bucket[F]) countRemoved() (empty bool) {
	if b.removed++; 2*b.removed > len(b.entries) {
		kept := make([]*Entry[F], 0, len(b.entries)-b.removed)
		for _, e := range b.entries {
			if !e.removed {
				kept = append(kept, e)
			}
		}
		b.entries, b.removed = kept, 0
	}
	return len(b.entries) == 0
}

func (b *bucket[F]) appendTo(found []F) []F {
	for _, e := range b.entries {
		if !e.removed {
			found = append(found, e.Filter)
		}
	}
	return found
}

// points maps each value that a condition requires of a column to a bucket.
type points[K comparable, F any] map[K]*bucket[F]

func (p points[K, F]) add(k K, e *Entry[F]) {
	b := p[k]
	if b == nil {
		b = new(bucket[F])
		p[k] = b
	}
	b.add(e)
}

// countRemoved records the removal of an entry from the bucket of k.
func (p points[K, F]) countRemoved(k K) {
	if p[k].countRemoved() {
		delete(p, k)
	}
}

func (p points[K, F]) appendTo(found []F, k K) []F {
	if b := p[k]; b != nil {
		return b.appendTo(found)
	}
	return found
}

// cost returns the number of entries in the bucket of k.
func (p points[K, F]) cost(k K) int {
	if b := p[k]; b != nil {
		return len(b.entries) - b.removed
	}
	return 0
}
