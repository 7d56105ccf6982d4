package read

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/session/isolation"
)

// hasPast reports whether time travel reads t as of the position of a snapshot. System tables have
// no history, and a queue may have lagged behind its sources then. For views, see alignSnapshot.
func hasPast(t *catalog.Table) bool { return t.ID >= catalog.FirstUserTable && !t.IsQueue() }

// rewinds is like hasPast, but the target of a set needs spans to find a whole result of a view.
func (p *planner) rewinds(t *catalog.Table) bool {
	return hasPast(t) && (t.Derived == nil || t.HasSpans() || p.isolated)
}

func errNotRepeatable(name string) error {
	return isolation.Conflict(name + " has changed since the snapshot of the transaction")
}

// snapshotMoment returns the moment at which t is read without AS OF, or nil for now.
func (p *planner) snapshotMoment(t *catalog.Table) *moment {
	if p.repeatable == nil || !p.rewinds(t) {
		return nil
	}
	return &moment{isPosition: true, value: expr.Literal{Value: datum.TextOf(p.repeatable.Position.String())}}
}

// asOfSnapshot returns the plan with which DuckDB reads the snapshot of a call. A cached plan reads the
// current rows.
func (e *Engine) asOfSnapshot(ctx context.Context, c *call.Call, p *Plan) (_ *Plan, err error) {
	if c.Snapshot != p.planner.repeatable || c.Isolation != nil && !p.planner.isolated && len(p.computed(true)) > 0 {
		p, err = e.Plan(ctx, c, c.Catalog(e.Materializer), parse.Select{Text: p.source, Internal: p.planner.internal, Bytes: p.planner.bytes})
	}
	if err == nil && c.Isolation != nil {
		p = new(*p)
		p.isolation = c.Isolation
	}
	return p, err
}

// withoutSnapshot returns the call for which a plan can be cached.
func withoutSnapshot(c *call.Call) *call.Call {
	if c.Isolation != nil || c.Snapshot != nil {
		c = new(*c)
		c.Isolation, c.Snapshot = nil, nil
	}
	return c
}

// openRepeatable is openWhole for a call that may have a Snapshot.
func (e *Engine) openRepeatable(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (*snapshot, error) {
	if c.Isolation != nil {
		return e.openIsolated(ctx, c, p, changes)
	}
	if c.Snapshot == nil {
		return e.openWhole(ctx, c, p, changes)
	}
	if err := cmp.Or(p.checkDefinitions(c.Snapshot.Catalog, p.planner.catalog), e.Log.Reach(ctx, c.Snapshot.Position)); err != nil {
		return nil, err
	}
	snap, err := e.openWhole(ctx, c, p, changes)
	if err == nil {
		if err = e.checkUnchanged(p, snap, c.Snapshot.Position); err != nil {
			snap.Close()
		}
	}
	if problem.Is(err, problem.Trimmed) {
		err = problem.New(problem.Serialization, "the snapshot of the transaction cannot be read: %s", problem.As(err).Message)
	}
	return snap, err
}

// checkDefinitions fails unless the tables, policies and views of p are those of an earlier catalog.
func (p *Plan) checkDefinitions(then, now *catalog.Catalog) error {
	for _, t := range p.Tables {
		if err := isolation.CheckDefinition(then, now, t); err != nil {
			return err
		}
	}
	for _, v := range p.Views {
		if then.StoredView(v.Namespace, v.Name) != now.Committed().StoredView(v.Namespace, v.Name) {
			return errNotRepeatable("the definition of a view")
		}
	}
	return nil
}

// checkUnchanged fails if a table whose current rows are used has changed since a position.
func (e *Engine) checkUnchanged(p *Plan, snap *snapshot, since log.Position) error {
	tables := slices.DeleteFunc(slices.Clone(p.Tables), p.planner.rewinds)
	for _, b := range snap.policies {
		for _, s := range b.Sets {
			tables = append(tables, s.Table)
		}
	}
	for _, t := range tables {
		if same, err := e.isUnchanged(t, since); !same {
			return cmp.Or(err, errNotRepeatable("a queue, a system table or a table that a policy reads"))
		}
	}
	return nil
}

// isUnchanged reports whether t has no change after a position. It is false after an error.
func (e *Engine) isUnchanged(t *catalog.Table, since log.Position) (bool, error) {
	ends, err := e.Log.EndsAt(t.ID, t.Partitions, since)
	if err != nil {
		return false, err
	}
	for i, end := range ends {
		if now, err := e.Materializer.End(log.Partition{Table: t.ID, ID: log.PartitionID(i)}); err != nil || now != end {
			return false, err
		}
	}
	return true, nil
}
