package expr

import (
	"slices"
	"strings"
)

// IsRich reports whether t is JSONB, INTERVAL, an enum, or a list of one of these. Such values are
// stored as text, but do not sort like it. They need feature.Transactions.
func (t Type) IsRich() bool {
	t = t.base()
	return t.Enum != nil || t.Kind.HasSortKey()
}

// UsesRichTypes reports whether a release without the types of IsRich cannot compile the expression.
func (p *Program) UsesRichTypes() bool { return p.marks.rich > 0 }

// IsJSON reports whether k is JSON or JSONB.
func (k Kind) IsJSON() bool { return k == JSON || k == JSONB }

// HasSortKey reports whether the values of k are ordered by SortKey instead of their text.
func (k Kind) HasSortKey() bool { return k == JSONB || k == Interval }

// SortKey returns bytes that compare like v, which is a JSONB or an INTERVAL.
func (v Value) SortKey() string {
	if v.kind == Interval {
		return intervalKey(v)
	}
	key, _ := appendJSONBKey(nil, v.str, false) // a JSONB value is valid
	return string(key)
}

// WireName returns the name that clients get for a type of a result. They treat JSONB as JSON.
func WireName(sqlType string) string {
	if rest, ok := strings.CutPrefix(sqlType, "JSONB"); ok {
		return "JSON" + rest
	}
	return sqlType
}

// InDuckDB returns the SQL for t in DuckDB.
func (t Type) InDuckDB() string {
	if e := t.BaseEnum(); e != nil {
		t = t.WithEnum(&Enum{Name: e.DuckName()})
	}
	return t.Plain().Declared()
}

// WithDuckTypes prepares a condition for ForDuckDB. It gives enums their names in DuckDB, and adds
// the casts between JSON and JSONB that DuckDB would choose differently.
func WithDuckTypes(n Node, fields []Field) Node {
	if !mayBeRich(n, fields) {
		return n
	}
	n = Rewrite(n, func(n Node) Node { return withJSONCasts(n, fields) })
	n = Replace(n, func(n Node) Node { return withIntervalExtremes(n, fields) })
	return Rewrite(n, func(n Node) Node {
		if cast, ok := n.(Cast); ok && cast.Type.BaseEnum() != nil {
			t, _ := resolveEnum(cast.Type, fields) // DuckDB reports an unknown name
			cast.Type = t.WithEnum(&Enum{Name: t.BaseEnum().DuckName()})
			return cast
		}
		return n
	})
}

// withIntervalExtremes returns the replacement for least or greatest of intervals, or nil.
func withIntervalExtremes(n Node, fields []Field) Node {
	call, _ := n.(Call)
	if call.Name != "least" && call.Name != "greatest" {
		return nil
	}
	if p, err := Compile(n, fields); err != nil || p.typ.Kind != Interval {
		return nil
	}
	list := Replace(Array{Elems: call.Args}, func(n Node) Node { return withIntervalExtremes(n, fields) })
	return Call{Name: "kalam_" + call.Name, Args: []Node{list}}
}

func mayBeRich(n Node, fields []Field) bool {
	rich := slices.ContainsFunc(fields, func(f Field) bool { return f.Type.IsRich() })
	Rewrite(n, func(n Node) Node {
		cast, _ := n.(Cast)
		call, _ := n.(Call)
		rich = rich || cast.Type.IsRich() || strings.Contains(call.Name, "jsonb")
		return n
	})
	return rich
}

func withJSONCasts(n Node, fields []Field) Node {
	has := func(n Node, k Kind) bool {
		p, err := Compile(n, fields)
		return err == nil && p.typ.Kind == k
	}
	compared := func(x Node, with ...Node) Node {
		if has(x, JSON) && slices.ContainsFunc(with, func(y Node) bool { return has(y, JSONB) }) {
			return Cast{X: x, Type: typeOf(JSONB)}
		}
		return x
	}
	asJSON := func(x Node) Node {
		if has(x, JSONB) {
			return Cast{X: x, Type: typeOf(JSON)}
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
		if x.Type.Kind == List {
			return mapChildren(n, asJSON)
		}
	case Call:
		if strings.HasPrefix(x.Name, "json_") {
			return mapChildren(n, asJSON)
		}
	}
	return n
}
