package write

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/routine/callback"
)

// conflictCalls is a DO UPDATE that the proposer evaluates for each conflicting row, because it has
// callbacks, or because other parts of its statement may have changed that row.
type conflictCalls struct {
	sets    []parse.Set
	where   expr.Node
	visible policy.Bound
}

// newUpdate returns the patcher of DO UPDATE.
func (in *inserter) newUpdate(sets []parse.Set) (*patcher, error) {
	if in.Calls == nil {
		return newPatcher(in.statement, in.table, sets, in.UpdateWhere, keptPatch{in.assigned, in.kept.where}, true)
	}
	calls, found := &conflictCalls{sets: sets, where: in.UpdateWhere}, in.readChanges().Lags(in.table)
	standIn := func(n, with expr.Node) expr.Node {
		if _, _, ok := callback.Match(n); ok {
			found = true
			return with
		}
		return n
	}
	sets = slices.Clone(sets)
	for i, set := range sets {
		sets[i].Value = standIn(set.Value, expr.Column{Name: set.Column})
	}
	p, err := newPatcher(in.statement, in.table, sets, standIn(calls.where, nil), keptPatch{}, true)
	if err == nil && found {
		p.calls = calls
	}
	return p, err
}

// bindCalls precedes the drafting of rows. p may be nil.
func (p *patcher) bindCalls(ctx context.Context) (err error) {
	if p != nil && p.calls != nil {
		p.calls.visible, err = p.policies().For(ctx, p.Caller, p.table, identity.Select|identity.Update, p.Now)
	}
	return err
}

// withResults returns a patcher that has the results of the callbacks for the row at m. It returns p if
// there is no such row, or if the policies will refuse it.
func (p *patcher) withResults(m *mutation.Mutation, excluded []datum.Value) (*patcher, error) {
	old, err := p.currentRow(p.table, m)
	if problem.Is(err, problem.KeyNotFound) {
		return p, nil
	} else if err != nil {
		return nil, err
	}
	if twice, err := p.readChanges().Overtaken(p.table, m.Address()); err != nil || twice && p.Whole.Waits() {
		return nil, cmp.Or[error](err, errConflictTwice)
	}
	if shown, err := p.calls.visible.Shows(&old.Row); err != nil || !shown {
		return p, err
	}
	holds, err := p.evaluate(cmp.Or[expr.Node](p.calls.where, expr.Literal{Value: datum.BoolOf(true)}), &old.Row, excluded)
	if err != nil || holds.IsNull() || !holds.Bool() {
		skipping := *p
		skipping.filter.Where = expr.Literal{Value: datum.BoolOf(false)}
		return &skipping, err
	}
	sets := slices.Clone(p.calls.sets)
	for i, set := range sets {
		if _, _, ok := callback.Match(set.Value); ok {
			v, err := p.evaluate(set.Value, &old.Row, excluded)
			if err != nil {
				return nil, err
			}
			sets[i].Value = expr.Literal{Value: v}
		}
	}
	return newPatcher(p.statement, p.table, sets, nil, keptPatch{}, true)
}

// evaluate computes a callback or a plain expression of DO UPDATE.
func (p *patcher) evaluate(n expr.Node, old *row.Row, excluded []datum.Value) (v datum.Value, err error) {
	target, nodes, ok := callback.Match(n)
	if !ok {
		if n, err = p.Fix(p.replaceExcluded(n, excluded)); err != nil {
			return v, err
		}
		program, err := expr.CompileLocal(expr.Extend(n), p.table.Fields())
		if err != nil {
			return v, err
		}
		return program.Eval(old)
	}
	args := make([]datum.Value, len(nodes))
	for i, arg := range nodes {
		if args[i], err = p.evaluate(arg, old, excluded); err != nil {
			return v, err
		}
	}
	return p.Calls.Call(target, args)
}
