package subscribe

import (
	"bytes"
	"context"
	"fmt"
	"math/bits"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/subscribe/result"
)

// resultBuild builds a result from a view of the table, in interruptible steps. The result may be
// for an earlier position than the view. For each row that changed in between, the build then uses
// the old row of its first change in the log.
type resultBuild struct {
	view    *materializer.View
	scans   []resultScan      // still to be read
	changed *log.Tail         // changes before the view; nil: none, or all were read
	old     map[string][]byte // rows at the earlier position, by identityOf; nil: no match
	bytes   int               // size of old

	choice  *pathChoice // the alternatives to ordered scans; nil: the scans are final
	skipped int         // rows of the scans that did not match
}

// startBuild starts building the current result.
func (r *liveResult) startBuild() error {
	r.close()
	view, err := r.registry.options.Materializer.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	r.build, r.at = &resultBuild{view: view}, view.Position()
	table := view.Catalog().TableByID(r.query.table.ID)
	if table == nil {
		return problem.New(problem.UnknownTable, "table %s was dropped", r.query.table.QualifiedName())
	}
	if r.query, err = r.query.recompile(table); err != nil {
		return err
	}
	b, s := r.build, r.query.search(view)
	b.scans, b.choice = r.registry.orderedScans(view, r.query, s), r.query.pathChoice(view, s)
	if b.scans == nil {
		r.scanUnordered(b.choice.cheapest())
	} else {
		r.output.Reset(r.query.plan, r.reserve)
	}
	r.started = true
	return nil
}

// scanUnordered makes the build start over with all rows of some paths.
func (r *liveResult) scanUnordered(paths []*access.Path) {
	b := r.build
	b.scans, b.choice = []resultScan{{r.registry.newTableScan(b.view, paths...), nil, -1}}, nil
	r.output.Reset(r.query.plan, r.reserve)
}

// skipRow counts a row that does not match, and reports whether its scan continues. Ordered scans are
// replaced once they have skipped more rows than other paths have. That is checked at powers of two.
func (r *liveResult) skipRow() bool {
	const minSkipped = 16
	b := r.build
	b.skipped++
	if b.choice == nil || b.skipped < minSkipped || b.skipped > maxCounted || bits.OnesCount(uint(b.skipped)) > 1 {
		return true
	}
	paths, _, ok := b.choice.within(b.skipped)
	if ok {
		r.scanUnordered(paths)
	}
	return !ok
}

// startBuildAt starts building the result at from. If the log no longer contains that position, it
// fails with problem.Trimmed. advance may fail with the same error.
func (r *liveResult) startBuildAt(from log.Position) error {
	changed, err := r.openTail(from)
	if err != nil {
		return err
	}
	if err := r.startBuild(); err != nil {
		changed.Close()
		return err
	}
	r.at = from
	r.build.changed, r.build.old = changed, map[string][]byte{}
	return nil
}

// rebuild restarts the build, because the result cannot be updated from the changes alone.
func (r *liveResult) rebuild() error {
	if r.output.Memory() < r.registry.options.ResultBytes/(2*reserveGrowth) {
		r.reserve *= reserveGrowth
	}
	return r.startBuild()
}

// continueBuild works until the result is complete or ctx is done.
func (r *liveResult) continueBuild(ctx context.Context) ([]result.Change, error) {
	b := r.build
	// A new view may be slightly ahead of the part of the log that readers can see.
	if err := r.registry.options.Log.Wait(ctx, b.view.Position()); err != nil {
		return nil, fmt.Errorf("wait for the view's position: %w", err)
	}
	if b.changed != nil {
		if err := r.collectOldRows(ctx); err != nil {
			return nil, err
		}
	}
	for len(b.scans) > 0 {
		if done, err := b.scans[0].each(ctx, r.addRow); err != nil {
			return nil, err
		} else if done {
			b.scans = b.scans[1:]
		}
	}
	for id, raw := range b.old {
		if err := r.addOldRow(id, raw); err != nil {
			return nil, err
		}
	}
	r.stopBuild()
	return r.changes()
}

