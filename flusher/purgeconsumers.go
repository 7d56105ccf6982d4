package flusher

import (
	"context"
	"fmt"
	"math"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Messages about consumer groups name none, because the reader may lack the right to see them.

// groupOffsets has the lowest offset that a consumer group has committed in each partition of a table.
type groupOffsets map[log.PartitionID]int64

func readGroupOffsets(v *materializer.View, t *catalog.Table) (groupOffsets, error) {
	const topic, partition, committed = 1, 2, 3
	lowest := groupOffsets{}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemConsumerGroups), 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(r.Row.Column(topic).Str()+".", t.QualifiedName()+".") { // includes .changes and .avro
			continue
		}
		p, at := log.PartitionID(r.Row.Column(partition).Int()), r.Row.Column(committed).Int()
		if other, ok := lowest[p]; at >= 0 && (!ok || at < other) {
			lowest[p] = at
		}
	}
	return lowest, nil
}

// lack reports whether a group has not committed the change at one of the offsets.
func (g groupOffsets) lack(needed map[log.PartitionID]int64) bool {
	for p, last := range needed {
		if at, ok := g[p]; ok && at <= last {
			return true
		}
	}
	return false
}

// warnOfConsumers returns warnings if consumer groups of t or its views may miss the deletions of the
// purged rows. needed has the results of selection.lastDeletion.
func warnOfConsumers(v *materializer.View, t *catalog.Table, needed map[log.PartitionID]int64) (warnings []string, err error) {
	const text = "Kafka consumers of %s may never receive the deletions; find them in system.consumer_groups, and remove the rows from their copies"
	groups, err := readGroupOffsets(v, t)
	if err != nil || len(needed) == 0 {
		return nil, err
	}
	if groups.lack(needed) {
		warnings = []string{fmt.Sprintf(text, t.QualifiedName())}
	}
	deletes := false
	for _, last := range needed {
		deletes = deletes || last == math.MaxInt64
	}
	for _, d := range v.Catalog().DerivedFrom(t) {
		if groups, err = readGroupOffsets(v, d); err != nil {
			return nil, err
		}
		for p, at := range groups {
			if end, err := v.End(log.Partition{Table: d.ID, ID: p}); err != nil || deletes || at < int64(end) {
				return append(warnings, fmt.Sprintf(text, "the views of "+t.QualifiedName())), err
			}
		}
	}
	return warnings, nil
}

// checkConsumed returns an error while a consumer group of d has not committed the given deletions.
func (p *purge) checkConsumed(d *catalog.Table, deletions map[log.PartitionID]int64) error {
	groups, err := viewTable(p.Flusher, d.ID, readGroupOffsets)
	if err == nil && groups.lack(deletions) {
		err = fmt.Errorf("a Kafka consumer group has not read deletions of %s %s that may concern other rows; "+
			"find it in system.consumer_groups, and let it catch up, reset its offsets or delete it", d.Noun(), d.QualifiedName())
	}
	return err
}

// unreadDeletions returns the last deletion in each partition of d that a consumer group has yet to read.
func (p *purge) unreadDeletions(ctx context.Context, d *catalog.Table) (map[log.PartitionID]int64, error) {
	groups, err := viewTable(p.Flusher, d.ID, readGroupOffsets)
	if err != nil || len(groups) == 0 {
		return nil, err
	}
	last := map[log.PartitionID]int64{}
	return last, p.scanPartitions(ctx, d, func(scan *changeScan, part log.PartitionID) error {
		return scan.each(ctx, part, log.Offset(groups[part]), func(c *row.Change) error {
			if c.Op == row.Deleted {
				last[part] = int64(c.Offset)
			}
			return nil
		})
	})
}
