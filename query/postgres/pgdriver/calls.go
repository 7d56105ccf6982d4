package pgdriver

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/invoke"
	"kalamlog.dev/kalam/query/write"
)

// runWithCalls runs a translation that may have callbacks or steps.
func (p *processor) runWithCalls(ctx context.Context, c *call.Call, st *translation, out result.Sink) (err error) {
	if !st.Calls || p.Describe {
		return p.runTranslated(ctx, c, st, out)
	}
	if s := &p.Local.Settings; p.terms.Interactive() == nil {
		s.Begin(s.Modes()) // its effects form a transaction
		defer func() {
			s.End(err == nil)
			p.Local.Locks().ReleaseFrom(ctx, 0)
			p.session().Publish()
		}()
	}
	s := p.invocation(c, p.part(st))
	s.Snapshot = st.Modifies || st.Stable
	for i, step := range st.Steps {
		s.Steps = append(s.Steps, invoke.Step{Step: step, Run: p.part(st.steps[i])})
	}
	return s.Run(ctx, warningSink{out, p})
}

func (p *processor) part(st *translation) invoke.Part {
	return func(ctx context.Context, c *call.Call, out result.Sink) error {
		c.Built = st.extra.Built
		if st.View != nil {
			return p.writeView(ctx, c, st, out)
		}
		return p.runTranslated(ctx, c, st, out)
	}
}

func (p *processor) invocation(c *call.Call, main invoke.Part) *invoke.Statement {
	return &invoke.Statement{
		Call: c, Terms: p.terms, Writes: p.driver.Writes, Main: main, Builtin: p.builtin,
		View: func() *pgcatalog.View { return p.view(p.Catalog(p.driver.Materializer)) },
	}
}

// RunWithCalls runs a statement in Kalam's dialect with a handler for its callbacks.
func (d *Driver) RunWithCalls(ctx context.Context, c *call.Call, s *write.Prepared, terms write.Terms, out result.Sink) error {
	if err := terms.Check(write.Needs{Transaction: true}); err != nil {
		return err
	}
	p := &processor{driver: d, Call: c, terms: terms}
	return p.invocation(c, func(ctx context.Context, c *call.Call, out result.Sink) error {
		return d.Engine.Execute(ctx, c, s, terms, out)
	}).Run(ctx, warningSink{out, p})
}

// ResolveCalls replaces the calls of users' functions in a statement of Kalam's dialect with callbacks.
func (d *Driver) ResolveCalls(c *call.Call, piece parse.Piece) (parse.Piece, error) {
	cat := c.Catalog(d.Materializer)
	if !cat.Objects().Any() || c.Local == nil {
		return piece, nil
	}
	return invoke.Resolve(piece, (&processor{driver: d, Call: c}).options(cat))
}

// DefinesCall reports whether a statement defines an expression that calls a user's function. Like the
// function, it is then in PostgreSQL's dialect.
func (d *Driver) DefinesCall(c *call.Call, piece parse.Piece) bool {
	return c.Local != nil && piece.DefinesExpression() &&
		invoke.NamesFunction(piece, (&processor{driver: d, Call: c}).options(c.Catalog(d.Materializer)))
}

// builtin is runEffect for a name and arguments that a client may have chosen.
func (p *processor) builtin(ctx context.Context, name string, args []datum.Value) (datum.Value, error) {
	if !slices.ContainsFunc(effects(name), func(declaration string) bool { return pgfunc.Takes(declaration, args) }) {
		return datum.Value{}, problem.New(problem.UnknownFunction, "function %s does not exist for these arguments", name)
	}
	return p.runEffect(ctx, name, args)
}

func (p *processor) relations() (all []pgsql.Relation) {
	for _, r := range p.Relations {
		all = append(all, pgsql.Relation{Name: r.Name, Columns: r.Columns})
	}
	return all
}

// warningSink reports what the callbacks of a statement have done to its session.
type warningSink struct {
	result.Sink
	of *processor
}

func (s warningSink) Begin(columns []result.Column) error {
	s.of.session().Publish()
	return s.Sink.Begin(columns)
}

func (s warningSink) End(sum result.Summary) error {
	sum.Warnings = append(sum.Warnings, s.of.warnings...)
	return s.Sink.End(sum)
}
