package query

import (
	"context"
	"errors"
	"strings"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/invoke"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
)

// This file takes one statement from its text to its plan. It chooses the dialect, and checks the needs
// of the statement before that runs.

// Prepared is a statement in PostgreSQL's dialect that a connection runs many times.
type Prepared = pgdriver.Prepared

// runnerOf returns the session.Runner for the statements of a request. Its Prepared may be nil.
func (e *Engine) runnerOf(p *Prepared) session.Runner {
	return func(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
		return e.runStatement(ctx, c, piece, p, terms, out)
	}
}

// run is runStatement without a Prepared.
func (e *Engine) run(ctx context.Context, c *call.Call, piece parse.Piece, terms write.Terms, out Sink) error {
	return e.runStatement(ctx, c, piece, nil, terms, out)
}

// runStatement prepares and executes a statement, again if the catalog changes under it.
func (e *Engine) runStatement(ctx context.Context, c *call.Call, piece parse.Piece, p *Prepared, terms write.Terms, out Sink) error {
	_ = admission.Yield(ctx) // the statement decides what the end of ctx means for it
	if err := session.CheckWritable(c, piece); err != nil {
		return err
	}
	c, err := e.sqlSessions.WithRole(c, piece)
	if err != nil {
		return err
	}
	ctx, c, cancel := session.WithSettings(ctx, c)
	defer cancel()
	c.Announce(e.Materializer, piece)
	if c.OnNotice == nil && c.Frame == nil {
		c.Local.Notices, out = nil, noticeSink{out, c.Local}
	}
	err = c.Restarts.Run(ctx, func() (restart.Reason, error) {
		before := e.Materializer.Catalog().Version()
		err := e.inDialect(ctx, c, piece, p, terms, out)
		return e.reasonToRestart(ctx, before, err), err
	})
	return e.elsewhere(c.Caller, piece.Text(), err)
}

// reasonToRestart classifies the error of a statement, which may be nil. before is the version of the catalog
// at its start.
func (e *Engine) reasonToRestart(ctx context.Context, before uint64, err error) restart.Reason {
	if p := problem.As(err); err == nil || p != nil && p.Context != "" { // a routine has run, and may have had effects
		return restart.None
	}
	if e.Materializer.CatchUp(ctx, e.Log, before, err) {
		return restart.Lag
	}
	return restart.IfCatalogChanged(err)
}

// inDialect makes one attempt to run a statement as the client has written it.
func (e *Engine) inDialect(ctx context.Context, c *call.Call, piece parse.Piece, p *Prepared, terms write.Terms, out Sink) (err error) {
	if err := e.policies.AwaitAccessTo(ctx, &c.Caller, c.CatchUp.Named); err != nil {
		return err
	}
	terms.Interactive().ActAs(c)
	own := !c.Postgres && c.IsAsSent()
	if own && (piece.IsPostgres() || e.postgres.DefinesCall(c, piece) || e.postgres.WritesView(c, piece)) {
		c = new(*c)
		c.Postgres, c.Native = true, true
	}
	if c.Postgres {
		return e.postgres.Run(ctx, c, piece, p, terms, out)
	}
	if own && piece.MayDefineObject() {
		if done, err := e.postgres.DefineObject(ctx, c, piece, terms, out); done {
			return err
		}
	}
	if own && c.Calls == nil {
		if piece, err = e.postgres.ResolveCalls(c, piece); err != nil {
			return err
		}
	}
	return e.runNative(ctx, c, write.Prepare(piece), terms, out)
}

// translated implements pgdriver.Engine.
type translated struct{ *Engine }

func (e translated) Execute(ctx context.Context, c *call.Call, s *write.Prepared, terms write.Terms, out Sink) error {
	if err := e.policies.AwaitAccessTo(ctx, &c.Caller, c.CatchUp.Named); err != nil { // a routine may have changed the caller
		return err
	}
	terms.Interactive().ActAs(c)
	return e.runNative(ctx, c, s, terms, out)
}

