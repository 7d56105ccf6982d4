package retention

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkastate"
)

// A topic that is compact keeps the newest record of each key. Each node removes the others from its
// own log, at its own time: what consumers may rely on is the same.
const (
	// compactAfter is how long the rows of such a topic stay in the log: their batches can only be
	// changed when no row refers to them any more.
	compactAfter = limit.Duration(time.Hour)
	// keysAtOnce bounds the memory of one pass, about 100 bytes a key.
	keysAtOnce = 1 << 20
	// leastDelay keeps a tiny max.compaction.lag.ms from causing a flush and a pass for each record.
	leastDelay = 5 * time.Second
	noLimit    = time.Duration(math.MaxInt64)
)

// CompactionDelay returns the age at which the records of t are flushed, sealed and released by
// their rows, so that they are compacted within max.compaction.lag.ms. It is half of that setting,
// because the newest record of a segment ages only after the segment is sealed.
func CompactionDelay(t *catalog.Table) time.Duration {
	if !isCompacted(t) {
		return noLimit
	}
	if _, most := t.Topic.CompactionLag(); most < noLimit-time.Millisecond {
		return max(most/2, leastDelay)
	}
	return noLimit
}

// compaction is how far a partition's batches are compacted here. It is not kept over restarts.
type compaction struct {
	clean log.Offset // before it, each key has one record
	bytes int64      // of the segments then
}

// TopicCompactor compacts the topics of this node, whether it leads or not.
type TopicCompactor struct {
	MaxKeys int // of one pass; must be set before the first one

	node      *host.Node
	retention *Enforcer
	done      map[log.Partition]compaction
	backlogs  backlogs
}

// NewTopicCompactor returns a TopicCompactor that owns r.
func NewTopicCompactor(r *Enforcer) *TopicCompactor {
	return &TopicCompactor{MaxKeys: keysAtOnce, node: r.node, retention: r, done: map[log.Partition]compaction{}}
}

// Run calls CompactDue periodically until life ends.
func (r *TopicCompactor) Run(life context.Context, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-ticker.C:
		}
		err := r.CompactDue(life)
		for err == nil && r.backlogs.exist() {
			err = r.CompactDue(life)
		}
		if err != nil && life.Err() == nil && !host.HasMoved(err) {
			r.node.Logger.Error("topics are not compacted, trying again", "error", err)
		}
	}
}

// CompactDue makes one pass over the partitions that are due. A topic that needs another one is due
// again at once.
func (r *TopicCompactor) CompactDue(ctx context.Context) error {
	c := r.node.State.Catalog()
	due, err := r.retention.tables(func(t *catalog.Table) bool { return isCompacted(t) && c.Serves(t.ID) })
	behind := map[log.TableID]bool{}
	for _, t := range due {
		if r.node.Held(t.Created) {
			continue
		}
		result, failed := r.compact(ctx, t)
		err = errors.Join(err, failed)
		if failed == nil && result.unfinished {
			behind[t.ID], r.retention.next[t.ID] = true, r.node.Clock.Now()
			r.backlogs.update(t.ID, r.size(t), result)
		}
	}
	r.backlogs.keep(behind)
	maps.DeleteFunc(r.done, func(p log.Partition, _ compaction) bool { return r.retention.next[p.Table].IsZero() })
	return err
}

// compact removes superseded records from the batches of t.
func (r *TopicCompactor) compact(ctx context.Context, t *catalog.Table) (result passResult, err error) {
	var passed []log.Partition
	for number := range t.Topic.Partitions {
		p, before := t.BatchPartition(int32(number)), result.read
		if err := r.compactPartition(ctx, t, p, &result); gone(err) != nil && !errors.Is(err, log.ErrPostponed) {
			return result, fmt.Errorf("compact partition %d of topic %s: %w", number, t.Name, err)
		}
		if result.read > before {
			passed = append(passed, p)
		}
	}
	result.unfinished = slices.ContainsFunc(passed, func(p log.Partition) bool {
		last, err := r.due(t, p)
		return err == nil && last > 0
	})
	return result, nil
}

// released is unreferenced, but includes batches that follow the last row and will never be rows:
// those of aborted transactions, and markers.
func (r *TopicCompactor) released(t *catalog.Table, p log.Partition) (log.Offset, error) {
	rows := t.RowsOf(p)
	before, err := r.retention.unreferenced(t, p)
	if err != nil {
		return 0, err
	}
	stable, err := r.node.State.Needed(p, r.node.Log.End(p))
	if err != nil || stable <= before {
		return before, err
	}
	// The view follows Needed, so that it has the rows of all batches before stable.
	return host.Read(r.node, func(v *materializer.View) (log.Offset, error) {
		start, err := v.Start(rows)
		if err != nil {
			return 0, err
		}
		if end, err := v.End(rows); err != nil || start.Offset < end {
			return before, err
		}
		return stable, nil
	})
}

// olderThan returns the offset before which the batches of p have at least an age.
func (r *TopicCompactor) olderThan(p log.Partition, age time.Duration) (log.Offset, error) {
	if age == noLimit {
		return 0, nil
	}
	offset, _, err := r.node.Log.OffsetAtTime(p, r.node.Now()-age.Microseconds())
	return offset, err
}

// compactable returns the offset before which batches may be rewritten.
func (r *TopicCompactor) compactable(t *catalog.Table, p log.Partition) (log.Offset, error) {
	end, err := r.released(t, p)
	least, _ := t.Topic.CompactionLag()
	if err != nil || least == 0 {
		return end, err
	}
	old, err := r.olderThan(p, least)
	return min(end, old), err
}

