// Package lift replaces the literals of a PostgreSQL statement with parameters.
package lift

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse"
)

const maxLifted = 32

var (
	liftedStatements = []string{"select", "insert", "update", "delete"}
	liftedClauses    = []string{"set", "where", "values"}
	laterClauses     = []string{"select", "group", "having", "window", "order", "limit", "offset", "fetch", "on", "returning"}
)

// Integers replaces integer literals with parameters of type int4, so that statements that differ only
// in them share a translation. It replaces only operands of comparisons and sums in SET and WHERE, and
// items of VALUES, where a parameter has the same meaning. text must have no parameters.
func Integers(text string) (template string, values []datum.Value) {
	first := parse.TokenAt(text, 0)
	if !slices.ContainsFunc(liftedStatements, first.Is) || strings.ContainsAny(text, "/[") {
		return text, nil
	}
	var b strings.Builder
	var before, last parse.Token
	lifting, copied := false, 0
	for t := range parse.TokensFrom(text, first.End) {
		if t.Is("select") || t.Is("into") && first.Is("select") || len(values) == maxLifted ||
			lifting && (slices.ContainsFunc(laterClauses, t.Is) || t.IsSymbol("(") && !opensGroup(last)) {
			break
		}
		lifting = lifting || slices.ContainsFunc(liftedClauses, t.Is) && !last.IsSymbol("(") && !last.IsSymbol(".") && !last.Is("as")
		start, context := t.Start, last
		if last.IsSymbol("-") && last.End == t.Start && before.End < last.Start {
			start, context = last.Start, before
		}
		if lifting && t.Kind == parse.TokenNumber && context.Kind == parse.TokenSymbol && strings.Contains("=<>+(,", context.Text) {
			if n, err := strconv.ParseInt(text[start:t.End], 10, 32); err == nil && endsOperand(parse.TokenAt(text, t.End), t) {
				values = append(values, datum.IntOf(datum.Integer, n))
				b.WriteString(text[copied:start] + "$" + strconv.Itoa(len(values)))
				copied = t.End
			}
		}
		before, last = last, t
	}
	return b.String() + text[copied:], values
}

// opensGroup reports whether a parenthesis after t belongs neither to a call nor to a type.
func opensGroup(t parse.Token) bool {
	return t.Kind == parse.TokenSymbol || t.Is("values") || t.Is("where") || t.Is("and") || t.Is("or")
}

func endsOperand(next, number parse.Token) bool {
	return next.Kind == parse.TokenEnd || next.Kind == parse.TokenWord && next.Start > number.End || next.IsSymbol(",") || next.IsSymbol(")")
}
