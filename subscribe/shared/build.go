package shared

import (
	"context"
	"fmt"
	"math/bits"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/result"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/watch"
)

// resultBuild builds a result from a view of the table, in interruptible steps. The result may be
// for an earlier position than the view. For each row that changed in between, the build then uses
// the old row of its first change in the log.
type resultBuild struct {
	view    *materializer.View
	scans   []resultScan      // still to be read
	changed *log.Tail         // changes before the view; nil: none, or all were read
	old     map[string][]byte // rows at the earlier position, by scan.RowID; nil: no match
	bytes   int               // size of old
	turns   scan.Turns

	choice  *scan.Choice // the alternatives to ordered scans; nil: the scans are final
	skipped int          // rows of the scans that did not match

	skim    *watch.Skim // has the next changes instead of changed; may be nil
	skimmed bool        // the rest is read from changed
}

// startBuild starts building the current result.
func (r *liveResult) startBuild(ctx context.Context) error {
	view, err := r.options.Materializer.WholeView(ctx, r.query.Table.ID)
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	return r.buildFrom(view)
}

// buildFrom starts a build, which takes over the view.
func (r *liveResult) buildFrom(view *materializer.View) (err error) {
	r.close()
	r.build, r.at = &resultBuild{view: view}, view.Position()
	table := view.Catalog().TableByID(r.query.Table.ID)
	if table == nil {
		return event.TableDropped(r.query.Table.QualifiedName())
	}
	if r.query, err = r.query.Recompile(table); err != nil {
		return err
	}
	b, s := r.build, r.query.Search(view)
	b.scans, b.choice = orderedScans(r.options.Scanner, view, r.query, s), scan.NewChoice(view, r.query, s)
	if b.scans == nil {
		r.scanUnordered(b.choice.Cheapest())
	} else {
		r.output.Reset(r.query.Plan, r.reserve)
	}
	r.started = true
	return nil
}

// scanUnordered makes the build start over with all rows of some paths.
func (r *liveResult) scanUnordered(paths []*access.Path) {
	b := r.build
	b.scans, b.choice = []resultScan{{r.options.Scanner.Table(b.view, paths...), nil, -1}}, nil
	r.output.Reset(r.query.Plan, r.reserve)
}

// skipRow counts a row that does not match, and reports whether its scan continues. Ordered scans are
// replaced once they have skipped more rows than other paths have. That is checked at powers of two.
func (r *liveResult) skipRow() bool {
	const minSkipped = 16
	b := r.build
	b.skipped++
	if b.choice == nil || b.skipped < minSkipped || b.skipped > scan.MaxCounted || bits.OnesCount(uint(b.skipped)) > 1 {
		return true
	}
	paths, _, ok := b.choice.Within(b.skipped)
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
	view, err := r.options.Materializer.View()
	if err == nil {
		err = r.buildFrom(view.Physical())
	}
	if err != nil {
		changed.Close()
		return err
	}
	r.at = from
	r.build.changed, r.build.old = changed, map[string][]byte{}
	return nil
}

// rebuild makes advance start a build, because the result cannot be updated from the changes alone.
func (r *liveResult) rebuild() {
	if r.output.Memory() < r.options.ResultBytes/(2*reserveGrowth) {
		r.reserve *= reserveGrowth
	}
	r.started = false
	r.close()
}

// continueBuild works until the result is complete or ctx is done.
func (r *liveResult) continueBuild(ctx context.Context) ([]result.Change, error) {
	b := r.build
	// A new view may be slightly ahead of the part of the log that readers can see.
	if err := r.options.Log.Wait(ctx, b.view.Position()); err != nil {
		return nil, fmt.Errorf("wait for the view's position: %w", err)
	}
	if b.changed != nil {
		if err := r.collectOldRows(ctx); err != nil {
			return nil, err
		}
	}
	for len(b.scans) > 0 {
		if _, err := r.options.Scanner.Step(ctx, &b.turns, r.readScans); err != nil {
			return nil, err
		}
	}
	for id, raw := range b.old {
		row, matched, err := r.decodeMatch(raw)
		if matched {
			err = r.add(id, row)
		}
		if err != nil {
			return nil, err
		}
	}
	r.stopBuild()
	return r.changes()
}

