package query

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/setting"
	"kalamlog.dev/kalam/query/write"
)

// Status tells whether a Session is in a transaction.
type Status = session.Status

// The values of Status.
const (
	Idle          = session.Idle
	InTransaction = session.InTransaction
	Failed        = session.Failed
)

// Session runs the requests of one client on an Engine. It is safe for concurrent use.
type Session struct {
	*session.Session
	engine *Engine
}

// OpenSession returns a new session. Close it when its client has gone.
func (e *Engine) OpenSession() *Session { return &Session{e.sqlSessions.Open(), e} }

// Run is like Engine.Run, but a transaction can begin in one request and end in a later one.
func (s *Session) Run(ctx context.Context, r Request, out Sink) error {
	return s.Do(ctx, func(b *session.Block) error { return s.engine.request(ctx, r, b, out) })
}

// Busy suspends the idle timeout of the transaction for a statement that the engine does not run.
func (s *Session) Busy(ctx context.Context) (done func()) {
	s.SuspendTimeout()
	return func() { _ = s.Run(context.WithoutCancel(ctx), Request{}, nil) } // an empty request restarts the timer
}

// checkLasting refuses a request without a session whose only effect would end with it.
func checkLasting(c *call.Call, pieces []parse.Piece) error {
	if len(pieces) != 1 || !pieces[0].UsesSession() || pieces[0].FirstWord() != "set" && pieces[0].FirstWord() != "prepare" {
		return nil
	}
	parsed, err := parse.Parse(pieces[0])
	if x, ok := parsed.Statement.(parse.SetSetting); ok && err == nil {
		_, err = session.Set(new(setting.State), &x, new(setting.Context))
	}
	if err != nil && !c.Postgres {
		return parse.InStatement(pieces[0].WithOriginalPosition(err), 1)
	}
	return parse.InStatement(problem.New(problem.Unsupported, "without a session, this statement lasts only until the end of its request").At(1).
		WithHint("send it together with the statements that need it, or use a session"), 1)
}

// runLocal runs a statement that uses the state of the session.
func (e *Engine) runLocal(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	parsed, err := parse.Parse(piece)
	var t result.Table
	sum := Summary{Position: e.Log.Position()}
	if err != nil {
		return err
	}
	switch x := parsed.Statement.(type) {
	case parse.SetSetting:
		sum.Warnings, err = session.Set(&c.Local.Settings, &x, e.sqlSessions.SettingContext(c))
	case parse.ShowSetting:
		t, err = session.Show(&c.Local.Settings, x.Name, e.sqlSessions.SettingContext(c))
	case parse.Prepare:
		sum.Params, err = e.prepared.For(c).Prepare(ctx, x)
		err = call.Statement{Text: piece.Text()}.Inner(err, x.Statement)
	case parse.Execute:
		return e.runPrepared(ctx, c, x, terms, out)
	case parse.Deallocate:
		err = e.prepared.For(c).Deallocate(x.Name)
	}
	if err != nil {
		return err
	}
	return t.Send(out, sum)
}

// runPrepared runs EXECUTE.
func (e *Engine) runPrepared(ctx context.Context, c *call.Call, x parse.Execute, terms write.Terms, out Sink) error {
	b, err := e.prepared.For(c).Bind(ctx, x, out)
	if err != nil {
		return err
	}
	if terms.Interactive() == nil && b.Piece.Locks() {
		return session.Unnumbered(e.transactLocking(ctx, transaction{call: b.Call, once: terms.Once, pieces: []parse.Piece{b.Piece}, run: e.run, out: b.Out}))
	}
	return session.Unnumbered(e.run(ctx, b.Call, b.Piece, terms, b.Out))
}
