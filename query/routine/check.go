package routine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgfunc"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Check implements call.Routines. As in PostgreSQL, it checks the syntax and the declarations of
// PL/pgSQL, and also the names and types in SQL.
func (r *Runner) Check(_ context.Context, c *call.Call, o *catalog.Object) error {
	f, err := r.newFrame(c, nil)
	if err != nil {
		return err
	}
	d, err := pgcatalog.Routine(f.catalog(), o)
	if err != nil {
		return err
	}
	err = f.withSettings(d.Settings, func() error {
		body, err := f.parse(d, sampleHeader(d))
		for i := 0; err == nil && d.Language == "sql" && i < len(body.Body); i++ {
			err = f.checkSQL(d, body.Body[i].Action)
		}
		if err == nil && len(body.Body) == 0 && !body.Void {
			return errReturnType(d, "The function has no statement.")
		}
		return err
	})
	if p := problem.As(err); p != nil {
		p = p.At(0)
		p.Statement = 0
		return p
	}
	return err
}

// sampleHeader returns a header in which the polymorphic types are integers.
func sampleHeader(r *routinedef.Routine) syntax.Header {
	if r.Result.Builtin == "trigger" {
		return triggerHeader(r.Name, triggerVariables, &call.Trigger{Row: pgvalue.Builtin(pgvalue.Record)})
	}
	sample := pgvalue.Builtin(pgvalue.Int4)
	return header(r, slices.Repeat([]call.Typed{{Type: sample}}, len(r.Inputs())), sample)
}

// checkSQL checks a statement of a body in SQL.
func (f *frame) checkSQL(r *routinedef.Routine, action any) error {
	var q *syntax.SQL
	last, returns := action.(*syntax.Result)
	if returns {
		q = last.Static
	} else if x, ok := action.(*syntax.Execute); ok {
		q = x.Static
	}
	_, err := pgsql.Parse(q.Text)
	if err != nil || slices.ContainsFunc(r.Params, func(p routinedef.Param) bool { return p.Type.IsPolymorphic() }) {
		return err
	}
	s, err := f.prepare(form{Form: plpgsql.Form{Text: q.Text, Scope: q.Scope, Conflict: "use_column"}}, declared{})
	switch {
	case problem.Is(err, problem.Unsupported): // a migration can continue, and may never call the routine
		f.Notice(call.Notice{Level: "WARNING", Message: fmt.Sprintf("calls of %s will fail: %s", r.Name, problem.As(err).Message)})
		return nil
	case problem.Is(err, problem.Forbidden): // its callers may have the privilege
		return nil
	case err != nil || !returns:
		return err
	case s.Nested == nil || s.Columns == nil:
		return errReturnType(r, "The last statement must be a query, or a write with RETURNING.")
	}
	return checkColumns(r, s.Columns, strings.Contains(q.Text, "'") || parse.Locate(q.Text, "null") > 0)
}

// checkColumns checks the result of the last statement. If that has literals, text may stand for any type.
func checkColumns(r *routinedef.Routine, columns []pgvalue.Column, literals bool) error {
	want, _ := plpgsql.ResultColumns(r.Result.Type, columns)
	if len(want) != len(columns) {
		return errReturnType(r, fmt.Sprintf("The last statement returns %d columns instead of %d.", len(columns), len(want)))
	}
	for i, c := range columns {
		to := want[i].Type
		if fits := pgfunc.Assignable(c.Type, to) || literals && c.Type.OID == pgvalue.Text || c.Type.IsRow() && to.IsRow(); !fits {
			return errReturnType(r, fmt.Sprintf("Column %d of the last statement has the type %s instead of %s.", i+1, c.Type, to))
		}
	}
	return nil
}

func errReturnType(r *routinedef.Routine, detail string) error {
	p := problem.New(problem.InvalidDefinition, "return type mismatch in function declared to return %s", r.Result.Type).WithState("42P13")
	p.Detail = detail
	return p
}

// declared gives each variable its declared type, and the value NULL.
type declared struct{}

// Lookup implements plpgsql.Variables.
func (declared) Lookup(scope *syntax.Scope, path []string) (x call.Typed, found bool, _ error) {
	v, fields := scope.Find(path)
	if v == nil {
		return x, false, nil
	}
	x.Type = v.Type
	for _, name := range fields {
		i := syntax.FieldIndex(x.Type, name)
		if i < 0 {
			return x, false, nil
		}
		x.Type = x.Type.Fields[i].Type
	}
	return x, true, nil
}
