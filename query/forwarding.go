package query

import (
	"context"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/forward"
	"kalamlog.dev/kalam/query/write"
)

// AcceptForwarded begins to run the statements that other nodes forward.
func (e *Engine) AcceptForwarded() { e.router.Accept() }

// forwarding connects the engine to package forward, and implements forward.Engine.
type forwarding struct{ *Engine }

func (e forwarding) start(metrics metric.Factory) *forward.Router {
	placement := e.Placement
	if placement == nil {
		placement = e.Log.Placement()
	}
	return forward.New(forward.Options{
		Log: e.Log, Placement: placement, Materializer: e.Materializer, Writer: e.Writer, Sessions: e.sqlSessions, Engine: e, Peers: e.SQLPeers, Metrics: metrics,
	})
}

// route is runHere on the node that should run x.
func (e forwarding) route(ctx context.Context, r *Request, x transaction, b *session.Block, terms write.Terms) error {
	if r == nil || !e.router.Applies(x.call, b) {
		return e.runHere(ctx, x, b, terms)
	}
	return e.router.Run(ctx, forward.Unit{
		Call: x.call, Block: b, Pieces: x.pieces[x.first : x.last+1], First: x.first, Terms: terms, Out: x.out,
		Task: r.Task, AtLeast: r.AtLeast, Token: r.Token,
		Here: func(ctx context.Context, u *forward.Unit) error { return e.runUnit(ctx, x, u) },
	})
}

// Host implements forward.Engine.
func (e forwarding) Host(ctx context.Context, u *forward.Unit) error {
	for _, p := range u.Pieces {
		u.Call.Announce(e.Materializer, p)
	}
	return e.runUnit(ctx, transaction{call: u.Call, pieces: u.Pieces, last: len(u.Pieces) - 1, run: e.run}, u)
}

func (e forwarding) runUnit(ctx context.Context, x transaction, u *forward.Unit) error {
	if x.out, x.yields = u.Out, u.Yields; u.Repeats && x.call.Postgres {
		x.out = describingSink{u.Out, func(out Sink) error {
			described := *x.call
			described.Describe = true
			return e.run(ctx, &described, x.pieces[x.first], write.Terms{}, out)
		}}
	}
	err := e.runHere(ctx, x, u.Block, u.Terms)
	if _, elsewhere := log.GroupsElsewhere(err); err == nil || elsewhere || u.Terms.Once.Result == nil || !u.Repeats && x.call.Local.Front == nil {
		return err
	}
	return e.earlier.answerCallAgain(ctx, x.call, u.Terms.Once, x.out, err)
}

// NewCall implements forward.Engine.
func (e forwarding) NewCall(ctx context.Context, t *call.Call) (context.Context, *call.Call) {
	r := &Request{
		Params: t.Params, Namespace: t.Namespace, Quota: t.Quota, UserMemory: t.UserMemory, Timeout: t.Timeout, Describe: t.Describe,
		Postgres: t.Postgres, ParamTypes: t.ParamTypes, LiteralStyle: t.LiteralStyle, OnNotice: t.OnNotice,
	}
	if t.Renewed != nil {
		r.Renew = func(identity.Caller) (identity.Caller, error) { return t.Renewed() }
	}
	ctx = e.Scheduler.Begin(identity.NewContext(ctx, t.Caller))
	c := e.newCall(ctx, t.Caller, r, e.sqlSessions.NewBlock(t.Local), time.UnixMicro(t.Now))
	return withClient(ctx, c), c
}

// Outcome implements forward.Engine.
func (e forwarding) Outcome(ctx context.Context, caller identity.Caller, once write.Once, groups log.GroupSet) (materializer.WriteReceipt, error) {
	c := &call.Call{Caller: caller, Now: clock.Micros(e.Clock), CatchUp: e.Log.NewCatchUp()}
	c.CatchUp.Limit(func() log.GroupSet { return groups })
	return e.earlier.settle(ctx, c, once, groups)
}

// describingSink completes the columns of a result that a commit has kept, which lack PostgreSQL's types.
type describingSink struct {
	Sink
	describe func(Sink) error
}

func (s describingSink) Begin(columns []Column) error {
	if !slices.ContainsFunc(columns, func(c Column) bool { return c.Postgres == nil }) {
		return s.Sink.Begin(columns)
	}
	described := new(columnSink)
	if s.describe(described) != nil || !slices.EqualFunc(columns, described.columns, func(a, b Column) bool { return a.Type == b.Type }) {
		return write.ErrRepeated
	}
	return s.Sink.Begin(described.columns)
}

// columnSink takes the description of a statement.
type columnSink struct {
	result.Rows
	columns []Column
}

func (s *columnSink) Begin(columns []Column) error {
	s.columns = columns
	return nil
}
