package segment

import (
	"math"
	"slices"
	"testing"

	"kalamlog.dev/kalam/log/internal/entry"
	"kalamlog.dev/kalam/log/internal/types"
)

// frameOf returns the frame of records.
func frameOf(t testing.TB, p types.Partition, base types.Offset, records ...string) []byte {
	t.Helper()
	b := make([]byte, frameHeaderSize)
	for _, r := range records {
		b = entry.AppendBytes(b, []byte(r))
	}
	if err := sealFrame(b, partitionSeed(p), frame{base: base, count: uint32(len(records)), index: 9, timestamp: -4}); err != nil {
		t.Fatal(err)
	}
	return b
}

func FuzzDecodeFrame(f *testing.F) {
	p := types.Partition{Table: 3, ID: 4}
	f.Add(frameOf(f, p, 7, "a", "", "record"), false)
	f.Add(frameOf(f, p, math.MaxUint64, "a"), true)
	f.Add([]byte{}, false)
	f.Fuzz(func(t *testing.T, data []byte, reseal bool) {
		if reseal && len(data) >= frameHeaderSize { // get past the checksum
			fr := frame{base: 1, count: uint32(len(data)) % 9, index: 1}
			if err := sealFrame(data, partitionSeed(p), fr); err != nil {
				t.Fatal(err)
			}
		}
		fr, err := decodeFrame(data, partitionSeed(p))
		if err != nil {
			return
		}
		if fr.size > int64(len(data)) || fr.count == 0 {
			t.Fatalf("frame %+v of %d bytes", fr, len(data))
		}
		records, err := fr.appendRecords(nil, p, fr.base)
		if err == nil && len(records) != int(fr.count) {
			t.Fatalf("%d records, want %d", len(records), fr.count)
		}
	})
}

func TestFramesOfOtherPartitionsDoNotPass(t *testing.T) {
	t.Parallel()
	b := frameOf(t, types.Partition{Table: 3, ID: 4}, 7, "a", "bc")
	if fr, err := decodeFrame(b, partitionSeed(types.Partition{Table: 3, ID: 4})); err != nil || fr.base != 7 || fr.count != 2 || fr.index != 9 || fr.timestamp != -4 {
		t.Errorf("%+v, %v", fr, err)
	}
	if _, err := decodeFrame(b, partitionSeed(types.Partition{Table: 3, ID: 5})); err == nil {
		t.Error("a frame of another partition passed")
	}
}

func FuzzDecodeIndex(f *testing.F) {
	seed := indexSeed(types.Partition{Table: 1, ID: 2}, 30)
	two := appendIndexChunk(nil, seed, []indexEntry{{offset: 30, position: 0}, {offset: 40, index: 1, timestamp: 2, position: 5000}})
	f.Add(appendIndexChunk(two, seed, []indexEntry{{offset: 50, position: 9999}}))
	f.Add([]byte{1, 0, 0, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, whole := decodeIndex(data, seed)
		if whole && len(data) > 0 && len(entries) == 0 {
			t.Fatal("a whole index without entries")
		}
		for i := 1; i < len(entries); i++ {
			if entries[i].offset <= entries[i-1].offset || entries[i].position <= entries[i-1].position {
				t.Fatalf("entries out of order: %v", entries)
			}
		}
	})
}

func TestTailPlan(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		bases        []types.Offset
		start, end   types.Offset
		keep, remove []types.Offset
		fails        bool
	}{
		{nil, 0, 0, nil, nil, false},
		{[]types.Offset{0}, 0, 0, nil, []types.Offset{0}, false},
		{[]types.Offset{0}, 0, 5, []types.Offset{0}, nil, false},
		{[]types.Offset{10, 0, 5}, 0, 7, []types.Offset{0, 5}, []types.Offset{10}, false},
		{[]types.Offset{0, 5, 10}, 0, 5, []types.Offset{0}, []types.Offset{10, 5}, false},
		{nil, 0, 5, nil, nil, true},
		{[]types.Offset{5}, 0, 5, nil, nil, true},
		{[]types.Offset{3}, 0, 5, nil, nil, true},
		{[]types.Offset{3}, 3, 5, []types.Offset{3}, nil, false},
		{[]types.Offset{3}, 4, 5, []types.Offset{3}, nil, false},
		{[]types.Offset{0, 3}, 4, 5, []types.Offset{0, 3}, nil, false},
		{[]types.Offset{4, 7}, 3, 9, nil, nil, true}, // one more than the start allows is missing
		{[]types.Offset{7}, 3, 5, nil, nil, true},
		{nil, 5, 5, nil, nil, false},
		{[]types.Offset{5}, 5, 5, nil, []types.Offset{5}, false},
		{[]types.Offset{0}, 6, 5, nil, nil, true},
	} {
		plan, err := planTail(c.bases, c.start, c.end)
		if (err != nil) != c.fails || !slices.Equal(plan.keep, c.keep) || !slices.Equal(plan.remove, c.remove) {
			t.Errorf("%v from %d until %d: %+v, %v", c.bases, c.start, c.end, plan, err)
		}
	}
}
