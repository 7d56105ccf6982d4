package define

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
)

// usingQuery returns the parts of a USING that calls parse.QueryFunction. sql is empty for any other.
func usingQuery(a parse.Alteration) (sql string, inputs []expr.Node) {
	if f, _ := a.Using.(expr.Call); f.Name == parse.QueryFunction && len(f.Args) > 0 {
		text, _ := f.Args[0].(expr.Literal)
		return text.Value.RawString(), f.Args[1:]
	}
	return "", nil
}

// convertedRows emits a patch with the new value of a column for each row of t.
func (p *stepper) convertedRows(ctx context.Context, t *catalog.Table, place int, a parse.Alteration, emit func(mutation.Mutation) error) error {
	sql, inputs := usingQuery(a)
	if sql == "" {
		value, err := p.converter(t, a)
		if err != nil {
			return err
		}
		return p.patchRows(ctx, t, place, value, emit)
	}
	places, args := make([]int, len(inputs)), make([]call.Typed, len(inputs))
	for i, n := range inputs {
		name, _ := n.(expr.Column)
		var found bool
		if places[i], found = t.Schema().Column(name.Name); !found {
			return call.UnknownColumn(t.Schema().Fields(), name.Name, 0)
		}
		args[i].Type = pgvalue.Of(t.Schema().Columns[places[i]].Type.WithoutDomain())
	}
	old := p.x.NewSpool() // a function may write, which would disturb the scan
	defer old.Close()
	err := p.x.Scan(ctx, t, func(m mutation.Mutation, r *row.Row) error {
		for _, place := range places {
			m.Set = append(m.Set, mutation.Assignment{Column: place, Expr: expr.Literal{Value: r.Column(place)}})
		}
		return old.Add(m)
	})
	if err != nil {
		return err
	}
	writes, to := p.x.Changes().Count(t), row.Column{Name: a.Name, Type: a.Column.Type, Trimmed: p.trims(a.Column)}
	return old.Each(func(m mutation.Mutation) error {
		for i, set := range m.Set {
			value, _ := set.Expr.(expr.Literal)
			args[i].Value = value.Value
		}
		var v datum.Value
		if err := p.Routines.Run(ctx, p.Call, sql, args, result.Rows(func(values []datum.Value) (err error) {
			if len(values) > 0 {
				v, err = drafting.AssignColumn(to, values[0].Clone())
			}
			return err
		})); err != nil {
			return err
		}
		if p.table() != t || p.x.Changes().Count(t) != writes {
			return problem.New(problem.WrongState, "a function in USING cannot change %s", t.QualifiedName()).WithState("55006")
		}
		m.Set = []mutation.Assignment{{Column: place, Expr: expr.Literal{Value: v}}}
		return emit(m)
	})
}
