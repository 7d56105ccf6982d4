package repair

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/fileset"
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// salvage determines which changes of a table's lost files still exist elsewhere, as of one view.
type salvage struct {
	*history.Table
	view   *materializer.View
	log    host.Log
	store  objstore.Store
	metas  *fileset.Reader // reads no values
	states map[string]FileState

	damaged  []manifest.Run
	absent   manifest.Offsets // the changes of the lost files that have not been removed
	unlogged manifest.Offsets // those of them that have left the log

	// The results of findLoss.
	loss   manifest.Offsets                          // the changes to remove from the history
	starts map[log.PartitionID]manifest.HistoryStart // of the partitions that lose history
	// lostEvents has the part of loss that consists of current events, which were evicted.
	lostEvents manifest.Offsets
	// replacedBy maps unlogged changes to the changes in the log that have them as their old row.
	replacedBy map[datafile.Address]log.Offset
	// timeBefore has the timestamp of the last surviving change before the start of each run.
	timeBefore map[datafile.Address]int64

	timeFromState map[log.PartitionID]int64 // of the last row that copyRun has taken from the state
}

func newSalvage(ctx context.Context, n *host.Node, v *materializer.View, t *catalog.Table, states map[string]FileState) (s *salvage, err error) {
	s = &salvage{
		view: v, log: n.Log, store: n.Files(ctx), states: states,
		absent: manifest.Offsets{}, unlogged: manifest.Offsets{}, loss: manifest.Offsets{}, lostEvents: manifest.Offsets{},
		starts: map[log.PartitionID]manifest.HistoryStart{}, replacedBy: map[datafile.Address]log.Offset{},
		timeBefore: map[datafile.Address]int64{}, timeFromState: map[log.PartitionID]int64{},
	}
	s.metas = fileset.NewReader(s.store, fileset.SkipValues)
	if s.Table, err = history.Read(v, t); err != nil {
		return nil, err
	}
	s.damaged = slices.DeleteFunc(s.Runs(), func(r manifest.Run) bool { return !slices.ContainsFunc(r.Files, s.isLost) })
	for p := range log.PartitionID(t.Partitions) {
		if s.absent[p], err = s.findAbsent(ctx, p); err != nil {
			return nil, err
		}
		s.unlogged[p] = offsetsIn(s.absent[p], 0, s.LogStarts[p])
	}
	return s, nil
}

func (s *salvage) isLost(f manifest.File) bool { return s.states[f.Path] != FileIntact }

// intact returns runs without their lost files.
func (s *salvage) intact(runs ...manifest.Run) (intact []manifest.Run) {
	for _, run := range runs {
		intact = append(intact, manifest.Run{Files: slices.DeleteFunc(slices.Clone(run.Files), s.isLost)})
	}
	return intact
}

// offsetsIn returns a copy of the offsets in [from, end). set may be nil.
func offsetsIn(set *roaring64.Bitmap, from, end log.Offset) *roaring64.Bitmap {
	found := roaring64.New()
	if set != nil {
		found.AddRange(uint64(from), uint64(end))
		found.And(set)
	}
	return found
}

// findAbsent reads the other files of the damaged runs, because the offsets of shards interleave.
func (s *salvage) findAbsent(ctx context.Context, p log.PartitionID) (*roaring64.Bitmap, error) {
	absent := roaring64.New()
	for _, f := range s.Files {
		if r, ok := f.Offsets[p]; ok && s.isLost(f) {
			absent.AddRange(uint64(r.First), uint64(r.Last)+1)
		}
	}
	for r, err := range s.metas.Rows(s.Definition, s.intact(s.damaged...), p) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
		absent.Remove(uint64(r.Offset))
	}
	absent.AndNot(offsetsIn(s.Removed[p], 0, s.Flushed[p]))
	return absent, nil
}

// isInLog reports whether the log has all absent changes of a run.
func (s *salvage) isInLog(run *manifest.Run) bool {
	for p, r := range run.Offsets {
		if s.unlogged.CountIn(p, r) > 0 {
			return false
		}
	}
	return true
}

