package pgeval

import (
	"math"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func call(name string, args ...expr.Value) expr.Node {
	n := expr.Call{Name: name}
	for _, v := range args {
		n.Args = append(n.Args, expr.Literal{Value: v})
	}
	return n
}

func sampleValues() map[expr.Kind][]expr.Value {
	one, a := expr.IntOf(expr.Integer, 1), expr.TextOf("a")
	all := []expr.Value{
		{},
		expr.BoolOf(true), expr.BlobOf([]byte{0xff}), expr.DecimalOf(0, 15, 1), expr.IntOf(expr.Time, 1),
		expr.ListOf(nil), expr.ListOf([]expr.Value{one, {}}), expr.ListOf([]expr.Value{expr.ListOf([]expr.Value{a})}),
		expr.JSONOf(`{"a": [1, null]}`), expr.JSONOf("1"), expr.FloatOf(expr.Double, math.NaN()),
	}
	for s := range strings.SplitSeq(`,a,ä,g,(,[\,%*s%L,year,UTC,YYYYth"TZ,FM9.0th,$.a[*],{"a":[9]},array`, ",") {
		all = append(all, expr.TextOf(s))
	}
	for _, n := range []int64{0, 1, -1, math.MaxInt32, -math.MaxInt32} {
		all = append(all, expr.IntOf(expr.Integer, n), expr.IntOf(expr.BigInt, n<<32), expr.IntOf(expr.Date, n),
			expr.IntOf(expr.TimestampTZ, n<<31), expr.FloatOf(expr.Double, float64(n)), expr.IntervalOf(int32(n), int32(n), n<<32))
	}
	byKind := map[expr.Kind][]expr.Value{}
	for _, v := range all {
		byKind[v.Kind()] = append(byKind[v.Kind()], v)
	}
	byKind[expr.Null] = all
	return byKind
}

// Kalam's dialect can call the functions with arguments that the translation never generates.
func TestNoArgumentCausesAPanic(t *testing.T) {
	suite.Long(t)
	rng, samples := seed.Rand(t), sampleValues()
	for _, f := range expr.Extensions() {
		for range seed.Count(t, 200) {
			args := make(expr.Values, len(f.Parameters)+rng.IntN(f.Optional+1)*choose(f.Variadic, 1, -1))
			for i := range args {
				from := samples[f.Parameters[min(i, len(f.Parameters)-1)]]
				if from == nil || rng.IntN(10) == 0 {
					from = samples[expr.Null]
				}
				args[i] = choose(rng.IntN(10) == 0, expr.Value{}, from[rng.IntN(len(from))])
			}
			_, err := f.Caller(make([]expr.Value, len(args)))(args)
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
	text := expr.TextOf
	long, huge := text(strings.Repeat("a", 100_000)), expr.IntOf(expr.Integer, math.MaxInt32)
	list := expr.ListOf(slices.Repeat([]expr.Value{text("a")}, 10_000))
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
	p, err := expr.CompileStored(stored, []expr.Field{{Name: "s", Type: expr.Type{Kind: expr.Text}}})
	if err != nil {
		t.Fatal(err)
	}
	if v, err := p.Eval(expr.Values{expr.TextOf("ab")}); err != nil || v.Str() != "ba" || !p.UsesRichTypes() {
		t.Errorf("got %v, %v; needs the feature: %t", v, err, p.UsesRichTypes())
	}
	_, err = expr.Compile(call("pg_to_local", expr.IntOf(expr.TimestampTZ, 0), expr.TextOf("Asia/Tokyo")), nil)
	if !problem.Is(err, problem.UnknownFunction) {
		t.Errorf("a named time zone outside of a query: %v", err)
	}
}

// Live queries have small budgets.
func TestCommonPatternsAreCheapToCompile(t *testing.T) {
	for _, pattern := range []string{`^[a-z]+$`, `\s`, `^[\w.-]+@\w+\.[a-z]{2,}$`} {
		if _, err := newMatcher(expr.NewBudget(expr.AllowanceOf(1<<21)), pattern, "i"); err != nil {
			t.Errorf("%s: %v", pattern, err)
		}
	}
}
