package expr

import (
	"runtime"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func repeated(s string, n int64) Node {
	return call("repeat", bin("||", call("left", col("name"), num(0)), str(s)), num(n))
}

func nested(n Node, depth int, wrap func(Node) Node) Node {
	for range depth {
		n = wrap(n)
	}
	return n
}

func expensiveExpressions() map[string]Node {
	texts := datum.ListType(datum.TypeOfKind(datum.Text))
	doubles := Cast{X: call("string_split", bin("||", repeated("1,", 30_000), str("1")), str(",")), Type: datum.ListType(datum.TypeOfKind(datum.Double))}
	others := Cast{X: call("string_split", bin("||", repeated("2,", 30_000), str("2")), str(",")), Type: datum.ListType(datum.TypeOfKind(datum.Double))}
	many := make([]Node, 2000)
	for i := range many {
		many[i] = col("name")
	}
	deep := bin("||", bin("||", repeated("[", 500), bin("||", repeated("1,", 500_000), str("1"))), repeated("]", 500))
	return map[string]Node{
		"regexp":           call("regexp_matches", repeated("x", 300_000), str("(x?){900}y")),
		"regexp, all":      call("regexp_replace", repeated("a", 100_000), str("a*b|a"), str(""), str("g")),
		"regexp, groups":   call("regexp_replace", repeated("a", 100_000), str("a+"), str(strings.Repeat(`\0`, 5000))),
		"regexp, program":  call("regexp_matches", col("name"), str(strings.Repeat("x{1000}", 1000))),
		"regexp, ranges":   call("regexp_matches", col("name"), str(strings.Repeat(`[B-\x{1E942}]`, 1000)), str("i")),
		"regexp, quoted":   call("regexp_matches", col("name"), str("."), str(strings.Repeat("l", 40))),
		"repeat":           repeated("x", 60_000_000),
		"split":            call("string_split", repeated("x", 4_000_000), str("")),
		"split_part":       call("split_part", repeated("x", 4_000_000), str(""), num(1)),
		"pad":              call("lpad", col("name"), num(60_000_000), str("x")),
		"replace":          call("replace", repeated("x", 7000), str("x"), repeated("y", 7000)),
		"concat_ws":        call("concat_ws", append([]Node{repeated("x", 30_000)}, many...)...),
		"trim":             call("trim", repeated("ä", 100_000), bin("||", repeated("ö", 100_000), str("ä"))),
		"like":             bin("LIKE", repeated("a", 200_000), bin("||", bin("||", str("%"), repeated("a", 100_000)), str("b"))),
		"like, constant":   bin("LIKE", repeated("a", 2_000_000), str("%"+strings.Repeat("_", 5000)+"b")),
		"like, escape":     call("like_escape", repeated("%", 200_000), bin("||", bin("||", str("%"), repeated("!%", 50_000)), str("b")), str("!")),
		"overlap":          call("list_has_any", doubles, others),
		"json":             bin("->", deep, str("$")),
		"text to list":     Cast{X: bin("||", bin("||", str("["), repeated(",", 2_000_000)), str("]")), Type: texts},
		"try_cast":         Cast{X: bin("||", bin("||", str("["), repeated(",", 2_000_000)), str("]")), Type: texts, Try: true},
		"escapes":          nested(repeated("'", 1), 40, func(n Node) Node { return Cast{X: Array{Elems: []Node{n}}, Type: datum.TypeOfKind(datum.Text)} }),
		"nullif":           nested(col("id"), 60, func(n Node) Node { return call("nullif", n, num(0)) }),
		"between":          nested(col("open"), 60, func(n Node) Node { return Between{X: n, Low: lit(datum.BoolOf(false)), High: lit(datum.BoolOf(true))} }),
		"between, in CASE": nested(col("id"), 60, func(n Node) Node { return Case{Whens: []When{{Between{X: n, Low: num(0), High: num(99)}, num(1)}}} }),
		"case":             nested(col("id"), 60, func(n Node) Node { return Case{Operand: n, Whens: []When{{num(1), num(1)}, {num(2), num(2)}}} }),
		"folding":          call("string_split", call("repeat", str("x"), num(4_000_000)), str("")),
		"try":              Unary{Op: "IS NULL", X: Attempt(bin("=", repeated("x", 60_000_000), str("")))},
	}
}

// TestExpensiveExpressionsAreRefused also checks that the refusal comes before the allocation.
func TestExpensiveExpressionsAreRefused(t *testing.T) {
	suite.Long(t)
	for name, n := range expensiveExpressions() {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		p, err := Compile(n, ordersFields())
		if err == nil {
			_, err = p.Eval(ordersRow())
		}
		runtime.ReadMemStats(&after)
		if !problem.Is(err, problem.TooExpensive) {
			t.Errorf("%s: got %v, want too_expensive", name, err)
		}
		if took := after.TotalAlloc - before.TotalAlloc; took > 100<<20 {
			t.Errorf("%s: allocated %d MiB", name, took>>20)
		}
	}
}

func TestBudgetBoundsAllRowsTogether(t *testing.T) {
	suite.Long(t)
	for _, c := range []struct {
		n    Node
		fits bool
	}{
		{call("regexp_full_match", col("name"), str(`[a-z0-9.]{1,64}(@[a-z0-9.]{1,255})?`)), true},
		{call("regexp_replace", col("name"), str(`\s+`), str(" "), str("g")), true},
		{bin("ILIKE", col("name"), str("%a rather long phrase%")), true},
		{bin("->>", col("data"), str("$.a.b[1]")), true},
		{call("string_split", call("upper", col("name")), str("")), true},
		{repeated("x", 20_000), false},
	} {
		p, err := Compile(c.n, ordersFields())
		if err != nil {
			t.Fatal(err)
		}
		budget, row := meter.DefaultBudget(), datum.Row(ordersRow())
		for i := 0; i < 100_000 && err == nil; i++ {
			_, err = p.Eval(budget.Over(row))
		}
		if c.fits && err != nil || !c.fits && !problem.Is(err, problem.TooExpensive) {
			t.Errorf("%s over 100,000 rows: %v", SQL(c.n), err)
		}
	}
}

func TestLargeValuesBringTheirAllowance(t *testing.T) {
	row := ordersRow()
	row[1] = datum.TextOf(strings.Repeat("a word ", 1<<20))
	p, err := Compile(call("length", call("replace", call("upper", bin("||", col("name"), col("name"))), str("WORD"), str("x"))), ordersFields())
	if err != nil {
		t.Fatal(err)
	}
	if v, err := p.Eval(row); err != nil || v.Int() != 8<<20 {
		t.Errorf("got %v, %v", v, err)
	}
}

// TestPricesAreFixed fails if the cost of an expression changes, which changes what stored log
// entries do.
func TestPricesAreFixed(t *testing.T) {
	for _, c := range []struct {
		n            Node
		compile, run datum.Cost
	}{
		{bin("+", col("id"), num(1)), datum.Cost{Steps: 768, Bytes: 96}, datum.Cost{Steps: 68, Bytes: 0}},
		{In{X: col("name"), List: []Node{str("a"), str("b")}}, datum.Cost{Steps: 1032, Bytes: 130}, datum.Cost{Steps: 80, Bytes: 4}},
		{call("repeat", col("name"), num(10)), datum.Cost{Steps: 768, Bytes: 96}, datum.Cost{Steps: 124, Bytes: 44}},
		{call("lpad", col("name"), num(10), str("x")), datum.Cost{Steps: 1028, Bytes: 129}, datum.Cost{Steps: 104, Bytes: 17}},
		{call("replace", col("name"), str("n"), str("mm")), datum.Cost{Steps: 1036, Bytes: 131}, datum.Cost{Steps: 168, Bytes: 11}},
		{call("string_split", col("name"), str("n")), datum.Cost{Steps: 772, Bytes: 97}, datum.Cost{Steps: 280, Bytes: 197}},
		{call("translate", call("trim", col("name"), str("ab")), str("n"), str("m")), datum.Cost{Steps: 1552, Bytes: 196}, datum.Cost{Steps: 360, Bytes: 50}},
		{bin("LIKE", col("name"), str("%n_a")), datum.Cost{Steps: 784, Bytes: 100}, datum.Cost{Steps: 124, Bytes: 8}},
		{call("regexp_matches", col("name"), str("n+a")), datum.Cost{Steps: 5388, Bytes: 2019}, datum.Cost{Steps: 296, Bytes: 7}},
		{call("regexp_matches", col("name"), str(`^\w{1,50}$`)), datum.Cost{Steps: 58664, Bytes: 27754}, datum.Cost{Steps: 587, Bytes: 3310}},
		{call("regexp_replace", col("name"), str("(n)"), str(`\1\1`), str("g")), datum.Cost{Steps: 4640, Bytes: 1576}, datum.Cost{Steps: 879, Bytes: 568}},
		{bin("->>", col("data"), str("$.a.b")), datum.Cost{Steps: 788, Bytes: 101}, datum.Cost{Steps: 430, Bytes: 62}},
		{Extend(Each(col("tags"), "pg_a", Variable("pg_a"))), datum.Cost{Steps: 1024, Bytes: 128}, datum.Cost{Steps: 592, Bytes: 486}},
		{call("list_has_any", col("tags"), col("tags")), datum.Cost{Steps: 768, Bytes: 96}, datum.Cost{Steps: 512, Bytes: 484}},
		{Cast{X: Cast{X: col("tags"), Type: datum.TypeOfKind(datum.Text)}, Type: datum.ListType(datum.TypeOfKind(datum.Text))}, datum.Cost{Steps: 768, Bytes: 96}, datum.Cost{Steps: 1400, Bytes: 862}},
	} {
		p, err := CompileStored(c.n, ordersFields())
		if err != nil {
			t.Fatal(err)
		}
		b := meter.DefaultBudget()
		if _, err := p.Eval(b.Over(ordersRow())); err != nil || p.Cost() != c.compile || b.Spent() != c.run {
			t.Errorf("%s costs %v and %v, want %v and %v (%v)", SQL(c.n), p.Cost(), b.Spent(), c.compile, c.run, err)
		}
	}
}
