package cow

import (
	"slices"
	"sync"
	"testing"
)

// Under the race detector this shows too that cloning only reads.
func TestClonesAreIndependent(t *testing.T) {
	var shared IntMap[uint64, uint64]
	const size = 5000
	for i := range uint64(size) {
		shared.Set(i, i)
	}
	var all sync.WaitGroup
	for n := range uint64(4) {
		all.Go(func() {
			mine := shared.Clone()
			for i := range uint64(size) {
				if i%4 == n {
					mine.Delete(i)
				} else {
					mine.Set(i, n+size)
				}
			}
			if mine.Len() != size*3/4 {
				t.Errorf("a clone has %d entries", mine.Len())
			}
		})
	}
	all.Wait()
	for i := range uint64(size) {
		if v, ok := shared.Get(i); !ok || v != i {
			t.Fatalf("the original has %d under %d", v, i)
		}
	}
}

func TestMapIsSorted(t *testing.T) {
	var m Map[string, int]
	for i, key := range []string{"b", "", "c", "a"} {
		m.Set(key, i)
	}
	clone := m.Clone()
	if v, ok := clone.Delete("c"); !ok || v != 2 {
		t.Errorf("deleted %d, %t", v, ok)
	}
	if got := clone.Keys(); !slices.Equal(got, []string{"", "a", "b"}) {
		t.Errorf("the clone has the keys %q", got)
	}
	if got := m.Values(); !slices.Equal(got, []int{1, 3, 0, 2}) {
		t.Errorf("the original has the values %v", got)
	}
}
