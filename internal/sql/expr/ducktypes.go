package expr

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// WithDuckTypes prepares a condition for ForDuckDB. It gives enums their names in DuckDB, and adds
// the casts between JSON and JSONB that DuckDB would choose differently.
func WithDuckTypes(n Node, fields []datum.Field) Node {
	if !mayBeRich(n, fields) {
		return n
	}
	n = Rewrite(n, func(n Node) Node { return withJSONCasts(n, fields) })
	n = Replace(n, func(n Node) Node { return withIntervalExtremes(n, fields) })
	return Rewrite(n, func(n Node) Node {
		if cast, ok := n.(Cast); ok && cast.Type.BaseEnum() != nil {
			t, _ := operand.ResolveEnum(cast.Type, fields) // DuckDB reports an unknown name
			cast.Type = t.WithEnum(&datum.Enum{Name: t.BaseEnum().DuckName()})
			return cast
		}
		return n
	})
}

// withIntervalExtremes returns the replacement for least or greatest of intervals, or nil.
func withIntervalExtremes(n Node, fields []datum.Field) Node {
	call, _ := n.(Call)
	if call.Name != "least" && call.Name != "greatest" {
		return nil
	}
	if p, err := Compile(n, fields); err != nil || p.typ.Kind != datum.Interval {
		return nil
	}
	list := Replace(Array{Elems: call.Args}, func(n Node) Node { return withIntervalExtremes(n, fields) })
	return Call{Name: "kalam_" + call.Name, Args: []Node{list}}
}

func mayBeRich(n Node, fields []datum.Field) bool {
	rich := slices.ContainsFunc(fields, func(f datum.Field) bool { return f.Type.IsRich() })
	Rewrite(n, func(n Node) Node {
		cast, _ := n.(Cast)
		call, _ := n.(Call)
		rich = rich || cast.Type.IsRich() || strings.Contains(call.Name, "jsonb")
		return n
	})
	return rich
}

func withJSONCasts(n Node, fields []datum.Field) Node {
	has := func(n Node, k datum.Kind) bool {
		p, err := Compile(n, fields)
		return err == nil && p.typ.Kind == k
	}
	compared := func(x Node, with ...Node) Node {
		if has(x, datum.JSON) && slices.ContainsFunc(with, func(y Node) bool { return has(y, datum.JSONB) }) {
			return Cast{X: x, Type: datum.TypeOfKind(datum.JSONB)}
		}
		return x
	}
	asJSON := func(x Node) Node {
		if has(x, datum.JSONB) {
			return Cast{X: x, Type: datum.TypeOfKind(datum.JSON)}
		}
		return x
	}
	switch x := n.(type) {
	case Binary:
		if x.Op != "AND" && x.Op != "OR" {
			x.L = compared(x.L, x.R)
		}
		return x
	case In:
		x.X = compared(x.X, x.List...)
		return x
	case Between:
		x.X = compared(x.X, x.Low, x.High)
		return x
	case Cast:
		if x.Type.Kind == datum.List {
			return MapChildren(n, asJSON)
		}
	case Call:
		if strings.HasPrefix(x.Name, "json_") {
			return MapChildren(n, asJSON)
		}
	}
	return n
}
