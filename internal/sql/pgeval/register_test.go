package pgeval

import (
	"math"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func call(name string, args ...datum.Value) expr.Node {
	n := expr.Call{Name: name}
	for _, v := range args {
		n.Args = append(n.Args, expr.Literal{Value: v})
	}
	return n
}

func sampleValues() map[datum.Kind][]datum.Value {
	one, a := datum.IntOf(datum.Integer, 1), datum.TextOf("a")
	all := []datum.Value{
		{},
		datum.BoolOf(true), datum.BlobOf([]byte{0xff}), datum.DecimalOf(0, 15, 1), datum.IntOf(datum.Time, 1),
		datum.ListOf(nil), datum.ListOf([]datum.Value{one, {}}), datum.ListOf([]datum.Value{datum.ListOf([]datum.Value{a})}),
		datum.JSONOf(`{"a": [1, null]}`), datum.JSONOf("1"), datum.FloatOf(datum.Double, math.NaN()),
	}
	for s := range strings.SplitSeq(`,a,ä,g,(,[\,%*s%L,year,UTC,YYYYth"TZ,FM9.0th,$.a[*],{"a":[9]},array`, ",") {
		all = append(all, datum.TextOf(s))
	}
	for _, n := range []int64{0, 1, -1, math.MaxInt32, -math.MaxInt32} {
		all = append(all, datum.IntOf(datum.Integer, n), datum.IntOf(datum.BigInt, n<<32), datum.IntOf(datum.Date, n),
			datum.IntOf(datum.TimestampTZ, n<<31), datum.FloatOf(datum.Double, float64(n)), datum.IntervalOf(int32(n), int32(n), n<<32))
	}
	byKind := map[datum.Kind][]datum.Value{}
	for _, v := range all {
		byKind[v.Kind()] = append(byKind[v.Kind()], v)
	}
	byKind[datum.Null] = all
	return byKind
}

// Kalam's dialect can call the functions with arguments that the translation never generates.
func TestNoArgumentCausesAPanic(t *testing.T) {
	suite.Long(t)
	rng, samples := seed.Rand(t), sampleValues()
	for _, f := range builtin.Extensions() {
		for range seed.Count(t, 200) {
			args := make(datum.Values, len(f.Parameters)+rng.IntN(f.Optional+1)*choose(f.Variadic, 1, -1))
			for i := range args {
				from := samples[f.Parameters[min(i, len(f.Parameters)-1)]]
				if from == nil || rng.IntN(10) == 0 {
					from = samples[datum.Null]
				}
				args[i] = choose(rng.IntN(10) == 0, datum.Value{}, from[rng.IntN(len(from))])
			}
			_, err := f.Caller(make([]datum.Value, len(args)))(args)
			if problem.Is(err, problem.Internal) {
				t.Errorf("%s%v: %.80v", f.Name, args, problem.As(err).Err)
				break
			} else if problem.Is(err, problem.TooExpensive) && strings.Contains(f.Name, "series") {
				break // using up the budget is slow
			}
		}
	}
}

func TestExpensiveCallsAreRefused(t *testing.T) {
	suite.Long(t)
	text := datum.TextOf
	long, huge := text(strings.Repeat("a", 100_000)), datum.IntOf(datum.Integer, math.MaxInt32)
	list := datum.ListOf(slices.Repeat([]datum.Value{text("a")}, 10_000))
	for i, n := range []expr.Node{
		call("pg_lpad", long, huge),
		call("pg_format", text("%999999999s"), long),
		call("pg_format", text(strings.Repeat("%1$s", 10_000)), long),
		call("pg_regexp_replace", long, text("a"), text("g"), long),
		call("pg_regexp_count", long, text("a|a*b"), text("")),
		call("pg_similar_substring", long, text(`%#"%b#"`), text("#")),
		call("pg_array_to_string", list, long),
		call("pg_array_replace", list, text("a"), long),
		call("pg_time_series", text("2000-01-01"), text("2100-01-01"), text("1 second")),
	} {
		if _, err := expr.Constant(n); !problem.Is(err, problem.TooExpensive) {
			t.Errorf("case %d: %v", i, err)
		}
	}
}

func TestStoredCall(t *testing.T) {
	stored, err := expr.Decode(expr.Encode(expr.Call{Name: "pg_reverse", Args: []expr.Node{expr.Column{Name: "s"}}}))
	if err != nil {
		t.Fatal(err)
	}
	p, err := expr.CompileStored(stored, []datum.Field{{Name: "s", Type: datum.Type{Kind: datum.Text}}})
	if err != nil {
		t.Fatal(err)
	}
	if v, err := p.Eval(datum.Values{datum.TextOf("ab")}); err != nil || v.Str() != "ba" || !p.UsesRichTypes() {
		t.Errorf("got %v, %v; needs the feature: %t", v, err, p.UsesRichTypes())
	}
	_, err = expr.Compile(call("pg_to_local", datum.IntOf(datum.TimestampTZ, 0), datum.TextOf("Asia/Tokyo")), nil)
	if !problem.Is(err, problem.UnknownFunction) {
		t.Errorf("a named time zone outside of a query: %v", err)
	}
}

// Live queries have small budgets.
func TestCommonPatternsAreCheapToCompile(t *testing.T) {
	for _, pattern := range []string{`^[a-z]+$`, `\s`, `^[\w.-]+@\w+\.[a-z]{2,}$`} {
		if _, err := newMatcher(meter.NewBudget(meter.AllowanceOf(1<<21)), pattern, "i"); err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}
