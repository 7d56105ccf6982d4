package pgdriver

import (
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// simpleQuery is a SELECT without clauses that package expr can evaluate, as are most expressions of
// routines. Its programs read a row of the parameters, followed by the results of calls.
type simpleQuery struct {
	fields []datum.Field
	calls  []expr.Call // of functions of the clock or the caller
	items  []*expr.Program
}

// newSimpleQuery returns nil if st is not simple.
func newSimpleQuery(c *call.Call, st *pgsql.Statement) *simpleQuery {
	items := sqltree.BareItems(st.Query)
	if items == nil || st.Calls || st.QueryAt > 0 || st.Procedure != nil || len(items) != len(st.Columns) {
		return nil
	}
	q := new(simpleQuery)
	for _, t := range st.Params {
		q.addField(t.Held.Plain())
	}
	for _, item := range items {
		n, ok := sqltree.Value(item)
		if !ok {
			return nil
		}
		n = expr.Rewrite(n, func(n expr.Node) expr.Node { return q.resolve(c, n) })
		p, err := expr.CompileInQuery(meter.DefaultBudget(), n, q.fields, false)
		if err != nil || p.Misread() != nil {
			return nil
		}
		q.items = append(q.items, p)
	}
	return q
}

func (q *simpleQuery) addField(t datum.Type) expr.Column {
	name := "v" + strconv.Itoa(len(q.fields))
	q.fields = append(q.fields, datum.Field{Name: name, Type: t})
	return expr.Column{Name: name}
}

func (q *simpleQuery) resolve(c *call.Call, n expr.Node) expr.Node {
	switch x := n.(type) {
	case expr.Param:
		return expr.Column{Name: q.fields[x.Number-1].Name}
	case expr.Call:
		if kind := builtin.FunctionKindOf(x.Name); kind != funckind.Clock && kind != funckind.Caller {
			return n
		}
		if v, ok, err := c.Functions().Call(x); ok && err == nil {
			q.calls = append(q.calls, x)
			return q.addField(datum.TypeOf(v).Shown())
		}
	}
	return c.ResolveCast(n)
}

// evaluate returns the only row. If done is false, the engine must run the query.
func (q *simpleQuery) evaluate(c *call.Call, params []datum.Value) (row []datum.Value, done bool, err error) {
	inputs := slices.Clip(params[:len(q.fields)-len(q.calls)])
	for _, x := range q.calls {
		v, _, err := c.Functions().Call(x)
		if err != nil { // it may be in a branch that is not taken
			return nil, false, err
		}
		inputs = append(inputs, v)
	}
	for i, v := range inputs {
		if t := &q.fields[i].Type; !v.IsNull() && (v.Kind() != t.Kind || t.Kind == datum.List && t.Base().Kind == datum.Decimal) {
			return nil, false, nil // the elements of an array can have any scales
		}
	}
	row = make([]datum.Value, len(q.items))
	for i := 0; i < len(row) && err == nil; i++ {
		row[i], err = q.items[i].Eval(datum.Values(inputs))
	}
	return row, !problem.Is(err, problem.TooExpensive), err
}
