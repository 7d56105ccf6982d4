package iceberg

import (
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// A copy that counted as partly flushed would be served as an empty table.
func TestCoverageBeginsAtTheFirstOffset(t *testing.T) {
	t.Parallel()
	type offsets = map[log.PartitionID]log.Offset
	for flushed, want := range map[log.Offset][2]bool{5: {false, false}, 6: {true, false}, 7: {true, true}} {
		some, all := coverage(&catalog.Table{FirstOffset: 5}, offsets{0: flushed, 1: 5}, offsets{0: 7, 1: 5})
		if some != want[0] || all != want[1] {
			t.Errorf("flushed up to %d: some = %t, all = %t, want %v", flushed, some, all, want)
		}
	}
}
