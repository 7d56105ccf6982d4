package routine

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/plpgsql/syntax"
)

// use is a variable that a translation has as a parameter of a type.
type use struct {
	path []string
	t    pgvalue.Type
}

// withRowOwner adds pgsql.RowOwnerVariable to some variables.
type withRowOwner struct {
	plpgsql.Variables
	owner string
}

// Lookup implements plpgsql.Variables.
func (v withRowOwner) Lookup(scope *syntax.Scope, path []string) (call.Typed, bool, error) {
	if len(path) == 1 && path[0] == pgsql.RowOwnerVariable {
		return call.Typed{Type: pgvalue.Builtin(pgvalue.Text), Value: datum.TextOf(v.owner)}, true, nil
	}
	return v.Variables.Lookup(scope, path)
}

// binder numbers the variables of one translation. It implements pgsql.Variables.
type binder struct {
	scope  *syntax.Scope
	vars   plpgsql.Variables
	uses   []use
	values []datum.Value
}

func (b *binder) Has(path []string) (bool, error) {
	_, found, err := b.vars.Lookup(b.scope, path)
	return found, err
}

func (b *binder) Use(path []string) (number int, _ pgvalue.Type) {
	i := slices.IndexFunc(b.uses, func(u use) bool { return slices.Equal(u.path, path) })
	if i < 0 {
		v, _, _ := b.vars.Lookup(b.scope, path) // Has has found it
		v = fitted(v)
		i, b.uses, b.values = len(b.uses), append(b.uses, use{path, v.Type}), append(b.values, v.Value)
	}
	return i + 1, b.uses[i].t
}

func (b *binder) Value(number int) (v datum.Value) {
	if number <= len(b.values) {
		v = b.values[number-1]
	}
	return v
}

// bind returns the parameters of s, and whether they have the types for which it was translated.
func (s *statement) bind(scope *syntax.Scope, vars plpgsql.Variables) ([]datum.Value, bool) {
	params := make([]datum.Value, len(s.uses))
	for i := range s.uses {
		u := &s.uses[i]
		v, found, _ := vars.Lookup(scope, u.path) // a new translation reports the error
		v = fitted(v)
		if t := &v.Type; !found || t.OID != u.t.OID || !t.Held.Equal(u.t.Held) || len(t.Fields) != len(u.t.Fields) || t.FromZero != u.t.FromZero {
			return nil, false
		}
		params[i] = v.Value
	}
	return params, true
}

// fitted adds to the type what belongs to the value in PostgreSQL: the dimensions of an array, and
// the digits of a number. A number with more places than a quotient becomes a text, because its scale would
// leave too little room for other operands.
func fitted(v call.Typed) call.Typed {
	const quotientScale = 20
	switch {
	case v.Type.IsArray() && !v.Type.FromZero:
		v.Type = v.Type.Fitting(v.Value)
		if v.Type.Held.Base().Kind == datum.Decimal {
			v.Type.Held = withPlacesOf(v.Value, v.Type.Held)
		}
	case v.Type.OID == pgvalue.Numeric:
		v.Type.Held = digitsOf(v)
		if _, places := v.Value.Digits(); v.Type.Held.Width != 0 && places > quotientScale {
			v.Type, v.Value = v.Type.WithOwnScale(), datum.TextOf(pgvalue.TrimScale(v.Value.String()))
		} else if x, err := datum.CastKeepingDigits(v.Value, v.Type.Held.Plain()); err == nil {
			v.Value = x
		}
	}
	return v
}

// withPlacesOf gives the type of an array a larger scale than a parameter has only if its numbers need it.
func withPlacesOf(array datum.Value, t datum.Type) datum.Type {
	const most, usual = 38, 18
	if t.Elem != nil {
		element := withPlacesOf(array, *t.Elem)
		t.Elem = &element
	} else if places := digits.Places(array, usual); places > usual || t.Scale > usual {
		t.Precision, t.Scale = most, uint8(min(places, most))
	}
	return t
}

// digitsOf returns a type that holds a number exactly. It rounds the digits up, so that few
// translations serve all values.
func digitsOf(v call.Typed) datum.Type {
	const most, usual, step = 38, 10, 4
	t := datum.Type{Kind: datum.Decimal, Precision: usual, Width: v.Type.Held.Width}
	if v.Value.IsNull() {
		return datum.DecimalType(usual, 0)
	}
	whole, fraction, _ := strings.Cut(strings.TrimLeft(v.Value.String(), "-0"), ".")
	scale := len(fraction)
	if v.Type.HasOwnScale() {
		t.Width = 1
		if scale <= step || scale <= usual && strings.HasSuffix(fraction, "0") { // as amounts of money
			t.Width = 0
		}
	}
	if t.Width != 0 { // it is shown without trailing zeros
		scale = min((len(strings.TrimRight(fraction, "0"))+step-1)/step*step, most-len(whole))
	}
	if len(whole)+len(strings.TrimRight(fraction, "0")) > most { // it stays long, so leave room for other operands
		return datum.Type{Kind: datum.Decimal, Precision: most, Scale: uint8(max(0, min(datum.FineScale, most-len(whole)))), Width: 1}
	}
	if t.Precision, t.Scale = most, uint8(scale); len(whole) <= usual {
		t.Precision = uint8(min(usual+scale, most))
	}
	return t
}
