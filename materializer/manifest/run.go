package manifest

import (
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Run is the files of one flush, or of consecutive flushes that were compacted together. In each
// partition, they hold a range of offsets that follows that of the previous run.
type Run struct {
	Files   []File
	Offsets map[log.PartitionID]Range
	Rows    int64
	Kept    int64 // rows that are not in Manifest.Removed
	Bytes   int64
}

// Runs returns the runs in the order of their offsets.
func (m *Manifest) Runs() []Run {
	byFlush := map[int64][]File{}
	for _, f := range m.Files {
		byFlush[f.Flush] = append(byFlush[f.Flush], f)
	}
	runs := make([]Run, 0, len(byFlush))
	for _, flush := range slices.Sorted(maps.Keys(byFlush)) {
		runs = append(runs, m.runOf(byFlush[flush]))
	}
	return runs
}

func (m *Manifest) runOf(files []File) Run {
	run := Run{Files: files, Offsets: map[log.PartitionID]Range{}}
	for i := range files {
		run.Rows += files[i].Rows
		run.Bytes += files[i].Bytes
		for p, r := range files[i].Offsets {
			if other, ok := run.Offsets[p]; ok {
				r = Range{First: min(r.First, other.First), Last: max(r.Last, other.Last)}
			}
			run.Offsets[p] = r
		}
	}
	for p, r := range run.Offsets {
		run.Kept += int64(r.Last-r.First+1) - m.Removed.CountIn(p, r)
	}
	run.Kept = min(run.Kept, run.Rows) // Discard leaves gaps
	return run
}

// Stored returns the offsets of set without the removed ones that compaction has dropped from the
// files of t.
func (m *Manifest) Stored(t *catalog.Table, set Offsets) Offsets {
	if len(m.Removed) == 0 || t.Kind == catalog.Stream { // Run.Kept of a stream is an upper bound
		return set
	}
	runs, stored := m.Runs(), maps.Clone(set)
	for p, removed := range m.Removed {
		dropped := removed.Clone()
		for _, run := range runs {
			if r, ok := run.Offsets[p]; ok && run.Kept < run.Rows {
				dropped.RemoveRange(uint64(r.First), uint64(r.Last)+1)
			}
		}
		if set[p] != nil {
			stored[p] = roaring64.AndNot(set[p], dropped)
		}
	}
	return stored
}

// Cutoffs has, for each partition of a stream, the offset before which its rows have expired.
type Cutoffs map[log.PartitionID]log.Offset

// Cover reports whether all rows of a run have expired.
func (c Cutoffs) Cover(run *Run) bool {
	for p, r := range run.Offsets {
		if r.Last >= c[p] {
			return false
		}
	}
	return true
}

// CountIn returns how many rows of a run have expired. It is an upper bound if the run has gaps.
func (c Cutoffs) CountIn(run *Run) (n int64) {
	for p, r := range run.Offsets {
		if end := min(c[p], r.Last+1); end > r.First {
			n += int64(end - r.First)
		}
	}
	return min(n, run.Rows)
}

// Within returns the lowest cutoffs that expire the same rows of runs as c does.
func (c Cutoffs) Within(runs []Run) Cutoffs {
	within := Cutoffs{}
	for _, run := range runs {
		for p, r := range run.Offsets {
			if end := min(c[p], r.Last+1); end > r.First {
				within[p] = max(within[p], end)
			}
		}
	}
	return within
}
