package retention

import (
	"fmt"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/tier"
)

// moveBatches plans where the batches of a topic are to begin: behind those whose records are rows
// that have left the log, since what is left of the rows refers to them.
func (r *Enforcer) moveBatches(v *materializer.View, t *catalog.Table) (*mutation.Batch, func(), error) {
	uploaded := sync.OnceValues(func() (tier.Listing, error) { return manifest.Segments(v, t.ID) })
	starts := map[log.PartitionID]log.Start{}
	for number := range t.Topic.Partitions {
		p := t.BatchPartition(int32(number))
		start, err := v.Start(p)
		if err != nil {
			return nil, nil, err
		}
		rows, err := v.Start(t.RowsOf(p))
		if err != nil {
			return nil, nil, err
		}
		if rows.Index <= start.Index && !t.Topic.Staging {
			continue
		}
		to, err := r.unneeded(t, p)
		if err == nil && t.Topic.Compacts() {
			to, err = r.oldBatches(t, p, to)
		}
		if err == nil && to > start.Offset && t.Topic.Uploads() {
			to, err = r.uploadedBatches(t, p, uploaded, to)
		}
		if err == nil && to > start.Offset {
			starts[p.ID], err = r.startAt(p, to)
		}
		if err != nil {
			return nil, nil, gone(err)
		}
	}
	if len(starts) == 0 {
		return nil, nil, nil
	}
	b, err := manifest.MoveStarts(v, t, starts, r.node.Now())
	return b, nil, err
}

// unneeded returns the offset before which no batch of a partition is needed any more.
func (r *Enforcer) unneeded(t *catalog.Table, p log.Partition) (log.Offset, error) {
	if t.Topic.Staging { // what has ended has been written, or never will be
		return r.node.State.Needed(p, r.node.Log.End(p))
	}
	return r.unreferenced(t, p)
}

// oldBatches returns the offset before which the batches of a topic that is compact, and not only
// that, are too old. It lies before most. Clients delete batches of any topic.
func (r *Enforcer) oldBatches(t *catalog.Table, p log.Partition, most log.Offset) (log.Offset, error) {
	deleted, err := r.node.State.Deleted(p)
	age := t.Options.Retention.Or(r.options.Retention).Age
	if err != nil || !t.Topic.Deletes() || age == limit.Unlimited || r.node.Held(t.Created) {
		return min(deleted, most), err
	}
	old, _, err := r.node.Log.OffsetAtTime(p, r.node.Now()-time.Duration(age).Microseconds())
	return min(max(old, deleted), most), err
}

// uploadedBatches returns the offset, at most most, before which the batches of a partition are in remote
// segments, or have exceeded the retention of the topic.
func (r *Enforcer) uploadedBatches(t *catalog.Table, p log.Partition, uploaded func() (tier.Listing, error), most log.Offset) (log.Offset, error) {
	segments, err := uploaded()
	if err != nil {
		return 0, err
	}
	total := r.TotalLimits(t)
	before, err := r.node.State.Deleted(p)
	if err == nil {
		before, err = r.beforeBytes(p, before, total.Bytes)
	}
	if err == nil && total.Age < limit.Unlimited {
		var old log.Offset
		old, _, err = r.node.Log.OffsetAtTime(p, r.node.Now()-time.Duration(total.Age).Microseconds())
		before = max(before, old)
	}
	return min(max(before, manifest.SegmentsEnd(segments[p.ID])), most), err
}

// lastRemoved returns the last entry of which a partition that begins at start has no change any
// more.
func (r *Enforcer) lastRemoved(p log.Partition, start log.Start) (log.Index, error) {
	if start.Offset >= r.node.Log.End(p) {
		return start.Index, nil
	}
	first, err := r.record(p, start.Offset)
	return first.Index - 1, err
}

// shortenTopic plans to remove the rows of batches that clients have deleted, and of the oldest ones
// of partitions with more than most bytes, as Kafka does. If partitions share a partition of rows, its
// start stays before the oldest batch that any of them keeps.
func (r *Enforcer) shortenTopic(t *catalog.Table, logs []*partitionLog, most limit.Bytes) error {
	kept := make([]log.Offset, t.Topic.Partitions) // the first offset that stays
	removable := map[*partitionLog]log.Index{}
	for number := range kept {
		p := t.BatchPartition(int32(number))
		before, err := r.node.State.Deleted(p)
		if err == nil {
			before, err = r.beforeBytes(p, before, most)
		}
		last := log.Index(0)
		if err == nil {
			last, err = r.lastBatch(p, before)
		}
		if err != nil {
			return fmt.Errorf("shorten topic %s, partition %d: %w", t.Name, number, err)
		}
		l := logs[t.RowsOf(p).ID]
		kept[number], removable[l] = max(before, r.node.Log.Start(p)), max(removable[l], last)
	}
	for number, first := range kept {
		p := t.BatchPartition(int32(number))
		l := logs[t.RowsOf(p).ID]
		if removable[l] == 0 || first >= r.node.Log.End(p) {
			continue
		}
		next, err := r.node.Log.Read(p, first, 1)
		if err != nil {
			return fmt.Errorf("shorten topic %s, partition %d: %w", t.Name, number, err)
		}
		if len(next) > 0 { // compaction may have removed the remaining batches
			removable[l] = min(removable[l], next[0].Index-1)
		}
	}
	for l, last := range removable {
		if last == 0 {
			continue
		}
		to, err := r.node.Log.OffsetBehind(l.id, last)
		if err != nil {
			return err
		}
		l.to = max(l.to, min(to, l.flushed))
	}
	return nil
}

// beforeBytes returns the offset, at least before, before which a partition's batches have to go so
// that it has at most most bytes.
func (r *Enforcer) beforeBytes(p log.Partition, before log.Offset, most limit.Bytes) (log.Offset, error) {
	if most == limit.Unlimited {
		return before, nil
	}
	segments, err := r.node.Log.Segments(p)
	if err != nil {
		return 0, err
	}
	total := int64(0)
	for _, s := range segments {
		total += s.Bytes
	}
	for _, s := range segments {
		if total <= int64(most) || !s.Sealed {
			break
		}
		total, before = total-s.Bytes, max(before, s.End)
	}
	return before, nil
}

// lastBatch returns the last entry all of whose batches lie before an offset, 0 if none is kept.
func (r *Enforcer) lastBatch(p log.Partition, before log.Offset) (log.Index, error) {
	if before <= r.node.Log.Start(p) {
		return 0, nil
	}
	if before < r.node.Log.End(p) {
		next, err := r.record(p, before)
		return next.Index - 1, err
	}
	last, err := r.record(p, before-1)
	return last.Index, err
}

// unreferenced returns the offset before which no kept row refers to a batch.
func (r *Enforcer) unreferenced(t *catalog.Table, p log.Partition) (log.Offset, error) {
	rows, err := r.node.State.RowsStart(t.RowsOf(p))
	if err != nil || rows.Index == 0 {
		return 0, err
	}
	last, err := r.lastRemoved(t.RowsOf(p), rows)
	if err != nil {
		return 0, err
	}
	end, err := r.node.Log.OffsetBehind(p, last)
	if err != nil {
		return 0, err
	}
	return r.node.State.Needed(p, end)
}
