package routine

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// triggerVariable is a variable that a trigger function has without declaring it.
type triggerVariable struct {
	name  string
	value func(*call.Trigger) plpgsql.Value
}

var triggerVariables = []triggerVariable{
	{"new", func(t *call.Trigger) plpgsql.Value { return plpgsql.Value{Type: t.Row, Fields: t.New} }},
	{"old", func(t *call.Trigger) plpgsql.Value { return plpgsql.Value{Type: t.Row, Fields: t.Old} }},
	{"tg_name", func(t *call.Trigger) plpgsql.Value { return nameValue(t.Name) }},
	{"tg_when", func(t *call.Trigger) plpgsql.Value { return plpgsql.Text(t.When) }},
	{"tg_level", func(t *call.Trigger) plpgsql.Value { return plpgsql.Text(t.Level) }},
	{"tg_op", func(t *call.Trigger) plpgsql.Value { return plpgsql.Text(t.Op) }},
	{"tg_relid", func(t *call.Trigger) plpgsql.Value { return numberValue(pgvalue.OID, int64(t.RelID)) }},
	{"tg_relname", func(t *call.Trigger) plpgsql.Value { return nameValue(t.Table) }},
	{"tg_table_name", func(t *call.Trigger) plpgsql.Value { return nameValue(t.Table) }},
	{"tg_table_schema", func(t *call.Trigger) plpgsql.Value { return nameValue(t.Schema) }},
	{"tg_nargs", func(t *call.Trigger) plpgsql.Value { return numberValue(pgvalue.Int4, int64(len(t.Args))) }},
	{"tg_argv", argumentsValue},
}

func nameValue(s string) plpgsql.Value {
	return plpgsql.Value{Type: pgvalue.Builtin(pgvalue.Name), Datum: datum.TextOf(s)}
}

func numberValue(oid uint32, n int64) plpgsql.Value {
	t := pgvalue.Builtin(oid)
	return plpgsql.Value{Type: t, Datum: datum.IntOf(t.Held.Kind, n)}
}

func argumentsValue(t *call.Trigger) plpgsql.Value {
	args := plpgsql.Value{Type: pgvalue.Builtin(pgvalue.Text).Array()}
	var texts []datum.Value
	for _, s := range t.Args {
		texts = append(texts, datum.TextOf(s))
	}
	if texts != nil {
		args.Datum, args.Type.FromZero = datum.ListOf(texts), true
	}
	return args
}

// variablesIn returns the trigger variables that a body may name. Each call would spend more time on the
// others than on a short body.
func variablesIn(body string) []triggerVariable {
	body = strings.ToLower(body)
	if strings.Contains(body, `u&"`) { // such an identifier has escapes
		return triggerVariables
	}
	return slices.DeleteFunc(slices.Clone(triggerVariables), func(v triggerVariable) bool { return !strings.Contains(body, v.name) })
}

func triggerHeader(name string, variables []triggerVariable, t *call.Trigger) syntax.Header {
	h := syntax.Header{Name: name}
	for _, v := range variables {
		p := syntax.Param{Names: []string{v.name}, Type: v.value(t).Type, In: true}
		p.Type.FromZero = false
		h.Params = append(h.Params, p)
	}
	return h
}

// Fire implements call.Routines.
func (r *Runner) Fire(ctx context.Context, c *call.Call, o *catalog.Object, t *call.Trigger) (row []datum.Value, _ error) {
	f, err := r.enter(c, c.Relations)
	if err != nil {
		return nil, err
	}
	f.rowOwner = t.Owner
	key := programKey{routine: o, trigger: t.Name, table: t.RelID, fields: len(t.Row.Fields), relations: len(c.Relations)}
	err = f.as(o, func() error {
		p, err := f.program(key, func(d *routinedef.Routine, p *program) (syntax.Header, error) {
			if p.result = t.Row; t.Level != "ROW" {
				p.result = pgvalue.Builtin(pgvalue.Record)
			}
			p.variables = variablesIn(d.Body)
			return triggerHeader(d.Name, p.variables, t), nil
		})
		if err != nil {
			return err
		}
		values := make([]plpgsql.Value, len(p.variables))
		for i, v := range p.variables {
			values[i] = v.value(t)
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
	case path[1] == catalog.UserColumn && t.Owner.Type.OID != 0:
		return t.Owner, true, nil
	case i < 0:
		return v, false, problem.New(problem.UnknownColumn, "column %s.%s does not exist", path[0], path[1])
	case row.IsNull():
		return call.Typed{Type: t.Row.Fields[i].Type}, true, nil
	default:
		return call.Typed{Type: t.Row.Fields[i].Type, Value: row.Fields[i]}, true, nil
	}
}
