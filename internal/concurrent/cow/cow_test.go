package cow

import (
	"sync"
	"testing"
)

// Under the race detector this shows too that cloning only reads.
func TestClonesAreIndependent(t *testing.T) {
	var shared Map[int, int]
	const size = 5000
	for i := range size {
		shared.Set(i, i)
	}
	var all sync.WaitGroup
	for n := range 4 {
		all.Go(func() {
			mine := shared.Clone()
			for i := range size {
				if i%4 == n {
					mine.Delete(i)
				} else {
					mine.Set(i, -n)
				}
			}
			if mine.Len() != size*3/4 {
				t.Errorf("a clone has %d entries", mine.Len())
			}
		})
	}
	all.Wait()
	for i := range size {
		if v, ok := shared.Get(i); !ok || v != i {
			t.Fatalf("the original has %d under %d", v, i)
		}
	}
}
