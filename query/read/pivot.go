package read

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/references"
)

// pivotValues has the query that finds the columns of a PIVOT. Its values become an ENUM with the
// given name.
type pivotValues struct {
	name string
	plan *Plan
	at   int // character in the query where the pivot's expression begins
}

// These are the limits for a query with PIVOTs that find their columns by themselves. Such a PIVOT
// over the result of others finds the columns of those again, so the work grows quickly.
const (
	maxPivots       = 8
	maxPivotColumns = 1000
)

// planPivots plans the queries that find the columns of the pivots.
func (e *Engine) planPivots(ctx context.Context, c *call.Call, p *planner) error {
	if len(p.Pivots) > maxPivots {
		return problem.New(problem.Unsupported, "a query has at most %d PIVOTs that find their columns by themselves", maxPivots).
			At(p.Position(p.Pivots[maxPivots].Start)).WithHint("name the values that become columns: PIVOT t ON state IN ('new', 'paid')")
	}
	for _, pivot := range p.Pivots {
		v, err := e.Plan(ctx, c, p.catalog, parse.Select{Text: pivot.Values})
		if err == nil && len(v.past) > 0 {
			err = problem.New(problem.Unsupported, "a PIVOT of the past does not find its columns by itself")
		}
		if err != nil {
			return call.At(unplaced(err), p.Position(pivot.Start))
		}
		p.plan.include(v)
		p.plan.pivots = append(p.plan.pivots, pivotValues{references.EnumOf(pivot), v, p.Position(pivot.Start)})
		p.plan.edits = append(p.plan.edits, edit{at: pivot.Start, end: pivot.Start, with: "("}, edit{at: pivot.End, end: pivot.End, with: references.BehindPivot(pivot)})
	}
	return nil
}

// unplaced removes the position from a problem with a query whose text the user did not write.
func unplaced(err error) error {
	if p := problem.As(err); p != nil && p.Position > 0 {
		return p.At(0)
	}
	return err
}

// makeEnums creates the ENUM types that a query's pivots use. They vanish when the snapshot is
// closed.
func (p *Plan) makeEnums(ctx context.Context, c *call.Call, snap *snapshot, changes *access.Pending) error {
	for _, v := range p.pivots {
		values, err := v.plan.pivotValues(ctx, c, snap, changes)
		if err != nil {
			return call.At(unplaced(err), v.at)
		}
		if err := snap.Exec(ctx, "CREATE TEMP TYPE IF NOT EXISTS "+v.name+" AS ENUM (SELECT unnest(["+strings.Join(values, ", ")+"]::TEXT[]))"); err != nil {
			return p.readProblem(err)
		}
	}
	return nil
}

// pivotValues runs the query of a pivot's columns and returns its values as SQL literals.
func (p *Plan) pivotValues(ctx context.Context, c *call.Call, snap *snapshot, changes *access.Pending) ([]string, error) {
	if err := p.makeEnums(ctx, c, snap, changes); err != nil {
		return nil, err
	}
	p, _, err := p.over(ctx, c, snap, changes)
	if err != nil {
		return nil, err
	}
	var list []string
	err = p.stream(ctx, call.Statement{Call: c}, snap.Snapshot, result.Rows(func(values []datum.Value) error {
		if len(list) == maxPivotColumns {
			return problem.New(problem.Unsupported, "a PIVOT that finds its columns by itself makes at most %d", maxPivotColumns).
				WithHint("pivot on fewer values, or name them: PIVOT t ON state IN ('new', 'paid')")
		}
		if !values[0].IsNull() {
			list = append(list, expr.SQL(expr.Literal{Value: values[0]}))
		}
		return nil
	}))
	return list, err
}