// collectOldRows reads the changes between the earlier position and the view.
func (r *liveResult) collectOldRows(ctx context.Context) error {
	b := r.build
	last := b.view.Position().Part(r.registry.options.Log.GroupOf(log.Partition{Table: r.query.table.ID})).Index
	for {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		records, err := b.changed.Poll(r.budget())
		if err != nil {
			return err
		}
		for _, record := range records {
			if record.Index > last {
				break
			}
			if err := r.keepOldRow(record); err != nil {
				return err
			}
		}
		if len(records) == 0 || records[len(records)-1].Index >= last {
			b.changed.Close()
			b.changed = nil
			return nil
		}
		if b.bytes > r.registry.options.ResultBytes {
			return problem.New(problem.Trimmed, "too much has changed since %s", r.at)
		}
	}
}

// oldRowBytes is the approximate size of an entry of resultBuild.old, excluding its key and row.
const oldRowBytes = 48

// keepOldRow keeps the row before the first change of each key.
func (r *liveResult) keepOldRow(record log.Record) error {
	c, err := r.decode(record)
	if err != nil {
		return err
	}
	b, id := r.build, identityOf(c.Key, c.Partition.ID)
	if _, known := b.old[id]; known {
		return nil
	}
	_, matched, err := r.decodeMatch(c.Old)
	if err != nil {
		return err
	}
	b.old[id] = nil
	if matched {
		b.old[id] = bytes.Clone(c.Old)
	}
	b.bytes += len(id) + len(b.old[id]) + oldRowBytes
	return nil
}

// addRow adds a row of the view, unless it has changed since the earlier position.
func (r *liveResult) addRow(p log.PartitionID, row materializer.KeyedRow) (bool, error) {
	s, id := &r.build.scans[0], identityOf(row.Key, p)
	if _, changed := r.build.old[id]; changed {
		return true, nil
	}
	ok, err := r.query.match(row.Row)
	if !ok || err != nil {
		return err == nil && r.skipRow(), err
	}
	if s.extreme >= 0 {
		return true, r.addExtreme(s, row)
	}
	if r.endsPart(s, id, row) {
		return true, errSkipPart
	}
	if err := r.add(id, row.Row); err != nil {
		return false, err
	}
	return true, r.checkMemory()
}

// endsPart reports whether the result needs neither a matching row nor those after it in its part.
func (r *liveResult) endsPart(s *resultScan, id string, row materializer.KeyedRow) bool {
	keys := len(r.query.plan.Order)
	if len(s.order) < keys+len(r.query.table.Schema().Key) {
		id = "" // a tie with any key may follow
	}
	return len(s.order) > 0 && r.output.Excludes(id, row.Row, min(len(s.order), keys)) && !s.mayBeMisplaced(r.query, row.Row)
}

// addExtreme adds a matching row to one min or max. It ends the part once that has filled the reserve.
func (r *liveResult) addExtreme(s *resultScan, row materializer.KeyedRow) error {
	v, err := r.query.sortValue(row.Row, s.order[0])
	if err != nil {
		return err
	}
	s.taken++
	last := (v.IsNull() || s.taken > r.reserve) && !s.mayBeMisplaced(r.query, row.Row) // NULLs come last
	if !v.IsNull() {
		r.output.AddExtreme(s.extreme, v, last)
	}
	if err := r.checkMemory(); err != nil || !last {
		return err
	}
	return errSkipPart
}

func (r *liveResult) addOldRow(id string, raw []byte) error {
	row, matched, err := r.decodeMatch(raw)
	if !matched || err != nil {
		return err
	}
	return r.add(id, row)
}

// stopBuild closes the inputs of the build.
func (r *liveResult) stopBuild() {
	b := r.build
	if b == nil {
		return
	}
	r.build = nil
	if b.changed != nil {
		b.changed.Close()
	}
	if err := b.view.Close(); err != nil {
		r.registry.options.Logger.Error("close view of a live result", "table", r.query.table.QualifiedName(), "err", err)
	}
}
