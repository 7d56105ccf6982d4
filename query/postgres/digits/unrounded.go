package digits

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

const roundedPrefix = "pg_numeric_"

// Unrounded rewrites a definition that package expr evaluates, so that its quotients, roots and long products
// have PostgreSQL's digits. They keep their types, and carry further digits as the values of a plain numeric
// do. This needs feature.Conversions.
func Unrounded(tree *sqltree.Node) *sqltree.Node {
	return tree.Replace(func(n *sqltree.Node) *sqltree.Node {
		if x := ungrouped(n.Arg(0)); n.Is(sqltree.Cast) && !n.Implied && isInexactCast(x) && onlyPads(n, x) {
			return n.MapArgs(func(*sqltree.Node) *sqltree.Node { return x.MapArgs(Unrounded) })
		}
		if !isInexactCast(n) {
			return nil
		}
		return n.MapArgs(func(call *sqltree.Node) *sqltree.Node {
			return sqltree.Call.With(builtin.UnroundedPrefix+strings.TrimPrefix(call.Text, roundedPrefix), call.MapArgs(Unrounded).Args...)
		})
	})
}

// onlyPads reports whether a cast of another one would let further digits pass, although it is meant to round.
func onlyPads(outer, inner *sqltree.Node) bool {
	to, _ := datum.ParseType(outer.Text) // the translator has printed both
	from, _ := datum.ParseType(inner.Text)
	return to.MayHaveDigits() && to.Scale >= from.Scale
}

// Rounded is the inverse of Unrounded for the text of a tree. It returns sql if that has no such calls.
func Rounded(sql string) string {
	if !strings.Contains(sql, builtin.UnroundedPrefix) {
		return sql
	}
	var out strings.Builder
	var last parse.Token
	copied := 0
	for t := range parse.Tokens(sql) {
		if t.IsSymbol("(") && last.Kind == parse.TokenWord && strings.HasPrefix(last.Text, builtin.UnroundedPrefix) {
			out.WriteString(sql[copied:last.Start] + roundedPrefix)
			copied = last.Start + len(builtin.UnroundedPrefix)
		}
		last = t
	}
	return out.String() + sql[copied:]
}

// UnroundedText is Unrounded for the text of a tree.
func UnroundedText(sql string) string {
	var out strings.Builder
	var last parse.Token
	copied := 0
	for t := range parse.Tokens(sql) {
		if t.IsSymbol("(") && last.Kind == parse.TokenWord && IsInexact(last.Text) && !isCastTwice(sql[t.Start:]) {
			out.WriteString(sql[copied:last.Start] + builtin.UnroundedPrefix)
			copied = last.Start + len(roundedPrefix)
		}
		last = t
	}
	return out.String() + sql[copied:]
}

// isCastTwice is onlyPads for a text that begins with the arguments of a call.
func isCastTwice(sql string) bool {
	depth := 0
	for t := range parse.Tokens(sql) {
		if t.IsSymbol("(") {
			depth++
		} else if t.IsSymbol(")") {
			depth--
		}
		if depth == 0 {
			cast, rest, _ := strings.Cut(sql[t.End:], "))")
			return strings.HasPrefix(rest, cast+"))")
		}
	}
	return false
}
