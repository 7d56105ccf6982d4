package manifest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

const segmentSuffix = ".segment"

// Segment is a data file with consecutive record batches of one partition of a topic; see package tier. It
// has no rows, and its Created is the time at which the log got its last batch. It requires feature.Growth.
type Segment struct {
	File
	Partition log.PartitionID // from log.FirstBatches on
	Extent
}

// Extent describes the records of a Segment.
type Extent struct {
	Range
	MaxTime int64 `json:"max_time"` // the highest timestamp of a record in milliseconds, or -1
}

// IsSegment reports whether a data file is a Segment.
func IsSegment(path string) bool { return strings.HasSuffix(path, segmentSuffix) }

// SegmentPath returns the path of a Segment in a result of Folder.
func SegmentPath(folder string, p log.PartitionID, first log.Offset) string {
	return fmt.Sprintf("%s/%d-%020d%s", folder, p-log.FirstBatches, first, segmentSuffix)
}

// Segments returns the segments of a topic by partition, in the order of their offsets.
func Segments(v *materializer.View, t log.TableID) (map[log.PartitionID][]Segment, error) {
	all := map[log.PartitionID][]Segment{}
	err := scan(v, catalog.SystemDataFiles, t, func(r materializer.KeyedRow) error {
		if !IsSegment(r.Row.Column(filePath).Str()) {
			return nil
		}
		var extents map[log.PartitionID]Extent
		f, err := decodeFile(r.Row)
		err = cmp.Or(err, json.Unmarshal([]byte(r.Row.Column(fileOffsets).Str()), &extents))
		for p, e := range extents {
			all[p] = append(all[p], Segment{File: f, Partition: p, Extent: e})
		}
		return err
	})
	for _, segments := range all {
		slices.SortFunc(segments, func(a, b Segment) int { return cmp.Compare(a.First, b.First) })
	}
	return all, err
}

// SegmentsEnd returns the offset after the last of the segments of a partition, or 0.
func SegmentsEnd(segments []Segment) log.Offset {
	if len(segments) == 0 {
		return 0
	}
	return segments[len(segments)-1].Last + 1
}

// ChangeSegments returns a batch that adds and removes segments of t, and takes the next commit number. It
// is rejected if the manifest has changed since v.
func ChangeSegments(v *materializer.View, t *catalog.Table, added, removed []Segment) (*mutation.Batch, error) {
	ms, err := renumber(v, t, nil)
	if err != nil {
		return nil, err
	}
	for i := range added {
		s := &added[i]
		extents, err := json.Marshal(map[log.PartitionID]Extent{s.Partition: s.Extent})
		m, failed := put(v, catalog.SystemDataFiles, nil, bigint(int64(t.ID)), datum.TextOf(s.Path), datum.TextOf(""), datum.TextOf("segment"),
			bigint(s.Flush), integer(1), bigint(0), bigint(s.Bytes), datum.BlobOf(s.Checksum), datum.JSONOf(string(extents)),
			datum.IntOf(datum.TimestampTZ, s.Created))
		if err := cmp.Or(err, failed); err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	for i := range removed {
		m, err := removal(v, t, &removed[i].File)
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	return newBatch(ms), nil
}