// findLoss determines what a repair must give up. A stream has no state that could supply its rows.
func (s *salvage) findLoss(ctx context.Context) error {
	for p, unlogged := range s.unlogged {
		if unlogged.IsEmpty() {
			continue
		}
		if s.Definition.Kind == catalog.Stream {
			s.loss[p] = unlogged
		} else if err := s.findLostHistory(ctx, p); err != nil {
			return err
		}
	}
	return nil
}

// findLostHistory finds the first offset of a partition at which all rows are known. Nothing is lost
// if the unlogged changes have replaced no rows and are still current.
func (s *salvage) findLostHistory(ctx context.Context, p log.PartitionID) error {
	unlogged, start := s.unlogged[p], s.startAfterUnlogged(p)
	superseded := offsetsIn(s.Superseded[p], 0, s.Flushed[p])
	superseded.AndNot(offsetsIn(s.Removed[p], 0, s.Flushed[p]))
	unexplained := superseded.Clone() // by the surviving changes
	needed := roaring64.New()         // the rows that the changes from start on replace
	replaced := false
	err := s.eachSurvivor(ctx, p, func(m datafile.Meta) {
		if m.Op == row.Deleted {
			unexplained.Remove(uint64(m.Offset))
		}
		if !m.HasPrevious {
			return
		}
		unexplained.Remove(uint64(m.Previous))
		if unlogged.Contains(uint64(m.Previous)) {
			replaced = true
			if m.Offset >= s.LogStarts[p] {
				s.replacedBy[datafile.Address{Partition: p, Offset: m.Previous}] = m.Offset
			} else if m.Offset >= start.Offset {
				start = manifest.HistoryStart{Offset: m.Offset + 1, Time: max(start.Time, s.log.Corrected(m.Timestamp))}
				needed.Clear()
			}
		}
		if m.Offset >= start.Offset {
			needed.Add(uint64(m.Previous))
		}
	})
	if err != nil {
		return err
	}
	events, err := s.findLostEvents(p, superseded)
	if err != nil || !replaced && unexplained.IsEmpty() && events.IsEmpty() {
		return err
	}
	s.starts[p], s.loss[p] = start, roaring64.Or(roaring64.AndNot(offsetsIn(superseded, 0, start.Offset), needed), events)
	if !events.IsEmpty() {
		s.lostEvents[p] = events
	}
	return nil
}

// startAfterUnlogged returns a start of the history that follows all unlogged changes.
func (s *salvage) startAfterUnlogged(p log.PartitionID) manifest.HistoryStart {
	start := s.HistoryStarts[p]
	start.Offset = max(start.Offset, log.Offset(s.unlogged[p].Maximum())+1)
	for _, run := range s.damaged {
		if r, ok := run.Offsets[p]; ok && s.unlogged.CountIn(p, r) > 0 {
			start.Time = max(start.Time, s.log.Corrected(run.Files[0].Created))
		}
	}
	return start
}

// eachSurvivor visits the changes of a partition that are in intact files or in the log, in order. It
// also fills timeBefore.
func (s *salvage) eachSurvivor(ctx context.Context, p log.PartitionID, visit func(datafile.Meta)) error {
	var latest int64
	for _, run := range s.Runs() {
		span, ok := run.Offsets[p]
		if !ok || span.First >= s.LogStarts[p] {
			continue
		}
		s.timeBefore[datafile.Address{Partition: p, Offset: span.First}] = latest
		for r, err := range s.metas.Rows(s.Definition, s.intact(run), p) {
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			if r.Offset < s.LogStarts[p] && !s.Removed.Contains(p, r.Offset) {
				latest = r.Timestamp
				visit(r.Meta)
			}
		}
	}
	changes := s.cursor(p, host.ChunkBytes)
	end, err := s.view.Physical().End(changes.partition)
	for at := s.LogStarts[p]; at < end; at++ {
		c, err := changes.at(ctx, at)
		if err != nil {
			return err
		}
		visit(fileset.MetaOf(&c))
	}
	return err
}

// describeFiles names the lost files whose changes have left the log.
func (s *salvage) describeFiles() string {
	lost := slices.DeleteFunc(slices.Clone(s.Files), func(f manifest.File) bool {
		return !s.isLost(f) || s.isInLog(&manifest.Run{Offsets: f.Offsets})
	})
	if len(lost) > 1 {
		return fmt.Sprintf("data file %s (and %d more)", lost[0].Path, len(lost)-1)
	}
	return "data file " + lost[0].Path
}

