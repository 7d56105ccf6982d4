package query

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/read"
)

// Evaluate runs a live query once, and reports what it has read. The privilege SUBSCRIBE takes the place
// of SELECT. See read.Engine.Evaluate.
func (e *Engine) Evaluate(ctx context.Context, q *read.LiveQuery, caller identity.Caller, at read.Moment, out Sink) (read.Evaluation, error) {
	if q.Long != nil {
		out = pgdriver.WithLongResults(out, q.Long)
	}
	return e.runLive(ctx, q, caller, func(ctx context.Context, st call.Statement, p *read.Plan) (read.Evaluation, error) {
		return e.reads.Evaluate(ctx, st, p, at, q, out)
	})
}

// Agree tells whether a caller may share another's execution of a live query. See read.Engine.Agree.
func (e *Engine) Agree(ctx context.Context, q *read.LiveQuery, caller identity.Caller, v *read.Verdicts) (read.Evaluation, error) {
	return e.runLive(ctx, q, caller, func(ctx context.Context, st call.Statement, p *read.Plan) (read.Evaluation, error) {
		return e.reads.Agree(ctx, st, p, v)
	})
}

// liveWork is something that is done with the plan of a live query.
type liveWork func(context.Context, call.Statement, *read.Plan) (read.Evaluation, error)

func (e *Engine) runLive(ctx context.Context, q *read.LiveQuery, caller identity.Caller, work liveWork) (ev read.Evaluation, err error) {
	if limit := e.timeout(q.Timeout); limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	caller.Subscribes = true
	c := &call.Call{
		Caller: caller, Params: q.Params, Now: e.Clock.Now().UnixMicro(), Namespace: q.Namespace, Quota: Quota{Memory: q.Memory},
		Types: e.Materializer, Translated: q.Translated, Translation: call.Translation{ViewZone: q.ViewZone},
	}
	ctx = identity.NewContext(ctx, caller)
	ctx = e.Scheduler.BeginFor(ctx, admission.ClientOf(ctx)) // most executions have no connection
	if err = e.policies.AwaitAccess(ctx, &caller); err == nil {
		ev, err = e.evaluate(ctx, c, q.Piece, work)
	}
	if errors.Is(err, restart.ErrCatalogChanged) {
		err = problem.New(problem.Serialization, "the catalog has changed").WithHint("subscribe again")
	}
	return ev, q.Piece.WithOriginalPosition(e.elsewhere(caller, q.Piece.Text(), call.AsProblem(ctx, err)))
}

func (e *Engine) evaluate(ctx context.Context, c *call.Call, piece parse.Piece, work liveWork) (ev read.Evaluation, _ error) {
	if piece.Locks() || piece.SelectsSequence() || piece.UsesSession() {
		return ev, problem.New(problem.Unsupported, "this query cannot be live: it uses locks, sequences or the session")
	}
	p, _, err := e.reads.Prepare(ctx, c, piece)
	if err != nil {
		return ev, err
	}
	if _, ok := p.Statement.(parse.Select); !ok {
		return ev, problem.New(problem.Unsupported, "only a SELECT can be subscribed to")
	}
	if err := checkParameters(p, c); err != nil {
		return ev, err
	}
	return work(ctx, call.Statement{Call: c, Text: p.Text}, p.Query)
}
