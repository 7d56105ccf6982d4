package duck

import (
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// TestValuesThatCannotBeBound gives values for which DuckDB has no handle.
func TestValuesThatCannotBeBound(t *testing.T) {
	_, c := openTest(t)
	list := func(vs ...datum.Value) datum.Value { return datum.ListOf(vs) }
	one := datum.IntOf(datum.BigInt, 1)
	for _, v := range []datum.Value{
		datum.TextOf("\xff"), list(datum.TextOf("\xff")), list(one, datum.TextOf("a")), list(list(one), one),
		list(datum.DecimalOf(1<<60, 0, 0), datum.DecimalOf(0, 1, 30), datum.BoolOf(true)),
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
