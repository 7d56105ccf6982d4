package expr

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// Unpadded removes the trailing spaces of the literals and parameters that n compares with a column that
// is datum.Field.Trimmed. Otherwise, the text with which a row was written would not find that row.
// param returns the replacement of a parameter.
func Unpadded(n Node, fields []datum.Field, param func(Param) Node) Node {
	if n == nil || !slices.ContainsFunc(fields, func(f datum.Field) bool { return f.Trimmed }) {
		return n
	}
	isTrimmed := func(n Node) bool {
		c, ok := n.(Column)
		return ok && slices.ContainsFunc(fields, func(f datum.Field) bool { return f.Trimmed && strings.EqualFold(f.Name, c.Name) })
	}
	trim := func(n Node) Node {
		if p, ok := n.(Param); ok {
			return param(p)
		}
		if l, _ := n.(Literal); isPadded(l.Value) {
			return unpaddedLiteral(l.Value)
		}
		return n
	}
	return Rewrite(n, func(n Node) Node {
		compares := false
		switch x := n.(type) {
		case Binary:
			compares = slices.Contains(comparisonOperators, x.Op) && (isTrimmed(x.L) || isTrimmed(x.R))
		case In:
			compares = isTrimmed(x.X)
		case Between:
			compares = isTrimmed(x.X)
		}
		if !compares {
			return n
		}
		return MapChildren(n, trim)
	})
}

var comparisonOperators = []string{"=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM"}

// withUnpaddedParams is Unpadded for known values of the parameters.
func withUnpaddedParams(n Node, params []datum.Value, fields []datum.Field) Node {
	return Unpadded(n, fields, func(p Param) Node {
		if p.Number >= 1 && p.Number <= len(params) && isPadded(params[p.Number-1]) {
			return unpaddedLiteral(params[p.Number-1])
		}
		return p
	})
}

func isPadded(v datum.Value) bool { return v.Kind() == datum.Text && strings.HasSuffix(v.Str(), " ") }

func unpaddedLiteral(v datum.Value) Node {
	return Literal{Value: datum.TextOf(strings.TrimRight(v.Str(), " "))}
}
