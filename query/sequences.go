package query

import (
	"context"

	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// selectSequences runs a query with sequence functions, which is authorized like a write.
func (e *Engine) selectSequences(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	err := e.policies.RefreshCatalogOf(ctx, &c.Caller, c.CatchUp)
	if err == nil && c.Actor != nil {
		err = e.CheckCaller(c.Actor)
	}
	if err != nil {
		return err
	}
	return e.writes.SelectSequences(ctx, call.Statement{Call: c, Text: piece.Text(), PlanCache: "miss"}, terms, out)
}

// truncate runs TRUNCATE. RESTART IDENTITY follows the deletion, so a failure never leaves old rows
// with restarted sequences.
func (e *Engine) truncate(ctx context.Context, st call.Statement, terms write.Terms, x parse.Truncate, out Sink) error {
	if !x.Restart {
		return e.writes.Truncate(ctx, st, terms, x, out)
	}
	var held result.Buffer
	sum, err := e.definitions.RestartIdentity(ctx, st, terms.Once, x, func() error { return e.writes.Truncate(ctx, st, terms, x, &held) })
	if err != nil {
		return err
	}
	if terms.Transaction == nil {
		e.Log.AwaitLeases(ctx)
	}
	return held.Send(out, sum.Position.Max(e.Log.Position()))
}
