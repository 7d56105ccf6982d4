package read

import (
	"maps"
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
)

// withIntegers calls run. If an operator or a function does not take a BIGINT, it calls run again
// with more and more of the parameters as INTEGER, in the order of expr.Widen. DuckDB reports that
// error before it returns a row.
func (p *Plan) withIntegers(st call.Statement, run func(call.Statement) error) error {
	first := run(st)
	if !refusesBigInt(first) {
		return first
	}
	wide, mixed := expr.WideOperators(), p.mixedParameters()
	for _, operators := range [][]string{wide[0], wide[1], nil} {
		c := *st.Call
		c.Params = slices.Clone(c.Params)
		if !p.narrowIntegers(c.Params, operators, mixed) {
			continue
		}
		st.Call = &c
		if err := run(st); !refusesBigInt(err) {
			return err
		}
	}
	for i, v := range st.Params {
		if v.Kind() == datum.BigInt && mixed[i+1] {
			return problem.As(first).
				WithHint("$%d has several uses and is a BIGINT; write $%d::INT where an INTEGER is needed", i+1, i+1)
		}
	}
	return first
}

func refusesBigInt(err error) bool {
	return problem.Is(err, problem.UnknownFunction) && problem.HasReason(err, problem.WrongArguments) &&
		strings.Contains(problem.As(err).Subject, "BIGINT")
}

// mixedParameters returns the numbers of the parameters that must stay BIGINT, because DuckDB gives
// all uses of a parameter one type: those with several uses, of which one is in a product, or some
// but not all are in sums.
func (p *Plan) mixedParameters() map[int]bool {
	type use struct{ arithmetic, product bool }
	wide := expr.WideOperators()
	mixed, last := map[int]bool{}, map[int]use{}
	for _, a := range parse.Parameters(p.Text) {
		u := use{arithmetic: p.nextTo(a, wide[0]), product: p.nextTo(a, wide[1])}
		if other, ok := last[a.Number]; ok && (other != u || u.product) {
			mixed[a.Number] = true
		}
		last[a.Number] = u
	}
	return mixed
}

// nextTo reports whether one of the operators directly precedes or follows a parameter.
func (p *Plan) nextTo(a parse.Parameter, operators []string) bool {
	before, after := strings.TrimRight(p.Text[:a.At], blank), strings.TrimLeft(p.Text[a.End:], blank)
	return slices.ContainsFunc(operators, func(op string) bool {
		return strings.HasSuffix(before, op) || strings.HasPrefix(after, op)
	})
}

// narrowIntegers makes an INTEGER of each BIGINT parameter that fits, is not mixed and is not next to
// one of the operators. It reports whether there was one.
func (p *Plan) narrowIntegers(params []datum.Value, operators []string, mixed map[int]bool) (changed bool) {
	stays := maps.Clone(mixed)
	for _, a := range parse.Parameters(p.Text) {
		stays[a.Number] = stays[a.Number] || p.nextTo(a, operators)
	}
	for i, v := range params {
		if v.Kind() == datum.BigInt && !stays[i+1] && v.Int() >= -math.MaxInt32 && v.Int() <= math.MaxInt32 {
			params[i], changed = datum.IntOf(datum.Integer, v.Int()), true
		}
	}
	return changed
}
