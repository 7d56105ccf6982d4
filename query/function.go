package query

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/keptresult"
)

// Function names the function or procedure that a request calls.
type Function struct {
	Schema, Name string   // Schema may be empty
	Arguments    []string // the name of each, or "" for those that are given by position
}

// composeCall sets the statement of a request that has a Function.
func (e *Engine) composeCall(ctx context.Context, c *call.Call, r *Request) error {
	f := r.Function
	if f == nil {
		return nil
	}
	c.CatchUp.Limit(groupscope.Catalog)
	if err := c.CatchUp.Wait(ctx); err != nil {
		return call.AsProblem(ctx, err)
	}
	v := pgcatalog.View{Catalog: e.Materializer.Catalog(), Caller: c.Caller, Path: c.Local.Settings.Path(c.Namespace), Temporary: c.Local.Temporary}
	overloads, err := v.Routines(f.Schema, f.Name)
	r.SQL, r.Postgres, c.Postgres = "SELECT * FROM "+f.invocation(), true, true
	if len(overloads) > 0 && !slices.ContainsFunc(overloads, func(o *routinedef.Routine) bool { return !o.Procedure }) {
		r.SQL = "CALL " + f.invocation()
	}
	return err
}

func (f *Function) invocation() string {
	name, args := sqlquote.Ident(f.Name), make([]string, len(f.Arguments))
	if f.Schema != "" {
		name = sqlquote.Ident(f.Schema) + "." + name
	}
	for i, parameter := range f.Arguments {
		if args[i] = "$" + strconv.Itoa(i+1); parameter != "" {
			args[i] = sqlquote.Ident(parameter) + " => " + args[i]
		}
	}
	return name + "(" + strings.Join(args, ", ") + ")"
}

// answerCallAgain replaces the failure of a call if an earlier request has committed it. It sends the
// original result unless the caller has lost the function.
func (e *Engine) answerCallAgain(ctx context.Context, c *call.Call, once write.Once, out Sink, failed error) error {
	if !mayBeRepeated(once, failed) {
		return failed
	}
	c.CatchUp.Limit(groupscope.All) // the function may be gone
	if err := c.CatchUp.Wait(ctx); err != nil {
		return call.AsProblem(ctx, err)
	}
	r, found, err := e.writes.Recall(once, c.Now)
	if !found {
		return cmp.Or(err, failed)
	}
	if err := e.Log.Reach(ctx, r.Position); err != nil {
		return call.AsProblem(ctx, err)
	}
	once.Note(r.WriteReceipt)
	t, kept := keptresult.Read(e.Log, e.Materializer.Catalog(), r.Applied)
	if !kept || problem.Is(failed, problem.Forbidden) || problem.Is(failed, problem.Unauthorized) || problem.Is(failed, problem.UnknownFunction) {
		return write.ErrRepeated
	}
	return t.Send(out, Summary{Position: r.Position})
}
