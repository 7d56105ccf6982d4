package write

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// rehearse evaluates RETURNING on a preview, so that its errors prevent the write. The write itself
// reports all other errors.
func (w *writing) rehearse(ctx context.Context, b *proposal, kind policy.Kind) error {
	if !w.returning.CanFail() {
		return nil
	}
	if err := w.CatchUp.Wait(ctx); err != nil {
		return err
	}
	if _, repeated, err := w.Recall(w.Once, w.Now); repeated || err != nil {
		return err
	}
	tried := b.Batch
	guarded, refused := w.Policies.Guard(ctx, w.Caller, &tried, kind, w.Now)
	if guarded != nil {
		tried.Mutations = guarded.Mutations
	}
	if p := w.Materializer.NewPreview(w.Now); refused == nil && p.Add(&tried) == nil {
		return w.rehearseOn(ctx, w.Call, p, heldResult{table: w.table, returning: w.returning, to: len(b.Mutations), silent: b.silent})
	}
	return nil
}

// rehearseAll does the same for the statements of a script.
func (e *Engine) rehearseAll(ctx context.Context, x *Transaction) error {
	for i, r := range x.results {
		if !r.returning.CanFail() {
			continue
		}
		if err := x.CatchUp(ctx); err != nil {
			return err
		}
		p, err := x.changes.Preview()
		if err != nil {
			return x.Blame(ctx, err)
		}
		if err := e.rehearseOn(ctx, &call.Call{Caller: x.caller}, p, r); err != nil {
			return parse.InStatement(err, x.begin+i)
		}
	}
	return nil
}

func (e *Engine) rehearseOn(ctx context.Context, c *call.Call, p *materializer.Preview, r heldResult) error {
	s := &statement{Engine: e, Statement: call.Statement{Call: c}, out: result.Rows(func([]datum.Value) error { return nil })}
	return (&Transaction{preview: p}).changed(ctx, r, &writing{statement: s, table: r.table, returning: r.returning})
}

// uncommitted removes the hint that an error in RETURNING does not undo the write.
func uncommitted(err error) error {
	if p := problem.As(err); p != nil {
		return p.WithHint("nothing was written")
	}
	return err
}
