package query

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/read/groupscope"
	"kalamlog.dev/kalam/query/routine/routinedef"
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
	c.CatchUp.Limit(groupscope.OfText(e.Materializer, f.invocation(), c.Schemas()))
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
