package expr

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// An integer parameter is a BIGINT, so that $1 * 1000 does not overflow at 32 bits. But some
// operators and functions take only an INTEGER, as in day + $1 and round(x, $1). DuckDB gets a BIGINT
// first and an INTEGER if it refuses that. Compile types a bound parameter as it types a literal, so
// Widen adds the casts that give the same results.

// WideOperators returns the operators whose integer parameters are BIGINT, in the order in which the
// sets are tried. Dates take part only in + and -.
func WideOperators() [2][]string {
	return [2][]string{{"+", "-", "*", "<<", ">>"}, {"*", "<<", ">>"}}
}

// Widen returns n with its integer parameters cast to BIGINT where they are operands of arithmetic,
// as far as n still compiles then, after Unpadded and ExactTexts. bind replaces the parameters and
// what else Compile does not take.
func Widen(n Node, params []datum.Value, fields []datum.Field, bind func(Node) (Node, error)) Node {
	switch n.(type) {
	case nil, Literal, Param:
		return n
	}
	n = ExactTexts(withUnpaddedParams(n, params, fields), params, fields, bind)
	if !slices.ContainsFunc(params, func(v datum.Value) bool { return v.Kind() == datum.BigInt }) {
		return n
	}
	for _, operators := range WideOperators() {
		w := widener{params: params}
		wide := Rewrite(n, func(n Node) Node {
			if b, ok := n.(Binary); ok && slices.Contains(operators, b.Op) {
				return MapChildren(b, w.operand)
			}
			return n
		})
		if !w.changed {
			break
		}
		if bound, err := bind(wide); err == nil {
			if _, err := Compile(bound, fields); err == nil {
				return wide
			}
		}
	}
	return n
}

type widener struct {
	params  []datum.Value
	changed bool
}

// operand casts the integer parameters that determine the type of n.
func (w *widener) operand(n Node) Node {
	switch x := n.(type) {
	case Param:
		if x.Number >= 1 && x.Number <= len(w.params) && w.params[x.Number-1].Kind() == datum.BigInt {
			w.changed = true
			return Cast{X: x, Type: datum.TypeOfKind(datum.BigInt)}
		}
	case Unary:
		if x.Op == "-" || x.Op == "+" || x.Op == "~" {
			return MapChildren(x, w.operand)
		}
	case Binary:
		if slices.Contains([]string{"%", "//", "&", "|"}, x.Op) {
			return MapChildren(x, w.operand)
		}
	case Call:
		switch x.Name {
		case "abs", "coalesce", "greatest", "ifnull", "least", "mod", "nullif", "xor":
			return MapChildren(x, w.operand)
		case "list_extract", "round", "trunc": // the other arguments do not determine the type
			if len(x.Args) > 0 {
				x.Args = slices.Concat([]Node{w.operand(x.Args[0])}, x.Args[1:])
				return x
			}
		}
	case Array:
		return MapChildren(x, w.operand)
	case Case:
		return mapResults(x, w.operand)
	}
	return n
}

// occurrence returns the value of a parameter for one place where it is used. Each gets a list of its
// own, so that withDocuments can tell them apart.
func occurrence(v datum.Value) datum.Value {
	if _, ok := v.Document(); ok {
		return datum.ListOf(*v.RawList()).WithDocument(v.RawString())
	}
	return v
}

// withDocuments replaces the lists in n that compiling has converted to JSON by their documents,
// which are not stored otherwise.
func withDocuments(n Node, lists []*[]datum.Value) Node {
	if len(lists) == 0 {
		return n
	}
	return Rewrite(n, func(n Node) Node {
		if l, ok := n.(Literal); ok && slices.Contains(lists, l.Value.RawList()) {
			return asDocument(l)
		}
		return n
	})
}

// asDocument returns the expression n for a place that takes JSON: a parameter that is a list stands
// for its document there.
func asDocument(n Node) Node {
	switch x := n.(type) {
	case Param:
		x.document = true
		return x
	case Literal:
		x.Value, _ = x.Value.Document()
		return x
	}
	return n
}
