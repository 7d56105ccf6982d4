package read

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/align"
	"kalamlog.dev/kalam/query/call"
)

// If a view does not catch up in time, a SELECT gets the warning, and a live query the error.
const lagWarning = "a materialized view stays behind the other tables of the query"

var errViewLags = problem.New(problem.Overloaded, lagWarning).WithHint("subscribe again")

// aligned returns the plan for one execution that sees its views at the position of their sources. In a
// REPEATABLE READ transaction, alignSnapshot does that.
func (e *Engine) aligned(c *call.Call, p *Plan) *Plan {
	if len(p.Tables) < 2 || c.Snapshot != nil || !slices.ContainsFunc(p.Tables, (*catalog.Table).IsMaterialized) {
		return p
	}
	q := *p
	q.align = align.New(e.Log, e.Materializer, p.appendCurrent(nil))
	return &q
}

var errSnapshotLags error = problem.New(problem.Serialization, "a materialized view was behind its sources in the snapshot of the transaction").
	WithHint("run the transaction again; if the view stays behind, read it and the other tables in the first query")

// alignSnapshot ensures that p can read the snapshot of its transaction, which may be nil. The first
// query moves the snapshot past its wait for views. A query of further tables fails if one of its views,
// or one of the first query, lacks a change in the snapshot.
func (e *Engine) alignSnapshot(ctx context.Context, s *call.Snapshot, p *Plan) error {
	if s == nil || len(p.Tables) == 0 {
		return nil
	}
	tables := p.appendCurrent(nil)
	if s.Movable {
		s.Movable = false
		if err := e.moveSnapshot(ctx, s, p); err != nil && !errors.Is(err, align.ErrLags) {
			return err
		}
	}
	if !slices.ContainsFunc(tables, func(id log.TableID) bool { return !slices.Contains(s.Aligned, id) }) {
		return nil
	}
	for _, id := range slices.Concat(tables, s.Aligned) {
		if err := e.checkCaughtUp(ctx, s, id); err != nil {
			return err
		}
	}
	return nil
}

// moveSnapshot moves s to the state that p would read outside a transaction, if p reads a view.
func (e *Engine) moveSnapshot(ctx context.Context, s *call.Snapshot, p *Plan) error {
	if len(p.currentViews()) == 0 || p.planner.repeatable != nil { // such a plan contains the position
		return nil
	}
	tables := p.appendCurrent(nil)
	reader := align.New(e.Log, e.Materializer, tables)
	return reader.Read(ctx, func() error {
		v, err := e.Materializer.WholeView(ctx, tables...)
		if err != nil {
			return err
		}
		if err := reader.Check(v); err != nil || v.Catalog().Version() != s.Catalog.Version() {
			v.Close()
			return err
		}
		s.Move(v, tables)
		return nil
	})
}

// checkCaughtUp fails for a view that lags in s, unless catching up has left its rows unchanged.
func (e *Engine) checkCaughtUp(ctx context.Context, s *call.Snapshot, id log.TableID) error {
	t := s.Catalog.TableByID(id)
	if t == nil || !t.IsMaterialized() || slices.Contains(s.Current, id) {
		return nil
	}
	if err := cmp.Or(e.Materializer.AwaitView(ctx, t), e.Log.Reach(ctx, s.Position)); err != nil {
		return err
	}
	if same, _ := e.isUnchanged(t, s.Position); !same || !e.Materializer.WasWhole(id, s.Position) {
		return errSnapshotLags
	}
	return nil
}

// appendCurrent appends the tables that p reads without AS OF. In the plan for a snapshot, all count.
func (p *Plan) appendCurrent(ids []log.TableID) []log.TableID {
	for _, t := range p.Tables {
		if p.planner.repeatable != nil || p.readsCurrent(t) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// canRead reports whether a live query can read the snapshot of a set instead of the present.
func (e *Engine) canRead(s *call.Snapshot, p *Plan) bool {
	v := s.Hold()
	defer s.Unhold()
	unusable := func(t *catalog.Table) bool {
		return e.Materializer.ViewFailure(t) != nil || !e.Materializer.WasWhole(t.ID, s.Position)
	}
	return s.Catalog.Version() == p.catalog && !slices.ContainsFunc(p.Tables, unusable) && (v == nil || p.align.Check(v) == nil)
}
