package differential

import (
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
)

// expression is the input of a comparison.
type expression struct {
	symbol     string // grammar symbol, which determines the type
	text       string
	withParams string // text, with parameters in place of some constants
	params     []datum.Value
	difference string // name of a difference that applies; "" if PostgreSQL agrees
	nullList   bool   // uses ANY or ALL on a list that may be NULL
}

// rule is a line of testdata/grammar.txt, which explains the format.
type rule struct {
	precedence int
	text       string
	difference string
}

// grammar holds the rules of each symbol.
type grammar map[string][]rule

var (
	hole = regexp.MustCompile(`\{(\$?)([a-z]+)(?: (\d+))?\}`)
	// recursive matches the placeholders for expressions, as opposed to constants and keywords.
	recursive  = regexp.MustCompile(`\{(bool|int|dec|quotient|float|text|blob|date|ts|tz|json|ints)[ }]`)
	annotation = regexp.MustCompile(` -- ([a-z-]+)$`)
	// castsToNumeric matches a cast that takes its scale from a literal, but not from a parameter.
	castsToNumeric = regexp.MustCompile(`(?i)^(::| AS )(numeric|decimal)`)
)

// readLines returns the lines of a file in testdata, without comments and empty lines.
func readLines(t *testing.T, name string) []string {
	t.Helper()
	content, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.SplitSeq(string(content), "\n") {
		if line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	return lines
}

// cutDifference removes the name of a difference from the end of a line.
func cutDifference(line string) (text, difference string) {
	if m := annotation.FindStringSubmatch(line); m != nil {
		return strings.TrimSuffix(line, m[0]), m[1]
	}
	return line, ""
}

func readGrammar(t *testing.T) grammar {
	t.Helper()
	g := grammar{}
	for _, line := range readLines(t, "grammar.txt") {
		fields := strings.SplitN(line, " ", 3)
		var r rule
		var err error
		if r.precedence, err = strconv.Atoi(fields[1]); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		r.text, r.difference = cutDifference(fields[2])
		g[fields[0]] = append(g[fields[0]], r)
	}
	return g
}

func readCases(t *testing.T) []expression {
	t.Helper()
	var cases []expression
	for _, line := range readLines(t, "cases.txt") {
		var e expression
		e.symbol, line, _ = strings.Cut(line, " ")
		e.text, e.difference = cutDifference(line)
		cases = append(cases, e)
	}
	return cases
}

// generator generates one random expression.
type generator struct {
	grammar
	*rand.Rand
	dialect bool // rules that differ from PostgreSQL may be used
	result  expression
}

// draw returns a random expression with up to depth levels of operators.
func (g grammar) draw(rng *rand.Rand, symbol string, depth int) expression {
	gen := generator{grammar: g, Rand: rng, dialect: rng.IntN(4) == 0}
	gen.result.symbol = symbol
	gen.result.text, gen.result.withParams = gen.expand(symbol, 0, depth)
	return gen.result
}

// expand generates the text for a symbol, both without and with parameters.
func (g *generator) expand(symbol string, precedence, depth int) (text, withParams string) {
	r := g.pick(symbol, depth)
	last := 0
	for _, m := range hole.FindAllStringSubmatchIndex(r.text, -1) {
		least := 0
		if m[6] >= 0 {
			least, _ = strconv.Atoi(r.text[m[6]:m[7]])
		}
		inner, innerParams := g.expand(r.text[m[4]:m[5]], least, depth-1-g.IntN(2))
		if m[3] > m[2] && g.IntN(2) == 0 {
			innerParams = g.result.parameter(inner)
		}
		text += r.text[last:m[0]] + inner
		withParams += r.text[last:m[0]] + innerParams
		last = m[1]
	}
	text, withParams = text+r.text[last:], withParams+r.text[last:]
	if r.precedence < precedence {
		return "(" + text + ")", "(" + withParams + ")"
	}
	return text, withParams
}

func (g *generator) pick(symbol string, depth int) rule {
	rules := g.grammar[symbol]
	for {
		r := rules[g.IntN(len(rules))]
		if depth <= 0 && recursive.MatchString(r.text) || r.difference != "" && !g.dialect {
			continue
		}
		if r.difference != "" {
			g.result.difference = r.difference
			g.result.nullList = g.result.nullList || r.difference == "any-null"
		}
		return r
	}
}

// parameter replaces a constant with a parameter of the type that it would have if sent as JSON.
// Text that is not a simple constant is returned unchanged.
func (e *expression) parameter(constant string) string {
	n, err := parse.Expr(constant)
	literal, ok := n.(expr.Literal)
	if err != nil || !ok || expr.IsFractionText(literal.Value) { // only a literal is rounded
		return constant
	}
	v := literal.Value
	if v.Kind().IsInteger() {
		v = datum.IntOf(datum.BigInt, v.Int())
	}
	e.params = append(e.params, v)
	return " $" + strconv.Itoa(len(e.params)) + " "
}

// typeWords are followed by constants that belong to the syntax, as in DATE '2024-05-01' and
// NUMERIC(12, 2).
var typeWords = strings.Fields("bytea date decimal escape float interval numeric time timestamp " +
	"timestamptz uescape varchar zone")

// withAllParams returns e with parameters in place of all eligible integers and plain strings.
func (e expression) withAllParams() expression {
	e.withParams, e.params = "", nil
	var last parse.Token
	end, inType := 0, false
	for t := range parse.Tokens(e.text) {
		afterType := slices.ContainsFunc(typeWords, last.Is)
		inType = inType && !t.IsSymbol(")") || afterType && t.IsSymbol("(")
		plain := t.Kind == parse.TokenNumber && strings.Trim(t.Text, "0123456789") == "" ||
			t.Kind == parse.TokenString && t.Text[0] == '\'' && !castsToNumeric.MatchString(e.text[t.End:])
		// A string may continue another, or have a prefix.
		free := !inType && !afterType && !last.IsSymbol(")") && !last.IsSymbol("&") && last.Kind != parse.TokenString &&
			(last.Kind != parse.TokenWord || last.End < t.Start) && parse.TokenAt(e.text, t.End).Kind != parse.TokenString
		if plain && free {
			e.withParams += e.text[end:t.Start] + e.parameter(t.Text)
			end = t.End
		}
		last = t
	}
	e.withParams += e.text[end:]
	return e
}
