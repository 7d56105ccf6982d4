package read

import (
	"math"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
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
	wide := expr.WideOperators()
	for _, operators := range [][]string{wide[0], wide[1], nil} {
		c := *st.Call
		c.Params = slices.Clone(c.Params)
		if !p.narrowIntegers(c.Params, operators) {
			continue
		}
		st.Call = &c
		if err := run(st); !refusesBigInt(err) {
			return err
		}
	}
	return first
}

func refusesBigInt(err error) bool {
	return problem.Is(err, problem.UnknownFunction) && strings.Contains(problem.As(err).Message, "BIGINT")
}

// narrowIntegers makes an INTEGER of each BIGINT parameter that fits and is not next to one of the
// operators. It reports whether there was one.
func (p *Plan) narrowIntegers(params []expr.Value, operators []string) (changed bool) {
	const blank = " \t\r\n"
	stays := map[int]bool{}
	for _, a := range parse.Parameters(p.Text) {
		before, after := strings.TrimRight(p.Text[:a.At], blank), strings.TrimLeft(p.Text[a.End:], blank)
		for _, op := range operators {
			stays[a.Number] = stays[a.Number] || strings.HasSuffix(before, op) || strings.HasPrefix(after, op)
		}
	}
	for i, v := range params {
		if v.Kind() == expr.BigInt && !stays[i+1] && v.Int() >= -math.MaxInt32 && v.Int() <= math.MaxInt32 {
			params[i], changed = expr.IntOf(expr.Integer, v.Int()), true
		}
	}
	return changed
}
