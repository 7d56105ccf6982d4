package pgfunc

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Binding has the types for which anyelement and anycompatible stand in one call of a routine.
type Binding struct{ element, compatible pgvalue.Type }

// IsOpen reports whether an argument determines the type of its parameter.
func IsOpen(t routinedef.Type) bool { return t.IsPolymorphic() || t.Builtin == "record" }

func isAnyArray(t routinedef.Type) bool {
	return t.Builtin == "anyarray" || t.Builtin == "anycompatiblearray"
}

func isCompatible(t routinedef.Type) bool { return strings.HasPrefix(t.Builtin, "anycompatible") }

// Bind resolves the polymorphic parameters for some arguments. ok is false if these do not fit.
func Bind(params []routinedef.Type, args []Expr) (b Binding, ok bool) {
	var compatible []Expr
	for i, p := range params {
		t := args[i].Type
		if !IsOpen(p) || t.OID == pgvalue.Unknown {
			continue
		}
		if !admits(p, t) {
			return b, false
		}
		if t = withoutModifier(t).Packed(); isAnyArray(p) {
			t = baseOf(t)
		}
		switch {
		case !p.IsPolymorphic():
		case isCompatible(p):
			compatible = append(compatible, Expr{Type: t})
		case b.element.OID != 0 && b.element.OID != t.OID:
			return b, false
		default:
			b.element = t
		}
	}
	common, err := commonType("argument", compatible)
	b.compatible = common
	return b, err == nil
}

func admits(param routinedef.Type, t pgvalue.Type) bool {
	switch param.Builtin {
	case "record":
		return t.Fields != nil
	case "anyenum":
		return t.Held.Enum != nil
	case "anynonarray", "anycompatiblenonarray":
		return !t.IsArray()
	}
	return !isAnyArray(param) || t.IsArray()
}

// Type returns the actual type of a parameter or result. Its OID is 0 if no argument determines it.
func (b Binding) Type(t routinedef.Type) pgvalue.Type {
	actual := b.element
	if !t.IsPolymorphic() {
		return t.Type
	} else if isCompatible(t) {
		actual = b.compatible
	}
	if isAnyArray(t) && actual.OID != 0 {
		return actual.Array()
	}
	return actual
}

// Result returns the type in which a query holds the result of r.
func (b Binding) Result(r *routinedef.Routine) pgvalue.Type {
	held := func(t routinedef.Type) pgvalue.Type {
		actual := b.Type(t)
		if baseOf(actual).OID == pgvalue.Numeric && actual.Domain == nil {
			base := inputType(baseOf(actual))
			if actual.IsArray() && isUnscaled(base) { // it is never rounded, so it needs room for quotients
				base = numericOf(maxDigits, max(scaleOf(base), datum.FineScale), true)
			}
			return withBase(actual, base)
		}
		return actual
	}
	if r.Result.Builtin != "record" || r.Result.Fields == nil {
		return held(r.Result)
	}
	fields := slices.Clone(r.Result.Fields)
	for i, p := range r.Outputs() {
		fields[i].Type = held(p.Type)
	}
	return pgvalue.RowOf(fields)
}

// Callback returns a call of package callback that has a result of type t.
func Callback(target string, t pgvalue.Type, args ...*sqltree.Node) Expr {
	call := sqltree.Callback(target, args...)
	if kind, _ := callback.Split(target); t.IsArray() && baseOf(t).OID == pgvalue.JSON && kind != callback.Query {
		call = castAs(call, withBase(t, pgvalue.Builtin(pgvalue.Text))).Node // DuckDB would read the text of the list as JSON
	}
	if kind, subject := callback.Split(target); kind == callback.Stable || kind == callback.Volatile || subject == callback.Returned {
		return implied(castAs(call, t))
	}
	return castAs(call, t)
}

// Takes reports whether a function with a Signature.Declaration takes some values.
func Takes(declaration string, args []datum.Value) bool {
	o := parseOverload(Signature{Declaration: declaration})
	ok := len(args) >= o.required && len(args) <= len(o.params)
	for i := 0; ok && i < len(args); i++ {
		got, want := args[i].Kind(), o.paramType(i).Held.Kind
		ok = got == want || args[i].IsNull() || got.IsInteger() && want.IsInteger()
	}
	return ok
}
