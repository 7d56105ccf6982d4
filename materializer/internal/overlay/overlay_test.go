package overlay

import (
	"maps"
	"strconv"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log"
)

// TestOverlay compares an overlay with maps, in steps of every size: it grows, and is used again.
func TestOverlay(t *testing.T) {
	t.Parallel()
	type address struct {
		partition log.Partition
		key       string
	}
	r := seed.Rand(t)
	// These have the same hash for the same key.
	partitions := []log.Partition{{Table: 1000, ID: 16}, {Table: 1001, ID: 0}}
	var o Overlay
	for _, writes := range []int{10, 3000, 3 * MaxIdleWrites, 100} {
		o.Reset()
		final, all := map[address]string{}, map[address]string{}
		for i := range writes {
			at := address{partitions[r.IntN(2)], strconv.Itoa(r.IntN(writes / 2))}
			got, ok := o.Lookup(at.partition, []byte(at.key))
			if want, has := all[at]; ok != has || string(got) != want {
				t.Fatalf("write %d of %d: %v has %q, %v, want %q, %v", i, writes, at, got, ok, want, has)
			}
			var value []byte
			if r.IntN(5) > 0 {
				value = []byte(strconv.Itoa(i))
			}
			o.Set(at.partition, []byte(at.key), value)
			all[at] = string(value)
			switch r.IntN(writes / 5) {
			case 0:
				o.Mark()
				final = maps.Clone(all)
			case 1:
				o.Rollback()
				all = maps.Clone(final)
			}
		}
		listed, n := map[address]string{}, 0
		for _, p := range partitions {
			for key, value := range o.In(p) {
				listed[address{p, string(key)}] = string(value)
				n++
			}
		}
		if n != len(all) || !maps.Equal(listed, all) {
			t.Errorf("after %d writes %d keys are listed, of which %d differ; want %d", writes, n, len(listed), len(all))
		}
	}
}
