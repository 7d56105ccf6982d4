// Package routine runs functions, procedures and DO blocks in the transaction of their caller. It
// gives package plpgsql the rights, settings and budgets of a call, and runs the nested statements.
package routine

import (
	"context"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/system/metric"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Runner implements call.Routines. It is safe for concurrent use.
type Runner struct {
	driver *pgdriver.Driver
	caches caches

	calls, failures *prometheus.CounterVec
	translations    prometheus.Counter
}

// New returns a runner whose statements d translates and runs.
func New(d *pgdriver.Driver, f metric.Factory) *Runner {
	return &Runner{
		driver:       d,
		calls:        f.Counters("routine_calls_total", "Calls of routines that were not inlined.", "kind"),
		failures:     f.Counters("routine_failures_total", "Calls of routines that ended with an error.", "kind"),
		translations: f.Counter("routine_translations_total", "Statements and expressions of routines that were not in the cache."),
	}
}

// ClearCache discards the parsed bodies and their translations.
func (r *Runner) ClearCache() { r.caches.clear() }

// Run implements call.Routines.
func (r *Runner) Run(ctx context.Context, c *call.Call, sql string, args []call.Typed, out result.Sink) error {
	f, err := r.enter(c, c.Relations)
	if err == nil {
		_, err = f.run(ctx, form{Form: plpgsql.Form{Text: sql}}, plpgsql.Positional(args), out)
	}
	return err
}

// Invoke implements call.Routines.
func (r *Runner) Invoke(ctx context.Context, c *call.Call, o *catalog.Object, args []call.Typed, columns []pgvalue.Column, row func([]datum.Value) error) error {
	f, err := r.enter(c, nil)
	if err != nil {
		return err
	}
	d, err := catalog.DefinitionOf[routinedef.Definition](o)
	switch {
	case err != nil:
		return err
	case d.Result.Builtin == "trigger":
		return problem.New(problem.Unsupported, "trigger functions can only be called as triggers")
	case !d.Strict || !slices.ContainsFunc(args, func(x call.Typed) bool { return x.Value.IsNull() }):
	case d.Set:
		return nil
	default:
		return row(make([]datum.Value, len(columns)))
	}
	if d.Volatility != routinedef.Volatile && !d.Procedure {
		f.base.Frozen, f.call.Frozen = c.Frozen, c.Frozen // both are its own copies
		f.snapshot = c.Isolation
	}
	if d.Atomic {
		f.atomic = o
	}
	return f.as(o, func() error {
		p, err := f.function(o, args, columns)
		if err != nil {
			return err
		}
		values := make([]plpgsql.Value, len(args))
		for i, x := range args {
			values[i] = plpgsql.Value{Type: x.Type.Packed(), Datum: x.Value}
		}
		return f.interpret(ctx, d.Noun(), p, values, p.emitter(row))
	})
}

// Do runs the body of a DO statement.
func (r *Runner) Do(ctx context.Context, c *call.Call, body string) error {
	f, err := r.enter(c, nil)
	if err != nil {
		return err
	}
	f.allowFinish()
	p := &program{signature: "inline_code_block"}
	if p.Function, err = syntax.Parse(syntax.Header{Name: p.signature, Void: true}, body, f.types()); err != nil {
		return err
	}
	return f.interpret(ctx, "do", p, nil, func(plpgsql.Value) error { return nil })
}
