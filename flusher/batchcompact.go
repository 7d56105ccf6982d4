package flusher

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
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

// compactionDelay returns the age at which the records of t are flushed, sealed and released by
// their rows, so that they are compacted within max.compaction.lag.ms. It is half of that setting,
// because the newest record of a segment ages only after the segment is sealed.
func compactionDelay(t *catalog.Table) time.Duration {
	if t.Topic == nil || !t.Topic.Compacts() {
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

// topicCompactor compacts the topics of this node, whether it leads or not.
type topicCompactor struct {
	*retention

	done map[log.Partition]compaction
}

func newTopicCompactor(f *Flusher) *topicCompactor {
	return &topicCompactor{retention: newRetention(f), done: map[log.Partition]compaction{}}
}

// run looks at all topics again and again until life ends.
func (r *topicCompactor) run(life context.Context) {
	if r.flusher.options.CheckInterval < 0 { // nothing runs by itself
		return
	}
	ticker := time.NewTicker(min(r.flusher.options.CheckInterval, r.flusher.options.RetentionInterval))
	defer ticker.Stop()
	for {
		select {
		case <-life.Done():
			return
		case <-ticker.C:
		}
		if err := r.compactAll(life); err != nil && life.Err() == nil {
			r.flusher.options.Logger.Error("topics are not compacted, trying again", "error", err)
		}
	}
}

func (r *topicCompactor) compactAll(ctx context.Context) (err error) {
	v, err := r.flusher.options.State.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	tables := v.Catalog().AllTables()
	closeView(v, &err)
	now, next := r.flusher.options.Clock.Now(), map[log.TableID]time.Time{}
	for _, t := range tables {
		if t.Topic == nil || !t.Topic.Compacts() {
			continue
		}
		if next[t.ID] = r.next[t.ID]; r.isDue(t, now) {
			next[t.ID] = now.Add(r.interval(t))
			err = errors.Join(err, r.compact(ctx, t))
		}
	}
	r.next = next
	maps.DeleteFunc(r.done, func(p log.Partition, _ compaction) bool { return next[p.Table].IsZero() })
	return err
}

// compact removes superseded records from the batches of t.
func (r *topicCompactor) compact(ctx context.Context, t *catalog.Table) error {
	for number := range t.Topic.Partitions {
		p := t.BatchPartition(int32(number))
		if err := r.compactPartition(ctx, t, p); gone(err) != nil && !errors.Is(err, log.ErrPostponed) {
			return fmt.Errorf("compact partition %d of topic %s: %w", number, t.Name, err)
		}
	}
	return nil
}

// unreferenced returns the offset before which no kept row refers to a batch.
func (r *retention) unreferenced(t *catalog.Table, p log.Partition) (log.Offset, error) {
	rows, err := r.flusher.options.State.RowsStart(t.RowsOf(p))
	if err != nil || rows.Index == 0 {
		return 0, err
	}
	last, err := r.lastRemoved(t.RowsOf(p), rows)
	if err != nil {
		return 0, err
	}
	end, err := r.flusher.options.Log.OffsetBehind(p, last)
	if err != nil {
		return 0, err
	}
	return r.flusher.options.State.Needed(p, end)
}

// released is unreferenced, but includes batches that follow the last row and will never be rows:
// those of aborted transactions, and markers.
func (r *topicCompactor) released(t *catalog.Table, p log.Partition) (_ log.Offset, err error) {
	o, rows := &r.flusher.options, t.RowsOf(p)
	before, err := r.unreferenced(t, p)
	if err != nil {
		return 0, err
	}
	stable, err := o.State.Needed(p, o.Log.End(p))
	if err != nil || stable <= before {
		return before, err
	}
	v, err := o.State.View() // after Needed, so that it has the rows of all batches before stable
	if err != nil {
		return 0, fmt.Errorf("open view: %w", err)
	}
	defer closeView(v, &err)
	start, err := v.Start(rows)
	if err != nil {
		return 0, err
	}
	if end, err := v.End(rows); err != nil || start.Offset < end {
		return before, err
	}
	return stable, nil
}

// olderThan returns the offset before which the batches of p have at least an age.
func (r *topicCompactor) olderThan(p log.Partition, age time.Duration) (log.Offset, error) {
	if age == noLimit {
		return 0, nil
	}
	offset, _, err := r.flusher.options.Log.OffsetAtTime(p, r.now()-age.Microseconds())
	return offset, err
}

// compactable returns the offset before which batches may be rewritten.
func (r *topicCompactor) compactable(t *catalog.Table, p log.Partition) (log.Offset, error) {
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
func (r *topicCompactor) due(t *catalog.Table, p log.Partition) (log.Offset, error) {
	done, l := r.done[p], r.flusher.options.Log
	overdue, err := r.olderThan(p, compactionDelay(t))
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

// compactPartition makes a pass if one is due.
func (r *topicCompactor) compactPartition(ctx context.Context, t *catalog.Table, p log.Partition) error {
	last, err := r.due(t, p)
	if err != nil || last == 0 {
		return err
	}
	done := r.done[p]
	pass := compactor{retention: r.retention, table: t, partition: p, newest: map[keySum]log.Offset{}}
	if pass.end, err = pass.learn(ctx, max(done.clean, r.flusher.options.Log.Start(p)), last); err != nil {
		return err
	}
	freed, err := r.flusher.options.Log.Rewrite(p, pass.end, pass.rewrite)
	if err != nil {
		return err
	}
	done = compaction{clean: pass.end}
	segments, err := r.flusher.options.Log.Segments(p)
	if err != nil {
		return err
	}
	for _, s := range segments {
		if s.End <= pass.end {
			done.bytes += s.Bytes
		}
	}
	r.done[p] = done
	if freed > 0 {
		r.flusher.options.Logger.Info("topic compacted", "topic", t.Name, "partition", p.ID-log.FirstBatches, "freed", freed)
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
	*retention

	table     *catalog.Table
	partition log.Partition
	newest    map[keySum]log.Offset // of the keys in the part that was dirty
	aborted   []kafkastate.EndedTransaction
	end       log.Offset // of that part
}

// learn notes where the newest record of each key lies from an offset on. It returns how far it has
// come: to last, unless there are too many keys.
func (c *compactor) learn(ctx context.Context, from, last log.Offset) (log.Offset, error) {
	note := func(e kafkastate.EndedTransaction) { c.aborted = append(c.aborted, e) }
	if err := c.flusher.options.State.Aborted(c.partition, 0, note); err != nil {
		return 0, err
	}
	for from < last && len(c.newest) < keysAtOnce {
		if ctx.Err() != nil {
			return 0, ctx.Err()
		}
		records, err := c.flusher.options.Log.Read(c.partition, from, chunkBytes)
		if err != nil {
			return 0, err
		}
		for i := range records {
			h, err := recordbatch.ReadHeader(records[i].Data)
			if err != nil {
				return 0, err
			}
			from = records[i].Offset + log.Offset(h.LastDelta) + 1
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

// rewrite leaves out what is superseded, tombstones that everybody has had time to see, and what was
// aborted.
func (c *compactor) rewrite(first log.Offset, batch []byte) ([]byte, error) {
	h, err := recordbatch.ReadHeader(batch)
	if err != nil || h.Control {
		return batch, err
	}
	aborted := c.wasAborted(&h, first)
	seen := time.Duration(c.now())*time.Microsecond - c.table.Topic.KeepsTombstones()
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
