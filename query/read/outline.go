package read

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/read/access"
)

// DuckDB does not report which rows it reads. If all tables of a query are in one pair of FROM and WHERE
// clauses, its result depends only on the rows of these clauses, its outline. Package exec can often run
// the outline of a query that it does not support, such as one with ROLLUP.

// recordQuery records the reads of a query that DuckDB runs in a serializable transaction.
func (e *Engine) recordQuery(ctx context.Context, c *call.Call, p, outline *Plan, snap *snapshot, changes *access.Pending) {
	if outline == nil {
		p.recordScans(c, snap, p.selections(ctx, c))
		return
	}
	var r shortRead
	defer r.Release()
	if e.prepareShort(ctx, c, outline, changes, &r) != nil || !onlyJoins(r.Query) || r.runIsolated(ctx, c, outline) != nil {
		p.recordScans(c, snap, outline.selections(ctx, c))
	}
}

// outlineOf returns nil if p has no outline, or needs none.
func (e *Engine) outlineOf(ctx context.Context, c *call.Call, p *Plan) *Plan {
	tables := slices.DeleteFunc(slices.Clone(p.edits), func(e edit) bool { return len(e.scans) == 0 })
	if _, _, err := p.variantFor(c); err == nil || len(tables) == 0 || p.needsDuckDB() != "" {
		return nil
	}
	text := parse.Outline(p.Text, tables[0].at, tables[len(tables)-1].at)
	if text == "" {
		return nil
	}
	q, err := e.PlanSearch(ctx, c, parse.Select{Text: text})
	if err != nil || len(q.scans(false)) != len(p.scans(false)) { // the name of a WITH query now means a table
		return nil
	}
	q = new(*q)
	q.isOutline = true
	return q
}

// onlyJoins reports whether q has no operator that could choose other rows than DuckDB, as LIMIT can.
func onlyJoins(q *plan.Query) bool {
	for _, lazy := range q.Lazy {
		if lazy.Rows != nil && mayChoose(lazy.Rows) {
			return false
		}
	}
	return !mayChoose(q.Root)
}

func mayChoose(n *plan.Node) bool {
	switch n.Op.(type) {
	case *plan.Scan, *plan.Values, *plan.Unnest, *plan.Join, *plan.Project, *plan.Barrier:
		return slices.ContainsFunc(n.Inputs, mayChoose)
	}
	return true
}
