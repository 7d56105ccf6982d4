package subscribe

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/subscribe/result"
)

// bindParams replaces $1, $2 and so on in s with params.
func bindParams(s *parse.SimpleSelect, params []expr.Value) (*parse.SimpleSelect, error) {
	var failed error
	bound := mapExpressions(s, func(n expr.Node) expr.Node {
		b, err := expr.Bind(n, params)
		failed = cmp.Or(failed, err)
		return b
	})
	if r := bound.Result; r != nil {
		for _, b := range []*parse.LimitValue{&r.Limit, &r.Offset} {
			if b.Param > 0 && failed == nil {
				failed = bindBound(b, params)
			}
		}
	}
	return bound, failed
}

// exactTexts applies expr.ExactTexts to the expressions of s. They may reference aggregates
// and aliases, and call caller functions such as jwt().
func exactTexts(s *parse.SimpleSelect, params []expr.Value, fields []expr.Field, v visibility) *parse.SimpleSelect {
	if !slices.ContainsFunc(params, expr.IsFractionText) {
		return s
	}
	bind := func(n expr.Node) (expr.Node, error) {
		n, err := expr.Bind(n, params)
		one := &parse.SimpleSelect{Where: n}
		if err == nil && usesCaller(one) {
			one, _, err = v.callerInfo.bind(one)
		}
		if err != nil {
			return nil, err
		}
		return one.Where, nil
	}
	exact := func(n expr.Node) expr.Node { return expr.ExactTexts(n, params, fields, bind) }
	if s.Result == nil {
		return mapExpressions(s, exact)
	}
	fields = slices.Clone(fields)
	budget := expr.DefaultBudget()
	compile := func(n expr.Node) *expr.Program { // nil on an error, which newLiveQuery reports
		bound, err := bind(exact(n))
		if n == nil || err != nil {
			return nil
		}
		p, _ := budget.Compile(bound, fields)
		return p
	}
	for i, c := range s.Result.Aggregates {
		if arg := compile(c.Arg); arg != nil || c.Arg == nil {
			if a, err := result.NewAggregate(c.Name, arg, nil, c.Distinct); err == nil {
				fields = append(fields, expr.Field{Name: parse.AggregateColumn(i), Type: a.Type})
			}
		}
	}
	for _, item := range s.Items {
		if p := compile(item.Expr); p != nil { // a column with the same name takes precedence
			fields = append(fields, expr.Field{Name: item.Alias, Type: p.Type()})
		}
	}
	return mapExpressions(s, exact)
}

// widened applies expr.Widen to the per-row expressions of s. The grouping keys of a result are
// left unchanged, because its other expressions repeat them.
func widened(s *parse.SimpleSelect, params []expr.Value, fields []expr.Field) *parse.SimpleSelect {
	widen := func(n expr.Node) expr.Node {
		return expr.Widen(n, params, fields, func(n expr.Node) (expr.Node, error) { return expr.Bind(n, params) })
	}
	wide := mapExpressions(s, widen)
	if r := s.Result; r != nil && len(r.GroupBy) > 0 {
		kept := *r
		kept.Aggregates = wide.Result.Aggregates
		wide.Items, wide.Result = s.Items, &kept
	}
	return wide
}

// mapExpressions returns a copy of s in which f has been applied to each expression.
func mapExpressions(s *parse.SimpleSelect, f func(expr.Node) expr.Node) *parse.SimpleSelect {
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
	if s.Result == nil {
		return &out
	}
	r := *s.Result
	out.Result, r.GroupBy, r.Aggregates, r.OrderBy = &r, slices.Clone(r.GroupBy), slices.Clone(r.Aggregates), slices.Clone(r.OrderBy)
	for i := range r.GroupBy {
		replace(&r.GroupBy[i])
	}
	for i := range r.Aggregates {
		replace(&r.Aggregates[i].Arg)
		replace(&r.Aggregates[i].Filter)
	}
	replace(&r.Having)
	for i := range r.OrderBy {
		replace(&r.OrderBy[i].Expr)
	}
	return &out
}

func bindBound(b *parse.LimitValue, params []expr.Value) error {
	v, err := expr.Bind(expr.Param{Number: b.Param}, params)
	if err != nil {
		return err
	}
	n, err := expr.CastValue(v.(expr.Literal).Value, expr.Type{Kind: expr.BigInt})
	if err != nil || n.IsNull() {
		return problem.New(problem.TypeMismatch, "$%d is a LIMIT or OFFSET and must be a number", b.Param)
	}
	*b = parse.LimitValue{Given: true, N: n.Int()}
	return nil
}
