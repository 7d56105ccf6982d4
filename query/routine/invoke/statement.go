// Package invoke runs the statements that have callbacks or steps: calls of users' functions and of
// functions that use the session, and writes in WITH. DESIGN.md has the rules.
package invoke

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/scratch"
)

// errRestart makes write.Interactive.Attempt undo the statement and keep its locks.
var errRestart = fmt.Errorf("the statement must start again: %w", restart.ErrCatalogChanged)

// Part runs the main statement or a step with a call.
type Part func(ctx context.Context, c *call.Call, out result.Sink) error

// Step is a step that is ready to run.
type Step struct {
	*pgsql.Step
	Run Part

	running bool // as callback.Rows, which must not be recursive
}

// Statement is a statement with callbacks. It is not safe for concurrent use.
type Statement struct {
	Call   *call.Call
	Terms  write.Terms
	Writes *write.Engine
	Main   Part
	Steps  []Step
	// Snapshot makes all parts and their STABLE functions read one snapshot, even at READ COMMITTED.
	Snapshot bool
	// View returns the current catalog as the session sees it.
	View func() *pgcatalog.View
	// Builtin computes a function that uses the session. It must check the name and the arguments.
	Builtin func(ctx context.Context, name string, args []datum.Value) (datum.Value, error)

	inDuckDB bool // see call.Whole
}

// Run runs the statement. out gets its result only after all parts have succeeded.
func (s *Statement) Run(ctx context.Context, out result.Sink) error {
	held := s.Writes.Disk.NewResults()
	defer held.Close()
	err := s.repeat(ctx, func(c *call.Call) error {
		held.Close()
		return (&execution{Statement: s, shared: *c}).run(ctx, held)
	})
	if err != nil {
		return err
	}
	return held.Send(out, s.Writes.Log.Position())
}

// repeat calls attempt until it asks for no restart.
func (s *Statement) repeat(ctx context.Context, attempt func(*call.Call) error) error {
	x := s.Terms.Interactive()
	if x == nil {
		return attempt(s.Call)
	}
	return s.Call.Restarts.Run(ctx, func() (restart.Reason, error) {
		err := x.Attempt(ctx, func() error {
			if s.Snapshot && s.Call.Isolation == nil {
				return x.InSnapshot(ctx, s.Call, attempt)
			}
			return attempt(s.Call)
		})
		if errors.Is(err, errRestart) {
			return restart.Rows, err
		}
		return restart.None, err
	})
}

// execution is one attempt to run a Statement.
type execution struct {
	*Statement
	shared    call.Call // of all parts
	relations map[string]*scratch.Rows
	functions map[string]*function
}

func (e *execution) run(ctx context.Context, out result.Sink) (err error) {
	whole := &call.Whole{InDuckDB: e.inDuckDB, Writes: slices.ContainsFunc(e.Steps, func(s Step) bool { return s.Write != nil || s.View != nil })}
	if e.shared.Frozen == nil {
		if e.shared.Frozen, err = e.Terms.Changes().Freeze(); err != nil {
			return err
		}
	}
	e.shared.Whole, e.relations, e.functions = whole, map[string]*scratch.Rows{}, e.knownFunctions()
	defer func() {
		for _, rows := range e.relations {
			rows.Close()
		}
	}()
	if err := e.runSteps(ctx, slices.All(e.Steps), pgsql.Before); err != nil {
		return err
	}
	if err := e.runPart(ctx, e.Main, nil, out); err != nil {
		return err
	}
	if err := e.runSteps(ctx, slices.Backward(e.Steps), pgsql.After); err != nil { // in PostgreSQL's order
		return err
	}
	return e.Writes.EndWhole(ctx, &e.shared, e.Terms)
}

func (e *execution) runSteps(ctx context.Context, steps iter.Seq2[int, Step], when pgsql.Timing) error {
	for _, s := range steps {
		if s.When != when {
			continue
		}
		if _, err := e.relation(ctx, s.Name); err != nil {
			return err
		}
	}
	return nil
}

// runPart runs a part with a handler of its own. outer is the row of callback.Outer.
func (e *execution) runPart(ctx context.Context, run Part, outer []datum.Value, out result.Sink) error {
	c, h := e.shared, &handler{execution: e, base: ctx, ctx: ctx, outer: outer}
	defer func() { h.returned.Close() }()
	c.Calls = h
	err := run(ctx, &c, out)
	switch {
	case ctx.Err() != nil || !h.journal.HasSurplus():
	case e.shared.Whole.Repeated: // the surplus may also have caused err
		return errRestart
	case !e.inDuckDB && (err == nil || h.failed != nil): // the next attempt would fall back too
		e.inDuckDB = true
		return errRestart
	}
	return cmp.Or(h.failed, err)
}

func (e *execution) step(name string) (Part, error) {
	if i := slices.IndexFunc(e.Steps, func(s Step) bool { return s.Name == name }); i >= 0 {
		return e.Steps[i].Run, nil
	}
	return nil, errInvalid
}

// relation returns the rows of a relation. It runs its step the first time.
func (e *execution) relation(ctx context.Context, name string) (*scratch.Rows, error) {
	if rows := e.relations[name]; rows != nil {
		return rows, nil
	}
	run, err := e.step(name)
	if err != nil {
		if i := slices.IndexFunc(e.Call.Relations, func(r call.Relation) bool { return r.Name == name }); i >= 0 {
			return e.Call.Relations[i].Rows, nil
		}
		return nil, err
	}
	rows := e.Writes.Disk.NewRows()
	e.relations[name] = rows
	return rows, e.runPart(ctx, run, nil, result.Rows(rows.Add))
}
