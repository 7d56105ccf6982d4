package ingest

import (
	"slices"
	"testing"

	"kalamlog.dev/kalam/log"
)

func TestOffsetsAreRangesSortedByPartition(t *testing.T) {
	t.Parallel()
	var res Result
	for _, n := range []struct {
		p      log.PartitionID
		offset uint64
	}{{10, 5}, {2, 9}, {10, 4}, {0, 1}, {2, 11}} {
		res.addOffset(n.p, n.offset)
	}
	if want := []PartitionOffsets{{0, 1, 1}, {2, 9, 11}, {10, 4, 5}}; !slices.Equal(res.Offsets, want) {
		t.Errorf("offsets are %v, want %v", res.Offsets, want)
	}
}
