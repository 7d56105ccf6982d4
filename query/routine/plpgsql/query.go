package plpgsql

import (
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

func (a *Activation) static(q *syntax.SQL, limit int) Query {
	return Query{Form: Form{q.Text, q.Scope, a.Function.Conflict, limit}, Variables: a}
}

// evaluate computes an expression.
func (a *Activation) evaluate(q *syntax.SQL) Value {
	if q.Path != nil {
		if v, fields := q.Scope.Find(q.Path); v != nil && len(fields) == 0 {
			return a.slots[v.Slot].Value
		}
	}
	r := must(a.Host.Query(a.ctx, a.static(q, 2)))
	switch {
	case len(r.Columns) != 1:
		fail("42601", "query returned %d columns", len(r.Columns))
	case r.Count > 1:
		fail("21000", "query returned more than one row")
	case r.First == nil:
		return Value{Type: r.Columns[0].Type}
	}
	return Value{Type: r.Columns[0].Type, Datum: r.First[0]}
}

func (a *Activation) holds(condition *syntax.SQL) bool {
	v := a.convert(a.evaluate(condition), boolType)
	return !v.IsNull() && v.Datum.Bool()
}

// present evaluates an expression that must not be NULL. what names it in the error.
func (a *Activation) present(q *syntax.SQL, what string) Value {
	v := a.evaluate(q)
	if v.IsNull() {
		fail("22004", "%s cannot be null", what)
	}
	return v
}

func (a *Activation) integer(q *syntax.SQL, what string) int64 {
	return a.convert(a.present(q, what), intType).Datum.Int()
}

// query runs a statement. If it is dynamic, its text can have several, and the last gives the result.
func (a *Activation) query(s syntax.Source, limit int, all bool) (r Result) {
	run := func(q Query) {
		a.sql, q.All = q.Text, all
		r, a.sql = must(a.Host.Query(a.ctx, q)), ""
	}
	if s.Static != nil {
		run(a.static(s.Static, limit))
		return r
	}
	text := a.evaluate(s.Dynamic)
	if text.IsNull() {
		fail("22004", "query string argument of EXECUTE is null")
	}
	var params Positional
	for _, q := range s.Using {
		params = append(params, new(a.evaluate(q)).Packed())
	}
	for _, piece := range must(parse.SplitVerbatim(a.text(text))) {
		r.All.Close()
		run(Query{Form: Form{Text: piece.Text()}, Variables: params})
	}
	return r
}

// rows returns all rows of a statement. The caller must close them.
func (a *Activation) rows(s syntax.Source) Result {
	r := a.query(s, 0, true)
	if r.Columns == nil {
		r.All.Close()
		fail("42P11", "the statement does not return rows")
	}
	return r
}

func (a *Activation) execute(x *syntax.Execute) {
	limit := min(len(x.Into), 1)
	if x.Strict {
		limit++
	}
	r := a.query(x.Source, limit, false)
	if a.rowCount = r.Count; x.Static != nil && !r.Utility {
		a.setFound(r.Count > 0)
	}
	switch {
	case x.Into == nil && r.Columns != nil && !x.Discards:
		check(refusal("42601", "query has no destination for result data").WithHint("If you want to discard the results of a SELECT, use PERFORM instead."))
	case x.Into == nil:
	case r.Columns == nil:
		fail("42601", "INTO used with a command that cannot return data")
	case r.Count == 0 && x.Strict:
		fail("P0002", "query returned no rows")
	case r.Count > 1 && (x.Strict || x.Static != nil && r.Writes):
		fail("P0003", "query returned more than one row")
	default:
		if x.Static != nil {
			a.rowCount = min(r.Count, 1)
		}
		a.assignRow(x.Into, rowOf(r.Columns, r.First))
	}
}

// call runs CALL or DO, and assigns the output arguments.
func (a *Activation) call(x *syntax.Call) {
	r := a.query(x.Source, 0, false)
	row := rowOf(r.Columns, r.First)
	for i, path := range r.Outputs {
		var t syntax.Target
		if path != nil {
			t.Variable, path = x.Static.Scope.Find(path)
		}
		if t.Variable == nil {
			fail("42601", "procedure parameter %q is an output parameter but corresponding argument is not writable", r.Columns[i].Name)
		}
		for _, name := range path {
			t.Steps = append(t.Steps, syntax.Step{Field: name})
		}
		a.assign(t, fieldOf(&row, i))
	}
}
