package duck

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
)

// TestValuesThatCannotBeBound gives values for which DuckDB has no handle.
func TestValuesThatCannotBeBound(t *testing.T) {
	_, c := openTest(t)
	list := func(vs ...expr.Value) expr.Value { return expr.ListOf(vs) }
	one := expr.IntOf(expr.BigInt, 1)
	for _, v := range []expr.Value{
		expr.TextOf("\xff"), list(expr.TextOf("\xff")), list(one, expr.TextOf("a")), list(list(one), one),
		list(expr.DecimalOf(1<<60, 0, 0), expr.DecimalOf(0, 1, 30), expr.BoolOf(true)),
	} {
		if _, err := c.Text(t.Context(), "SELECT $1::VARCHAR", v); !problem.Is(err, problem.InvalidValue) {
			t.Errorf("%q: %v", v, err)
		}
	}
	got, err := c.Text(t.Context(), "SELECT typeof($1)", list(list(), list(list(one)), list(list())))
	if err != nil || got != "BIGINT[][][]" {
		t.Errorf("got %s, %v", got, err)
	}
}