func (s *salvage) describeLoss() string {
	var until int64
	if s.Definition.Kind == catalog.Stream {
		for p := range s.loss {
			until = max(until, s.startAfterUnlogged(p).Time)
		}
		return fmt.Sprintf("%d of the rows written before %s", s.loss.Count(), datum.IntOf(datum.TimestampTZ, until))
	}
	for _, start := range s.starts {
		until = max(until, start.Time)
	}
	if n := s.lostEvents.Count(); n > 0 {
		return fmt.Sprintf("%d events and the history before %s", n, datum.IntOf(datum.TimestampTZ, until))
	}
	return fmt.Sprintf("the history before %s (%d past changes, no current rows)", datum.IntOf(datum.TimestampTZ, until), s.loss.Count())
}

// logCursor reads single changes of a partition, and keeps the last chunk.
type logCursor struct {
	log       host.Log
	partition log.Partition
	readBytes int
	records   []log.Record
}

func (s *salvage) cursor(p log.PartitionID, readBytes int) *logCursor {
	return &logCursor{log: s.log, partition: log.Partition{Table: s.Definition.ID, ID: p}, readBytes: readBytes}
}

func (c *logCursor) at(ctx context.Context, offset log.Offset) (none row.Change, err error) {
	for len(c.records) == 0 || offset < c.records[0].Offset || offset > c.records[len(c.records)-1].Offset {
		c.records, err = c.log.Read(c.partition, offset, c.readBytes)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return none, fmt.Errorf("read offset %d of partition %d: %w", offset, c.partition.ID, err)
		}
		if len(c.records) == 0 { // the state is committed before the log is readable
			clock.Sleep(ctx, time.Millisecond)
		}
	}
	return row.DecodeChange(c.records[offset-c.records[0].Offset])
}

// keyWindow is the number of offsets whose keys one scan of the state collects.
const keyWindow = 1 << 18

// copyRun adds the changes of a damaged run that are not removed to w, and returns their number.
func (s *salvage) copyRun(ctx context.Context, run manifest.Run, removed manifest.Offsets, w *fileset.Writer) (rows int64, _ error) {
	files := fileset.NewReader(s.store, nil)
	for p := range log.PartitionID(s.Definition.Partitions) {
		span, ok := run.Offsets[p]
		if !ok {
			continue
		}
		absent := offsetsIn(s.absent[p], span.First, span.Last+1)
		absent.AndNot(offsetsIn(removed[p], span.First, span.Last+1))
		rows += int64(absent.GetCardinality())
		gaps := &gapFiller{salvage: s, partition: p, to: w, pending: absent.Iterator(), changes: s.cursor(p, host.ChunkBytes), successors: s.cursor(p, 16<<10)}
		gaps.latest = max(s.timeBefore[datafile.Address{Partition: p, Offset: span.First}], s.timeFromState[p])
		for r, err := range files.Rows(s.Definition, s.intact(run), p) {
			if err == nil {
				err = gaps.fillBefore(ctx, r.Offset)
			}
			if err == nil && !removed.Contains(p, r.Offset) {
				gaps.latest, err = r.Timestamp, w.AddRow(&r)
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
	to        *fileset.Writer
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
			g.latest, err = m.Timestamp, g.to.AddEncoded(m, raw)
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
	if at >= g.LogStarts[g.partition] {
		c, err := g.changes.at(ctx, at)
		return fileset.MetaOf(&c), fileset.ImageOf(&c), err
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
	current, err := g.view.Row(g.Definition, g.partition, key)
	m.Timestamp, g.timeFromState[g.partition] = current.Timestamp, current.Timestamp
	return m, current.Raw, err
}

// keyAt returns the key of the current row with a version.
func (g *gapFiller) keyAt(ctx context.Context, at log.Offset) ([]byte, error) {
	if at >= g.keysEnd {
		g.keys, g.keysEnd = map[log.Offset][]byte{}, at+keyWindow
		for r, err := range g.view.Versions(g.Definition, g.partition) {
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
