package read

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/view/align"
)

// explainLag replaces align.ErrLags with an error for the user.
func explainLag(err error) error {
	if !errors.Is(err, align.ErrLags) {
		return err
	}
	return problem.New(problem.Overloaded, "the materialized views of the query are behind, and reach no common position with its other tables").
		WithHint("try again, or raise the budget of the views")
}

// awaitAligned waits for the views of p, and returns the plan for one execution that sees the same
// transactions in all tables. In a REPEATABLE READ transaction, alignSnapshot ensures that.
func (e *Engine) awaitAligned(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (*Plan, error) {
	if c.Isolation != nil {
		return p, e.awaitViews(ctx, p, changes)
	}
	q := e.aligned(p)
	if q.align != nil && slices.ContainsFunc(p.Tables, (*catalog.Table).IsQueue) { // rewinding must keep the awaited jobs
		if err := e.awaitViews(ctx, p, changes); err != nil {
			return nil, err
		}
		q = e.aligned(p)
	}
	return q, e.awaitViews(ctx, p, changes)
}

// MayRewind reports whether a lagging view can make p read rows that were replaced during its execution.
func (p *Plan) MayRewind() bool {
	return len(p.Tables) > 1 && slices.ContainsFunc(p.Tables, (*catalog.Table).IsMaterialized)
}

// aligned returns the plan for an execution that starts now.
func (e *Engine) aligned(p *Plan) *Plan {
	if !p.MayRewind() {
		return p
	}
	q := *p
	q.align = align.New(e.Log, e.Materializer, p.appendCurrent(nil)).Rewinding()
	return &q
}

var errSnapshotLags error = isolation.Conflict("a materialized view was behind its sources in the snapshot of the transaction").
	WithHint("run the transaction again; if the view stays behind, read it and the other tables in the first query")

// alignSnapshot ensures that p can read the snapshot of its transaction, which may be nil. The first
// query moves the snapshot past its wait for views. A query of further tables fails if one of its views,
// or one of the first query, lacks a change in the snapshot.
func (e *Engine) alignSnapshot(ctx context.Context, s *isolation.Transaction, p *Plan) error {
	if s == nil || len(p.Tables) == 0 {
		return nil
	}
	tables := p.appendCurrent(nil)
	if s.Movable {
		if err := e.moveSnapshot(ctx, s, p); err != nil && !errors.Is(err, align.ErrLags) {
			return err
		}
	}
	if err := s.Use(ctx, tables...); err != nil {
		return err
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
func (e *Engine) moveSnapshot(ctx context.Context, s *isolation.Transaction, p *Plan) error {
	if len(p.currentViews()) == 0 {
		return nil
	}
	tables := p.appendCurrent(nil)
	reader := align.New(e.Log, e.Materializer, tables)
	return reader.Read(ctx, func() error {
		v, err := s.NewView(ctx, tables...)
		if err != nil {
			return err
		}
		if err := reader.Check(ctx, v.Position()); err != nil || v.Catalog().Version() != s.Catalog.Version() {
			v.Close()
			return err
		}
		s.Aligned = tables
		s.Move(v)
		return nil
	})
}

// checkCaughtUp fails for a view that lags in s, unless catching up has left its rows unchanged.
func (e *Engine) checkCaughtUp(ctx context.Context, s *isolation.Transaction, id log.TableID) error {
	t := s.Catalog.TableByID(id)
	if t == nil || !t.IsMaterialized() || slices.Contains(s.Current, id) {
		return nil
	}
	if err := cmp.Or(e.Materializer.Readiness().AwaitView(ctx, t), e.Log.Reach(ctx, s.Position)); err != nil {
		return err
	}
	if same, _ := e.isUnchanged(t, s.Position); !same || !e.Materializer.Readiness().WasWhole(id, s.Position) {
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
func (e *Engine) canRead(ctx context.Context, s *call.Snapshot, p *Plan) bool {
	unusable := func(t *catalog.Table) bool {
		return e.Materializer.Readiness().ViewFailure(t) != nil || !e.Materializer.Readiness().WasWhole(t.ID, s.Position)
	}
	return s.Catalog.Version() == p.catalog && !slices.ContainsFunc(p.Tables, unusable) && p.align.Check(ctx, s.Position) == nil
}
