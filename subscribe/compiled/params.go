package compiled

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/result"
)

// bindParams replaces $1, $2 and so on in s with params.
func bindParams(s *parse.Relational, params []datum.Value) (*parse.Relational, error) {
	var failed error
	bound := mapExpressions(s, func(n expr.Node) expr.Node {
		b, err := expr.Bind(n, params)
		failed = cmp.Or(failed, err)
		return b
	})
	for _, b := range []*parse.LimitValue{&bound.Limit, &bound.Offset} {
		if b.Param > 0 && failed == nil {
			failed = bindBound(b, params)
		}
	}
	return bound, failed
}

// exactTexts applies expr.ExactTexts to the expressions of s. They may reference aggregates
// and aliases, and call caller functions such as jwt().
func exactTexts(s *parse.Relational, params []datum.Value, fields []datum.Field, caller Caller) *parse.Relational {
	if !slices.ContainsFunc(params, expr.IsFractionText) {
		return s
	}
	bind := func(n expr.Node) (expr.Node, error) {
		n, err := expr.Bind(n, params)
		one := &parse.Relational{Where: n}
		if err == nil && usesCaller(one) {
			one, _, err = caller.bind(one)
		}
		if err != nil {
			return nil, err
		}
		return one.Where, nil
	}
	exact := func(n expr.Node) expr.Node { return expr.ExactTexts(n, params, fields, bind) }
	if !hasResult(s) {
		return mapExpressions(s, exact)
	}
	fields = slices.Clone(fields)
	budget := meter.DefaultBudget()
	compile := func(n expr.Node) *expr.Program { // nil on an error, which newQuery reports
		bound, err := bind(exact(n))
		if n == nil || err != nil {
			return nil
		}
		p, _ := expr.CompileWithin(budget, bound, fields)
		return p
	}
	for i, c := range s.Terms {
		if arg := compile(argumentOf(c)); arg != nil || len(c.Args) == 0 {
			if a, err := result.NewAggregate(c.Name, arg, nil, c.Distinct); err == nil {
				fields = append(fields, datum.Field{Name: parse.TermName(i), Type: a.Type})
			}
		}
	}
	for _, item := range s.Items {
		if p := compile(item.Expr); p != nil { // a column with the same name takes precedence
			fields = append(fields, datum.Field{Name: item.Alias, Type: p.Type()})
		}
	}
	return mapExpressions(s, exact)
}

// widened applies expr.Widen to the per-row expressions of s. The grouping keys of a result are
// left unchanged, because its other expressions repeat them.
func widened(s *parse.Relational, params []datum.Value, fields []datum.Field) *parse.Relational {
	if !slices.ContainsFunc(params, func(v datum.Value) bool { return v.Kind() == datum.BigInt || expr.IsFractionText(v) }) {
		return s
	}
	widen := func(n expr.Node) expr.Node {
		return expr.Widen(n, params, fields, func(n expr.Node) (expr.Node, error) { return expr.Bind(n, params) })
	}
	wide := mapExpressions(s, widen)
	if len(s.GroupBy) > 0 {
		wide.Items, wide.GroupBy, wide.Having, wide.OrderBy = s.Items, s.GroupBy, s.Having, s.OrderBy
	}
	return wide
}

// mapExpressions returns a copy of s in which f has been applied to each expression.
func mapExpressions(s *parse.Relational, f func(expr.Node) expr.Node) *parse.Relational {
	replace := func(n *expr.Node) {
		if *n != nil {
			*n = f(*n)
		}
	}
	out := *s
	out.Items = slices.Clone(s.Items)
	for i := range out.Items {
		replace(&out.Items[i].Expr)
	}
	replace(&out.Where)
	out.GroupBy, out.Terms, out.OrderBy = slices.Clone(s.GroupBy), slices.Clone(s.Terms), slices.Clone(s.OrderBy)
	for i := range out.GroupBy {
		replace(&out.GroupBy[i])
	}
	for i, t := range out.Terms {
		if arg := argumentOf(t); arg != nil {
			out.Terms[i].Args = []expr.Node{f(arg)}
		}
		replace(&out.Terms[i].Filter)
	}
	replace(&out.Having)
	for i := range out.OrderBy {
		replace(&out.OrderBy[i].Expr)
	}
	return &out
}

// argumentOf returns the argument of an aggregate, or nil for count(*).
func argumentOf(t parse.Term) expr.Node {
	if len(t.Args) == 0 {
		return nil
	}
	return t.Args[0]
}

func bindBound(b *parse.LimitValue, params []datum.Value) error {
	v, err := expr.Bind(expr.Param{Number: b.Param}, params)
	if err != nil {
		return err
	}
	n, err := datum.CastValue(v.(expr.Literal).Value, datum.Type{Kind: datum.BigInt})
	if err != nil || n.IsNull() {
		return problem.New(problem.TypeMismatch, "$%d is a LIMIT or OFFSET and must be a number", b.Param)
	}
	*b = parse.LimitValue{Given: true, N: n.Int()}
	return nil
}

// mapParts is like mapExpressions, but applies f to every node of every expression.
func mapParts(s *parse.Relational, f func(expr.Node) expr.Node) *parse.Relational {
	return mapExpressions(s, func(n expr.Node) expr.Node { return expr.Rewrite(n, f) })
}
