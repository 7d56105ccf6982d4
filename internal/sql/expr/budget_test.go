package expr

import (
	"regexp"
	"runtime"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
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
	texts := listType(typeOf(Text))
	doubles := Cast{X: call("string_split", bin("||", repeated("1,", 30_000), str("1")), str(",")), Type: listType(typeOf(Double))}
	others := Cast{X: call("string_split", bin("||", repeated("2,", 30_000), str("2")), str(",")), Type: listType(typeOf(Double))}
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
		"escapes":          nested(repeated("'", 1), 40, func(n Node) Node { return Cast{X: Array{Elems: []Node{n}}, Type: typeOf(Text)} }),
		"nullif":           nested(col("id"), 60, func(n Node) Node { return call("nullif", n, num(0)) }),
		"between":          nested(col("open"), 60, func(n Node) Node { return Between{X: n, Low: lit(BoolOf(false)), High: lit(BoolOf(true))} }),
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
		budget, row := DefaultBudget(), Row(ordersRow())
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
	row[1] = TextOf(strings.Repeat("a word ", 1<<20))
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
		compile, run Cost
	}{
		{bin("+", col("id"), num(1)), Cost{768, 96}, Cost{68, 0}},
		{In{X: col("name"), List: []Node{str("a"), str("b")}}, Cost{1032, 130}, Cost{80, 4}},
		{call("repeat", col("name"), num(10)), Cost{768, 96}, Cost{124, 44}},
		{call("lpad", col("name"), num(10), str("x")), Cost{1028, 129}, Cost{104, 17}},
		{call("replace", col("name"), str("n"), str("mm")), Cost{1036, 131}, Cost{168, 11}},
		{call("string_split", col("name"), str("n")), Cost{772, 97}, Cost{280, 197}},
		{call("translate", call("trim", col("name"), str("ab")), str("n"), str("m")), Cost{1552, 196}, Cost{360, 50}},
		{bin("LIKE", col("name"), str("%n_a")), Cost{784, 100}, Cost{124, 8}},
		{call("regexp_matches", col("name"), str("n+a")), Cost{5388, 2019}, Cost{296, 7}},
		{call("regexp_matches", col("name"), str(`^\w{1,50}$`)), Cost{58664, 27754}, Cost{587, 3310}},
		{call("regexp_replace", col("name"), str("(n)"), str(`\1\1`), str("g")), Cost{4640, 1576}, Cost{879, 568}},
		{bin("->>", col("data"), str("$.a.b")), Cost{788, 101}, Cost{430, 62}},
		{call("list_has_any", col("tags"), col("tags")), Cost{768, 96}, Cost{512, 484}},
		{Cast{X: Cast{X: col("tags"), Type: typeOf(Text)}, Type: listType(typeOf(Text))}, Cost{768, 96}, Cost{1400, 862}},
	} {
		p, err := CompileStored(c.n, ordersFields())
		if err != nil {
			t.Fatal(err)
		}
		b := DefaultBudget()
		if _, err := p.Eval(b.Over(ordersRow())); err != nil || p.Cost() != c.compile || b.spent != c.run {
			t.Errorf("%s costs %v and %v, want %v and %v (%v)", SQL(c.n), p.Cost(), b.spent, c.compile, c.run, err)
		}
	}
}

func TestTracerFindsTheMatchesOfPackageRegexp(t *testing.T) {
	for _, source := range []string{`a*b|a`, `a+?`, `^a`, `(?m)^b$`, `\bä?\w*`, `(a|ab)(c|bcd)?`, `x*`, `(?i)B.`, `(?s).$`, `[^a]+`} {
		p, err := newPattern(DefaultBudget(), source)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range []string{"", "a", "aaab", "abcd", "c\nb\n", " äb ba"} {
			want := -1
			if m := regexp.MustCompile(source).FindStringIndex(s); m != nil {
				want = m[1]
			}
			tr := tracer{prog: p.prog, text: s, budget: DefaultBudget(), seen: make([]uint32, len(p.prog.Inst))}
			if got := tr.search(0); got != want {
				t.Errorf("%q in %q ends at %d, want %d", source, s, got, want)
			}
		}
	}
}