// readScans adds the rows of the view until ctx is done.
func (r *liveResult) readScans(ctx context.Context) error {
	for b := r.build; len(b.scans) > 0; {
		if done, err := b.scans[0].Each(ctx, r.addRow); err != nil {
			return err
		} else if done {
			b.scans = b.scans[1:]
		}
	}
	return nil
}

// addRow adds a row of the view, unless it has changed since the earlier position.
func (r *liveResult) addRow(p log.PartitionID, row materializer.KeyedRow) (bool, error) {
	s, id := &r.build.scans[0], scan.RowID(row.Key, p)
	if _, changed := r.build.old[id]; changed {
		return true, nil
	}
	ok, err := r.query.Match(row.Row)
	if !ok || err != nil {
		return err == nil && r.skipRow(), err
	}
	if s.extreme >= 0 {
		return true, r.addExtreme(s, row)
	}
	if r.endsPart(s, id, row) {
		return true, scan.ErrSkipPart
	}
	if err := r.add(id, row.Row); err != nil {
		return false, err
	}
	return true, r.checkMemory()
}

// endsPart reports whether the result needs neither a matching row nor those after it in its part.
func (r *liveResult) endsPart(s *resultScan, id string, row materializer.KeyedRow) bool {
	keys := len(r.query.Plan.Order)
	if len(s.order) < keys+len(r.query.Table.Schema().Key) {
		id = "" // a tie with any key may follow
	}
	return len(s.order) > 0 && r.output.Excludes(id, row.Row, min(len(s.order), keys)) && !s.mayBeMisplaced(r.query, row.Row)
}

// addExtreme adds a matching row to one min or max. It ends the part once that has filled the reserve.
func (r *liveResult) addExtreme(s *resultScan, row materializer.KeyedRow) error {
	v, err := r.query.SortValue(row.Row, s.order[0])
	if err != nil {
		return err
	}
	s.Taken++
	last := (v.IsNull() || s.Taken > r.reserve) && !s.mayBeMisplaced(r.query, row.Row) // NULLs come last
	if !v.IsNull() {
		r.output.AddExtreme(s.extreme, v, last)
	}
	if err := r.checkMemory(); err != nil || !last {
		return err
	}
	return scan.ErrSkipPart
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
		r.options.Logger.Error("close view of a live result", "table", r.query.Table.QualifiedName(), "err", err)
	}
}

// resultScan reads rows for a result.
type resultScan struct {
	*scan.Table
	order   []access.Order // of the matching rows in each part
	extreme int            // the only aggregate for which it reads, or -1
}

// orderedScans returns a scan for each of q.Extremes if keys or indexes have all their orders.
// Otherwise it returns one scan, whose order is a prefix of q.Order, or none.
func orderedScans(scanner *scan.Scanner, v *materializer.View, q *compiled.Query, s *exec.Search) (scans []resultScan) {
	for i := range q.Extremes {
		order := q.Extremes[i : i+1]
		if paths, ordered := s.OrderedPaths(order); ordered > 0 {
			scans = append(scans, resultScan{scanner.Sorted(v, paths, firstReserve+1), order, i})
		}
	}
	if scans != nil && len(scans) == len(q.Extremes) {
		return scans
	}
	paths, ordered := s.OrderedPaths(q.Order)
	if ordered == 0 {
		return nil
	}
	wanted := q.Plan.Offset + q.Plan.Limit + firstReserve + 2 // the last one ends the part
	return []resultScan{{scanner.Sorted(v, paths, wanted), q.Order[:ordered], -1}}
}

// mayBeMisplaced reports whether an index may not order the current row r exactly, as for a long value.
func (s *resultScan) mayBeMisplaced(q *compiled.Query, r row.Row) bool {
	return s.IsCut() || slices.ContainsFunc(s.order, func(o access.Order) bool {
		v, err := q.SortValue(r, o)
		return err != nil || (v.Kind() == datum.Text || v.Kind() == datum.Blob) && len(v.Str()) >= catalog.MaxIndexedText
	})
}
