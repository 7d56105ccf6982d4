package flusher

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// keyWindow is the number of offsets whose keys one scan of the state collects.
const keyWindow = 1 << 18

// copyRun adds the changes of a damaged run that are not removed to w, and returns their number.
func (s *salvage) copyRun(ctx context.Context, run manifest.Run, removed manifest.Offsets, w *fileSet) (rows int64, _ error) {
	files, to := NewHistory(nil, nil, s.store), &router{sharder: sharder{plan: w.plan}, files: w}
	for p := range log.PartitionID(s.table.Partitions) {
		span, ok := run.Offsets[p]
		if !ok {
			continue
		}
		absent := offsetsIn(s.absent[p], span.First, span.Last+1)
		absent.AndNot(offsetsIn(removed[p], span.First, span.Last+1))
		rows += int64(absent.GetCardinality())
		gaps := &gapFiller{salvage: s, partition: p, to: to, pending: absent.Iterator(), changes: s.cursor(p, chunkBytes), successors: s.cursor(p, 16<<10)}
		gaps.latest = max(s.timeBefore[datafile.Address{Partition: p, Offset: span.First}], s.timeFromState[p])
		for r, err := range files.rows(s.table, s.intact(run), p) {
			if err == nil {
				err = gaps.fillBefore(ctx, r.Offset)
			}
			if err == nil && !removed.Contains(p, r.Offset) {
				gaps.latest, err = r.Timestamp, to.flushed(&r)
				rows++
			}
			if err != nil {
				return 0, err
			}
		}
		if err := gaps.fillBefore(ctx, span.Last+1); err != nil {
			return 0, err
		}
	}
	return rows, nil
}

// gapFiller writes the absent changes of one partition of a run, in order.
type gapFiller struct {
	*salvage
	partition log.PartitionID
	to        *router
	pending   roaring64.IntPeekable64

	changes, successors *logCursor
	latest              int64                 // the timestamp of the previous change
	keys                map[log.Offset][]byte // of the current rows with versions before keysEnd
	keysEnd             log.Offset
}

func (g *gapFiller) fillBefore(ctx context.Context, end log.Offset) error {
	for g.pending.HasNext() && g.pending.PeekNext() < uint64(end) {
		m, raw, err := g.find(ctx, log.Offset(g.pending.Next()))
		if err == nil {
			g.latest, err = m.Timestamp, g.to.encoded(m, raw)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// find returns an absent change. One that has left the log becomes an insert, because the history has
// no earlier version of its row.
func (g *gapFiller) find(ctx context.Context, at log.Offset) (datafile.Meta, []byte, error) {
	if at >= g.logStarts[g.partition] {
		c, err := g.changes.at(ctx, at)
		return metaOf(&c), imageOf(&c), err
	}
	m := datafile.Meta{Op: row.Inserted, Partition: g.partition, Offset: at}
	if next, ok := g.replacedBy[datafile.Address{Partition: g.partition, Offset: at}]; ok {
		// Its time is unknown. That of an earlier change keeps the timestamps in order.
		m.Timestamp = g.latest
		c, err := g.successors.at(ctx, next)
		return m, bytes.Clone(c.Old), err
	}
	key, err := g.keyAt(ctx, at)
	if err != nil {
		return m, nil, err
	}
	current, err := g.view.Row(g.table, g.partition, key)
	m.Timestamp, g.timeFromState[g.partition] = current.Timestamp, current.Timestamp
	return m, current.Raw, err
}

// keyAt returns the key of the current row with a version.
func (g *gapFiller) keyAt(ctx context.Context, at log.Offset) ([]byte, error) {
	if at >= g.keysEnd {
		g.keys, g.keysEnd = map[log.Offset][]byte{}, at+keyWindow
		for r, err := range g.view.Scan(g.table, g.partition, storage.Range{}) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return nil, err
			}
			if r.Version >= at && r.Version < g.keysEnd {
				g.keys[r.Version] = bytes.Clone(r.Key)
			}
		}
	}
	key, ok := g.keys[at]
	if !ok {
		return nil, fmt.Errorf("offset %d of partition %d is neither superseded nor current", at, g.partition)
	}
	return key, nil
}
