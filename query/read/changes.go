package read

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/references"
)

// changeBounds are the arguments of CHANGES. Each is nil if it is omitted.
type changeBounds struct{ since, until expr.Node }

// changesOf returns the call of CHANGES whose argument r is, or nil.
func (p *planner) changesOf(r *references.Table) *parse.Changes {
	if i := slices.IndexFunc(p.Changes, func(c parse.Changes) bool { return c.At == r.At }); i >= 0 {
		return &p.Changes[i]
	}
	return nil
}

// checkChanges rejects calls of CHANGES that do not stand for a table.
func (p *planner) checkChanges() error {
	for _, c := range p.Changes {
		if !slices.ContainsFunc(p.Tables, func(r *references.Table) bool { return r.At == c.At && !r.CTE }) {
			return problem.New(problem.SyntaxError, "CHANGES belongs in FROM and takes the name of a table").At(p.Position(c.At))
		}
	}
	return nil
}

func (p *planner) changesMoment(c *parse.Changes) (m *moment, err error) {
	if p.past != nil {
		return nil, problem.New(problem.Unsupported, "AS OF cannot be applied to a view that reads CHANGES").WithHint("pass until to CHANGES")
	}
	m = &moment{changes: &changeBounds{}, at: p.Position(c.At)}
	if c.Since != "" {
		m.changes.since, err = parse.Expr(c.Since)
	}
	if err == nil && c.Until != "" {
		m.changes.until, err = parse.Expr(c.Until)
	}
	if err != nil {
		return nil, problem.As(err).At(m.at)
	}
	return m, nil
}

func (m *moment) isChanges() bool { return m != nil && m.changes != nil }

func errNoChanges(namespace, name string) error {
	return problem.New(problem.Unsupported, "%s.%s stores no changes", namespace, name).WithHint("CHANGES reads tables and materialized views")
}

// evaluateChanges evaluates the arguments of CHANGES.
func (e *Engine) evaluateChanges(ctx context.Context, c *call.Call, b *changeBounds) (changes *duck.Changes, err error) {
	changes = &duck.Changes{}
	if b.since != nil {
		changes.Since, err = e.evaluateMoment(ctx, c, b.since, isPositionText)
	}
	if err == nil && b.until != nil {
		changes.Until, err = e.evaluateMoment(ctx, c, b.until, isPositionText)
	}
	return changes, err
}

func isPositionText(v datum.Value) bool {
	if v.Kind() != datum.Text {
		return false
	}
	_, err := log.ParsePosition(v.Str())
	return err == nil
}