// due returns the offset up to which a pass should compact p, or 0. A pass is due if there are as
// many new bytes as are clean, or if a new record has waited too long.
func (r *TopicCompactor) due(t *catalog.Table, p log.Partition) (log.Offset, error) {
	done, l := r.done[p], r.node.Log
	overdue, err := r.olderThan(p, CompactionDelay(t))
	urgent := overdue > max(done.clean, l.Start(p))
	if err == nil && urgent {
		err = l.Seal(p, overdue)
	}
	if err != nil {
		return 0, err
	}
	end, err := r.compactable(t, p)
	if err != nil {
		return 0, err
	}
	segments, err := l.Segments(p)
	dirty, last := int64(0), log.Offset(0)
	for _, s := range segments {
		if s.Sealed && s.End <= end && s.End > done.clean {
			dirty, last = dirty+s.Bytes, s.End
		}
	}
	if dirty < done.bytes && !urgent {
		return 0, err
	}
	return last, err
}

// compactPartition makes a pass if one is due, and adds it to result.
func (r *TopicCompactor) compactPartition(ctx context.Context, t *catalog.Table, p log.Partition, result *passResult) error {
	last, err := r.due(t, p)
	if err != nil || last == 0 {
		return err
	}
	done := r.done[p]
	pass := compactor{node: r.node, table: t, partition: p, newest: map[keySum]log.Offset{}, maxKeys: r.MaxKeys}
	if pass.end, err = pass.learn(ctx, max(done.clean, r.node.Log.Start(p)), last); err != nil {
		return err
	}
	freed, err := r.node.Log.Rewrite(p, pass.end, pass.rewrite)
	if err != nil {
		return err
	}
	done = compaction{clean: pass.end}
	segments, err := r.node.Log.Segments(p)
	if err != nil {
		return err
	}
	for _, s := range segments {
		if s.End <= pass.end {
			done.bytes += s.Bytes
		}
	}
	r.done[p] = done
	result.read, result.freed = result.read+pass.read, result.freed+freed
	if freed > 0 {
		r.node.Logger.Info("topic compacted", "topic", t.Name, "partition", p.ID-log.FirstBatches, "freed", freed)
	}
	return nil
}

// keySum stands for a key. Two keys never share one.
type keySum [16]byte

func sumOf(key []byte) keySum {
	sum := sha256.Sum256(key)
	return keySum(sum[:16])
}

// compactor is one pass over a partition.
type compactor struct {
	node      *host.Node
	table     *catalog.Table
	partition log.Partition
	newest    map[keySum]log.Offset // of the keys in the part that was dirty
	maxKeys   int
	aborted   []kafkastate.EndedTransaction
	end       log.Offset // of that part
	read      int64      // its bytes
}

// learn notes where the newest record of each key lies from an offset on. It returns how far it has
// come: to last, unless there are too many keys.
func (c *compactor) learn(ctx context.Context, from, last log.Offset) (log.Offset, error) {
	note := func(e kafkastate.EndedTransaction) { c.aborted = append(c.aborted, e) }
	if err := c.node.State.Aborted(c.partition, 0, note); err != nil {
		return 0, err
	}
	for from < last && len(c.newest) < c.maxKeys {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		records, err := c.node.Log.Read(c.partition, from, host.ChunkBytes)
		if err != nil {
			return 0, err
		}
		for i := range records {
			h, err := recordbatch.ReadHeader(records[i].Data)
			if err != nil {
				return 0, err
			}
			from, c.read = records[i].Offset+log.Offset(h.LastDelta)+1, c.read+int64(len(records[i].Data))
			if h.Control || c.wasAborted(&h, records[i].Offset) {
				continue
			}
			err = recordbatch.Each(records[i].Data, catalog.MaxUnpacked, func(r *recordbatch.Record) error {
				if r.Key != nil {
					c.newest[sumOf(r.Key)] = records[i].Offset + log.Offset(r.Delta)
				}
				return nil
			})
			if err != nil {
				return 0, err
			}
		}
	}
	return min(from, last), nil
}

// wasAborted reports whether a batch belongs to a transaction that was aborted.
func (c *compactor) wasAborted(h *recordbatch.Header, at log.Offset) bool {
	if !h.Transactional {
		return false
	}
	for _, e := range c.aborted {
		if e.Producer == h.ProducerID && e.First <= at && at < e.Marker {
			return true
		}
	}
	return false
}

// rewrite omits superseded and aborted records, and expired tombstones.
func (c *compactor) rewrite(first log.Offset, batch []byte) ([]byte, error) {
	h, err := recordbatch.ReadHeader(batch)
	if err != nil || h.Control {
		return batch, err
	}
	aborted := c.wasAborted(&h, first)
	seen := time.Duration(c.node.Now())*time.Microsecond - c.table.Topic.KeepsTombstones()
	return recordbatch.Filter(batch, catalog.MaxUnpacked, func(r *recordbatch.Record) bool {
		if aborted {
			return false
		}
		newest, known := c.newest[sumOf(r.Key)]
		if r.Key != nil && known && newest > first+log.Offset(r.Delta) {
			return false
		}
		return r.Key == nil || r.Value != nil || time.Duration(r.Timestamp)*time.Millisecond > seen
	})
}
