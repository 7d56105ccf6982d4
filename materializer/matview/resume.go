package matview

import (
	"cmp"
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
)

// This file builds a generation that starts catalog.FromCommit. It computes its state from the rows that
// preceded that commit, discards their result, and then processes the transactions that it has deferred
// meanwhile. See dataflow/DESIGN.md.

// Resumption is the part of a Status that exists only during such a build.
type Resumption struct {
	// Cut has, for each source, the first offset of each partition that is not part of the build. It is empty
	// for a table with a key that the leader feeds, which is read as it is.
	Cut [][]log.Offset

	deferred dataflow.Deferred
}

func (r *Resumption) append(dst []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(r.Cut)))
	for _, offsets := range r.Cut {
		dst = appendOffsets(dst, offsets)
	}
	return r.deferred.Append(dst)
}

func readResumption(d *codec.Decoder) *Resumption {
	r := &Resumption{Cut: make([][]log.Offset, d.Count(1))}
	for i := range r.Cut {
		r.Cut[i] = readOffsets(d)
	}
	r.deferred.Decode(d)
	return r
}

// resume updates the frozen and the active generation of v. It does nothing and returns false if the latter
// has already taken over.
func (f *feature) resume(v *view, out log.Appender) (waiting bool, _ error) {
	next, err := f.load(v, v.Derived.Active)
	if err != nil || next.status.Started && next.status.Resumption == nil {
		return false, err
	}
	old := &update{feature: f, view: v, generation: v.frozen, store: f.step.Ordered(v.frozen.state)}
	if old.status, err = ReadStatus(old.store); err != nil {
		return true, err
	}
	next.frozen = &old.status
	if err := old.drain(next.task() != nil, out); err != nil {
		return true, err
	}
	if old.status.Stopped {
		next.stop(PreviousStopped)
	} else if err := next.build(out); err != nil {
		return true, err
	}
	if r := next.status.Resumption; r != nil && old.status.Role == Retired && next.idle() {
		handover{next, old}.complete()
		next.status.Resumption = nil
		r.deferred.Release(&next.status.Progress)
	} else if !next.status.Stopped {
		return true, nil
	}
	next.status.write(next.store)
	f.wake(v.Table, next.generation.Generation, &next.status)
	return true, cmp.Or(next.recordSpan(false), f.schedule(f.step.Catalog().Readers(v.ID)...))
}

// build handles a batch for the generation that is being built. The first batch that concerns the view
// starts it, so that it misses no change.
func (u *update) build(out log.Appender) error {
	if !u.status.Started {
		if err := cmp.Or(u.start(), u.setCut()); err != nil {
			return err
		}
	}
	later, err := u.collectSinceCut()
	if err != nil {
		return err
	}
	if err := u.postpone(later); err != nil {
		return err
	}
	return u.advance(u.task(), out)
}

// setCut follows start.
func (u *update) setCut() error {
	r := &Resumption{Cut: make([][]log.Offset, len(u.generation.inputs))}
	for i, in := range u.generation.inputs {
		if !in.Direct {
			r.Cut[i] = u.frozen.Fed(u.view.frozen.Generation, u.generation.Sources[i].Table)
			continue
		}
		for p := range log.PartitionID(in.Table.Partitions) {
			at, err := u.feature.step.Partition(in.Table, log.Partition{Table: in.Table.ID, ID: p})
			if err != nil {
				return err
			}
			r.Cut[i] = append(r.Cut[i], at.Next)
		}
		for _, c := range u.feature.changes[in.Table.ID] {
			r.Cut[i][c.Partition.ID] = min(r.Cut[i][c.Partition.ID], c.Offset)
		}
		for p, copied := range in.Table.Predecessor().Copied { // these rows are not new
			r.Cut[i][p] = max(r.Cut[i][p], copied)
		}
		if u.status.Cursors[i].Until != nil {
			u.status.Cursors[i].Until = r.Cut[i]
		}
	}
	u.status.Resumption = r
	return nil
}

// collectSinceCut is like collect, but returns the deltas of the changes that follow the cut.
func (u *update) collectSinceCut() (later []delta.Delta, err error) {
	for i := range u.generation.inputs {
		in, cursor := &u.generation.inputs[i], &u.status.Cursors[i]
		if !in.Direct {
			continue
		}
		if later, err = u.appendFormer(later, in, &Cursor{Done: true}); err != nil {
			return nil, err
		}
		changes := u.feature.changes[in.Table.ID]
		err = cursor.list.follow(in, changes, u.store)
		for j := 0; j < len(changes) && err == nil; j++ {
			later, err = u.sortChange(later, in, &changes[j])
		}
		if err != nil {
			return nil, err
		}
	}
	return later, nil
}

// sortChange appends the deltas of a change to later, or to those of the build if it precedes the cut.
func (u *update) sortChange(later []delta.Delta, in *Input, c *row.Change) (_ []delta.Delta, err error) {
	cursor, cut, start := &u.status.Cursors[in.port], u.status.Resumption.Cut[in.port][c.Partition.ID], len(later)
	if c.Offset < cut {
		u.deltas, err = in.AppendChange(u.deltas, c, cursor)
		return later, err
	}
	if later, err = in.appendDeltas(later, c); err != nil {
		return nil, err
	}
	if in.hasReceived(c, cursor) {
		u.announced = append(u.announced, later[start:]...)
		return later, nil
	}
	if len(c.Old) == 0 || c.Previous >= cut {
		return later, nil
	}
	// The backfill will not find this version, so the build gets it now. Lookups do not find it either.
	r, err := in.Table.DecodeRow(c.Old)
	if err != nil {
		return nil, err
	}
	d := in.Delta(Origin{c.Partition.ID, c.Previous, c.Timestamp, c.Key}, &r)
	u.deltas = append(u.deltas, d)
	d.Weight = -1
	u.announced = append(u.announced, d)
	return later, nil
}

// postpone stores the deltas of the batch for the time after the build.
func (u *update) postpone(deltas []delta.Delta) error {
	if len(deltas) == 0 {
		return nil
	}
	g := u.generation
	more, err := awaitsSources(g.Generation, g.inputs, u.feature.step, u.feature.activeStatus)
	if err != nil {
		return err
	}
	t, err := u.transaction(deltas, more)
	u.status.Resumption.deferred.Add(u.store, t)
	return err
}

// backdated keeps a transaction of a frozen generation, or of the build of its successor, from advancing the
// time or the watermark. What these would add to the result belongs to the deferred transactions.
func (u *update) backdated(t dataflow.Transaction) dataflow.Transaction {
	switch {
	case u.frozen != nil:
		t.Time = u.frozen.Now
	case u.generation.layout == nil:
		return t
	case len(t.Deltas) == 0:
		t.Time = u.status.Now
	}
	if u.generation.Lateness > 0 {
		t.Horizons = slices.Repeat([]dataflow.Horizon{dataflow.AllOpen}, len(u.generation.inputs))
	}
	return t
}
