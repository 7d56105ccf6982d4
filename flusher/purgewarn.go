package flusher

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// keyChange is an insertion or a deletion. An UPDATE of the primary key is stored as one of each with
// the same timestamp, and so is a transaction that replaces a row by an unrelated one.
type keyChange struct {
	op        row.ChangeOp
	timestamp int64
}

// counterpart returns the other half of the UPDATE that may have caused c.
func counterpart(c *row.Change) keyChange {
	if c.Op == row.Inserted {
		return keyChange{row.Deleted, c.Timestamp}
	}
	return keyChange{row.Inserted, c.Timestamp}
}

// warnOfOtherKeys returns a warning if one of the wanted changes exists and is not selected.
func (f *Flusher) warnOfOtherKeys(ctx context.Context, t *catalog.Table, selected purgedOffsets, wanted map[keyChange]bool) ([]string, error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	found := map[int64]bool{}
	err := f.scanPartitions(ctx, t, func(scan *changeScan, p log.PartitionID) error {
		return scan.each(ctx, p, 0, func(c *row.Change) error {
			if wanted[keyChange{c.Op, c.Timestamp}] && !selected[p].Contains(uint64(c.Offset)) {
				found[c.Timestamp] = true
			}
			return nil
		})
	})
	if err != nil || len(found) == 0 {
		return nil, err
	}
	const maxTimes = 100
	var times []string
	for _, at := range slices.Sorted(maps.Keys(found)) {
		times = append(times, time.UnixMicro(at).UTC().Format("'2006-01-02 15:04:05.000000-07'"))
	}
	when := "IN (" + strings.Join(times, ", ") + ")"
	if len(times) > maxTimes {
		when = "BETWEEN " + times[0] + " AND " + times[len(times)-1]
	}
	return []string{fmt.Sprintf("an UPDATE may have changed the primary key of a purged row, and versions with another key are not purged; "+
		"to find such keys, run: SELECT * FROM CHANGES(%q.%q) WHERE _op <> 'update' AND _timestamp %s", t.Namespace, t.Name, when)}, nil
}

// warnOfConsumers returns a warning if a consumer group has not committed the last offset that it needs
// in a partition. It names no group, because the caller may lack the right to see them.
func warnOfConsumers(v *materializer.View, t *catalog.Table, needed map[log.PartitionID]int64) ([]string, error) {
	const topic, partition, committed = 1, 2, 3
	topics := []string{t.QualifiedName(), t.QualifiedName() + ".changes"}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemConsumerGroups), 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		last, affected := needed[log.PartitionID(r.Row.Column(partition).Int())]
		if affected && r.Row.Column(committed).Int() <= last && slices.Contains(topics, r.Row.Column(topic).Str()) {
			return []string{"Kafka consumers of " + t.QualifiedName() + " may never receive the deletions; " +
				"find them in system.consumer_groups, and remove the rows from their copies"}, nil
		}
	}
	return nil, nil
}

// lastDeletion returns the offset at which all selected rows are deleted, or math.MaxInt64 if one exists.
func (s *selection) lastDeletion() int64 {
	existing := s.rows
	for _, c := range s.counterparts {
		if c.op == row.Inserted {
			existing--
		}
	}
	if existing > 0 {
		return math.MaxInt64
	}
	return int64(s.offsets.Maximum())
}
