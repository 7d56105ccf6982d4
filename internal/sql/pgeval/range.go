package pgeval

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
)

// The functions of ranges take the OID of the subtype, or the name of an operation, as their last argument.
func rangeFunctions() []builtin.Extension {
	return []builtin.Extension{
		calledOnNull(define("pg_range_make(ANY, ANY, TEXT, BIGINT) BLOB", makeRange)),
		define("pg_range_has(BLOB, ANY, BIGINT) BOOLEAN", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			r, point := pgvalue.RangeOf(v[0]), pgvalue.BoundAt(v[1], pgvalue.Builtin(uint32(v[2].Int())))
			return datum.BoolOf(r.Lower <= point && point <= r.Upper), nil
		}),
		define("pg_range_bound(BLOB, TEXT, BIGINT) TEXT", rangeBound),
		define("pg_range_is(BLOB, TEXT) BOOLEAN", rangeProperty),
		define("pg_range_test(BLOB, BLOB, TEXT) BOOLEAN", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			return datum.BoolOf(testRanges(pgvalue.RangeOf(v[0]), pgvalue.RangeOf(v[1]), v[2].Str())), nil
		}),
		define("pg_range_combine(BLOB, BLOB, TEXT) BLOB", func(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
			r, contiguous := combineRanges(pgvalue.RangeOf(v[0]), pgvalue.RangeOf(v[1]), v[2].Str())
			if !contiguous {
				return datum.Value{}, invalid("22000", "result of range %s would not be contiguous", choose(v[2].Str() == "+", "union", "difference"))
			}
			return r.Key(), nil
		}),
	}
}

func makeRange(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	brackets := textOrEmpty(v[2])
	if v[3].IsNull() || !slices.Contains([]string{"[)", "[]", "(]", "()"}, brackets) {
		return datum.Value{}, invalid(choose(v[2].IsNull(), "22000", "42601"), "invalid range bound flags")
	}
	return pgvalue.NewRange(pgvalue.Builtin(uint32(v[3].Int())), v[0], v[1], brackets[0] == '[', brackets[1] == ']')
}

// namedBound returns the bound with whose name the second argument begins.
func namedBound(v []datum.Value) pgvalue.Bound {
	r := pgvalue.RangeOf(v[0])
	return choose(strings.HasPrefix(v[1].Str(), "lower"), r.Lower, r.Upper)
}

func rangeBound(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	bound := namedBound(v).Value(pgvalue.Builtin(uint32(v[2].Int())))
	return choose(bound.IsNull(), bound, datum.TextOf(bound.String())), nil
}

func rangeProperty(_ *meter.Budget, v []datum.Value) (datum.Value, error) {
	switch v[1].Str() {
	case "lower_inc", "upper_inc":
		return datum.BoolOf(namedBound(v).Inclusive()), nil
	case "lower_inf", "upper_inf":
		return datum.BoolOf(namedBound(v).Missing()), nil
	}
	return datum.BoolOf(pgvalue.RangeOf(v[0]).Empty()), nil
}

func testRanges(a, b pgvalue.Range, op string) bool {
	if a.Empty() || b.Empty() {
		return op == "@>" && b.Empty() || op == "<@" && a.Empty()
	}
	switch op {
	case "@>":
		return a.Lower <= b.Lower && b.Upper <= a.Upper
	case "<@":
		return testRanges(b, a, "@>")
	case "<<":
		return a.Upper < b.Lower
	case ">>":
		return a.Lower > b.Upper
	case "&<":
		return a.Upper <= b.Upper
	case "&>":
		return a.Lower >= b.Lower
	case "-|-":
		return a.Upper.Shifted(1) == b.Lower || b.Upper.Shifted(1) == a.Lower
	}
	return a.Lower <= b.Upper && b.Lower <= a.Upper
}

func combineRanges(a, b pgvalue.Range, op string) (_ pgvalue.Range, contiguous bool) {
	switch overlap := testRanges(a, b, "&&"); {
	case op == "*":
		return pgvalue.Range{Lower: max(a.Lower, b.Lower), Upper: min(a.Upper, b.Upper)}, true
	case op == "-" && !overlap, b.Empty():
		return a, true
	case op == "-" && a.Lower < b.Lower:
		return pgvalue.Range{Lower: a.Lower, Upper: b.Lower.Shifted(-1)}, a.Upper <= b.Upper
	case op == "-":
		return pgvalue.Range{Lower: b.Upper.Shifted(1), Upper: a.Upper}, true
	case a.Empty():
		return b, true
	default:
		return pgvalue.Range{Lower: min(a.Lower, b.Lower), Upper: max(a.Upper, b.Upper)}, op != "+" || overlap || testRanges(a, b, "-|-")
	}
}
