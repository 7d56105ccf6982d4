package routine

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/plpgsql"
	"kalamlog.dev/kalam/query/plpgsql/syntax"
	"kalamlog.dev/kalam/query/routinedef"
)

// triggerNames has the names of the variables whose values triggerValues returns.
var triggerNames = []string{
	"new", "old", "tg_name", "tg_when", "tg_level", "tg_op", "tg_relid", "tg_relname", "tg_table_name", "tg_table_schema", "tg_nargs", "tg_argv",
}

func triggerValues(t *call.Trigger) []plpgsql.Value {
	name := func(s string) plpgsql.Value {
		return plpgsql.Value{Type: pgvalue.Builtin(pgvalue.Name), Datum: datum.TextOf(s)}
	}
	number := func(oid uint32, n int64) plpgsql.Value {
		return plpgsql.Value{Type: pgvalue.Builtin(oid), Datum: datum.IntOf(pgvalue.Builtin(oid).Held.Kind, n)}
	}
	args := plpgsql.Value{Type: pgvalue.Builtin(pgvalue.Text).Array()}
	var texts []datum.Value
	for _, s := range t.Args {
		texts = append(texts, datum.TextOf(s))
	}
	if texts != nil {
		args.Datum, args.Type.FromZero = datum.ListOf(texts), true
	}
	return []plpgsql.Value{
		{Type: t.Row, Fields: t.New},
		{Type: t.Row, Fields: t.Old},
		name(t.Name), plpgsql.Text(t.When), plpgsql.Text(t.Level), plpgsql.Text(t.Op),
		number(pgvalue.OID, int64(t.RelID)), name(t.Table), name(t.Table), name(t.Schema), number(pgvalue.Int4, int64(len(texts))), args,
	}
}

func triggerHeader(name string, values []plpgsql.Value) syntax.Header {
	h := syntax.Header{Name: name}
	for i, v := range values {
		v.Type.FromZero = false
		h.Params = append(h.Params, syntax.Param{Names: triggerNames[i : i+1], Type: v.Type, In: true})
	}
	return h
}

// Fire implements call.Routines.
func (r *Runner) Fire(ctx context.Context, c *call.Call, o *catalog.Object, t *call.Trigger) (row []datum.Value, _ error) {
	f, err := r.enter(c, c.Relations)
	if err != nil {
		return nil, err
	}
	values := triggerValues(t)
	err = f.as(o, func() error {
		p, err := f.program(programKey{o, fmt.Sprint(t.RelID, len(t.Row.Fields), len(c.Relations), ":", t.Name)}, func(d *routinedef.Routine, p *program) (syntax.Header, error) {
			if p.result = t.Row; t.Level != "ROW" {
				p.result = pgvalue.Builtin(pgvalue.Record)
			}
			return triggerHeader(d.Name, values), nil
		})
		if err != nil {
			return err
		}
		return f.interpret(ctx, "trigger", p, values, func(v plpgsql.Value) (err error) {
			if !v.IsNull() && t.Level == "ROW" {
				row, err = v.Unpacked()
			}
			return err
		})
	})
	return row, err
}

// Holds implements call.Routines. If c only describes, it checks the condition and needs no transaction.
func (r *Runner) Holds(ctx context.Context, c *call.Call, condition string, t *call.Trigger) (bool, error) {
	f, err := r.newFrame(c, nil)
	if err != nil {
		return false, err
	}
	key := form{Form: plpgsql.Form{Text: "SELECT CASE WHEN (" + condition + "\n) THEN true ELSE false END"}, table: t.RelID}
	if c.Describe {
		_, err := f.prepare(key, triggerRows{t})
		return false, err
	}
	var out collector
	_, err = f.run(ctx, key, triggerRows{t}, &out)
	return err == nil && out.First != nil && out.First[0].Bool(), err
}

// triggerRows has the variables of a WHEN condition.
type triggerRows struct{ *call.Trigger }

// Lookup implements plpgsql.Variables.
func (t triggerRows) Lookup(_ *syntax.Scope, path []string) (v call.Typed, found bool, _ error) {
	row := plpgsql.Value{Type: t.Row, Fields: t.New}
	if path[0] == "old" {
		row.Fields = t.Old
	}
	switch i := syntax.FieldIndex(t.Row, path[len(path)-1]); {
	case len(path) > 2, path[0] != "old" && path[0] != "new":
		return v, false, nil
	case len(path) == 1:
		return row.Packed(), true, nil
	case i < 0:
		return v, false, problem.New(problem.UnknownColumn, "column %s.%s does not exist", path[0], path[1])
	case row.IsNull():
		return call.Typed{Type: t.Row.Fields[i].Type}, true, nil
	default:
		return call.Typed{Type: t.Row.Fields[i].Type, Value: row.Fields[i]}, true, nil
	}
}