// runNative makes one attempt to run a statement in Kalam's dialect.
func (e *Engine) runNative(ctx context.Context, c *call.Call, s *write.Prepared, terms write.Terms, out Sink) (err error) {
	if e.BeforeStatement != nil {
		if err := e.BeforeStatement(s.Piece.Text()); err != nil {
			return err
		}
	}
	switch {
	case c.Describe && s.Piece.IsExecuteAs():
		return e.describeAs(ctx, c, s.Piece, terms, out)
	case c.Describe:
		return e.prepared.For(c).SendDescription(ctx, s.Piece, out)
	case s.Piece.UsesSession():
		return e.runLocal(ctx, c, s.Piece, terms, out)
	}
	x, err := e.plan(ctx, c, s, terms)
	if err != nil {
		return err
	}
	lacksHandler := c.Calls == nil && c.Routines != nil
	if !x.needs.Callbacks || !lacksHandler {
		if err = terms.Check(x.needs); err == nil {
			err = e.runPlanned(ctx, c, x, terms, out)
		}
		if !lacksHandler || !errors.Is(err, callback.ErrNoHandler) {
			return err
		}
		c.Restarts.Note(restart.Method) // a write plans its queries while it runs, and a view in one has callbacks
	}
	return e.postgres.RunWithCalls(ctx, c, s, terms, out)
}

// planned is a statement in Kalam's dialect that is ready for one execution.
type planned struct {
	*write.Prepared
	plan   *read.Prepared // nil for a locking query, or one that uses sequences
	cached bool
	needs  write.Needs
}

// plan finds the plan and the needs of a statement.
func (e *Engine) plan(ctx context.Context, c *call.Call, s *write.Prepared, terms write.Terms) (x planned, err error) {
	x.Prepared, x.needs.Callbacks = s, s.HasCallbacks
	if s.SelectsSequence || s.Locks && terms.Interactive() != nil {
		return x, nil
	}
	if x.plan, x.cached, err = e.reads.PlanOf(ctx, c, s.Statement); err != nil {
		return x, err
	}
	switch st := x.plan.Statement; st.(type) {
	case parse.Select:
		x.needs.Callbacks = x.plan.Query.HasCallbacks()
	case parse.Insert, parse.Update, parse.Delete, parse.Merge, parse.Truncate:
		if terms.Interactive() == nil {
			x.needs = e.needsOfWrite(c, st, terms)
		}
		x.needs.Callbacks = s.HasCallbacks
	default: // the callbacks of a definition are stored, not called
		x.needs.Callbacks = false
	}
	return x, nil
}

func (e *Engine) needsOfWrite(c *call.Call, st parse.Statement, terms write.Terms) write.Needs {
	cat := c.Catalog(e.Materializer)
	if invoke.DefaultsNeedTransaction(c, cat, st) {
		return write.Needs{Transaction: true}
	}
	return write.NeedsOf(c, cat, st, terms)
}

func (e *Engine) runPlanned(ctx context.Context, c *call.Call, x planned, terms write.Terms, out Sink) (err error) {
	switch {
	case x.Locks && terms.Interactive() != nil:
		return e.runLocking(ctx, c, x.Prepared, terms, out)
	case x.SelectsSequence:
		return e.selectSequences(ctx, c, x.Piece, terms, out)
	case x.plan.Query == nil:
		if c, err = invoke.WithDefaults(ctx, c, c.Catalog(e.Materializer), x.plan.Statement); err != nil {
			return err
		}
	}
	st := call.Statement{Call: c, Text: x.plan.Text, PlanCache: "miss"}
	if x.cached {
		st.PlanCache = "hit"
	}
	if tx := terms.Interactive(); tx != nil && classify.IsTransactionalDDL(x.plan.Statement) { // it may make several changes
		return tx.Attempt(ctx, func() error { return e.execute(ctx, st, x.plan, x.Prepared, terms, out) })
	}
	return e.execute(ctx, st, x.plan, x.Prepared, terms, out)
}

// elsewhere adds in which schema a table is that does not exist where the statement looks for it, if
// the caller may know of that one.
func (e *Engine) elsewhere(caller identity.Caller, text string, err error) error {
	if !problem.Is(err, problem.UnknownTable) && !problem.Is(err, problem.UnknownNamespace) {
		return err
	}
	p, runes := problem.As(err), []rune(text)
	if p.Hint != "" || p.Context != "" || p.Position < 1 || p.Position > len(runes) {
		return err
	}
	names, _, _ := parse.QualifiedName(string(runes[p.Position-1:]), 0)
	if len(names) == 0 {
		return err
	}
	c := e.Materializer.Catalog()
	for _, t := range c.Tables() {
		if t.ID >= catalog.FirstUserTable && authorize.For(c, caller).Sees(t) && strings.EqualFold(t.Name, names[len(names)-1]) {
			return p.WithHint("did you mean %s?", t.QualifiedName())
		}
	}
	return err
}
