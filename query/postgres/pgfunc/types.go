package pgfunc

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/parse/sqltree"
)

func categoryOf(t pgvalue.Type) byte { return t.Definition().Category }

func oneOf(t pgvalue.Type, oids ...uint32) bool { return slices.Contains(oids, t.OID) }

func isIntegerType(t pgvalue.Type) bool { return oneOf(t, pgvalue.Int2, pgvalue.Int4, pgvalue.Int8) }

func isVectorType(t pgvalue.Type) bool { return oneOf(t, pgvalue.Int2Vector, pgvalue.OIDVector) }

func isRegType(t pgvalue.Type) bool {
	return oneOf(t, pgvalue.RegProc, pgvalue.RegProcedure, pgvalue.RegClass, pgvalue.RegType, pgvalue.RegNamespace, pgvalue.RegRole)
}

func isOIDType(t pgvalue.Type) bool { return t.OID == pgvalue.OID || isRegType(t) }

func isPreferred(t pgvalue.Type) bool {
	return oneOf(t, pgvalue.Bool, pgvalue.Float8, pgvalue.OID, pgvalue.Text, pgvalue.TimestampTZ, pgvalue.Interval, pgvalue.Inet)
}

// baseOf returns t without its dimensions.
func baseOf(t pgvalue.Type) pgvalue.Type {
	for t.IsArray() {
		t = t.Element()
	}
	return t
}

func dimensionsOf(t pgvalue.Type) (n int) {
	for ; t.IsArray(); t = t.Element() {
		n++
	}
	return n
}

// withBase returns base with the dimensions of t.
func withBase(t, base pgvalue.Type) pgvalue.Type {
	for ; t.IsArray(); t = t.Element() {
		base = base.Array()
	}
	return base
}

func withoutModifier(t pgvalue.Type) pgvalue.Type {
	if baseOf(t).OID == pgvalue.Numeric {
		return withBase(t, pgvalue.Builtin(pgvalue.Numeric))
	}
	t.Held, t.Domain = t.Held.Plain(), nil
	return t
}

func notSupported(format string, args ...any) error {
	return problem.New(problem.Unsupported, "%s is not supported", fmt.Sprintf(format, args...))
}

// WithModifiers applies the numbers in parentheses after the name of a type.
func WithModifiers(t pgvalue.Type, modifiers []int) (_ pgvalue.Type, err error) {
	switch n := modifiers[0]; {
	case t.OID == pgvalue.Interval:
		t.Held, err = datum.IntervalType(modifiers)
		return t, err
	case t.OID == pgvalue.Numeric && len(modifiers) <= 2 && n > 0:
		scale := slices.Concat(modifiers, []int{0})[1]
		if wide, ok := datum.WideDecimal(n, scale); ok {
			return pgvalue.Of(wide), nil
		}
		if n > maxDigits || scale < 0 || scale > n {
			return t, problem.New(problem.Unsupported, "numeric(%d,%d) is not supported", n, scale).
				WithHint("the precision can be at most 1000, and the scale between 0 and the precision")
		}
		return numericOf(n, scale, false), nil
	case len(modifiers) == 1 && (categoryOf(t) == 'V' && n > 0 || t.OID == pgvalue.TimeTZ && n >= 0):
		t.Held.Alias = &datum.Alias{Name: t.Definition().Name, Modifiers: modifiers}
		return t, nil
	case !oneOf(t, pgvalue.Numeric, pgvalue.Varchar, pgvalue.BPChar, pgvalue.Time, pgvalue.Timestamp, pgvalue.TimestampTZ):
		return t, problem.New(problem.SyntaxError, "type modifier is not allowed for type %q", t.String())
	case len(modifiers) > 1, n < 0, n == 0 && categoryOf(t) != 'D':
		return t, problem.New(problem.InvalidDefinition, "invalid modifier for type %s", t).WithState("22023")
	}
	t.Held, err = t.Held.WithWidth(modifiers[0])
	return t, err
}

// castContexts has the casts between built-in types, except those that use the text format.
var castContexts = func() map[[2]uint32]Context {
	const (
		numbers = "int2 int4 int8 numeric float4 float8"
		regs    = "regproc regprocedure regclass regtype regnamespace regrole"
		texts   = "text varchar bpchar"
	)
	contexts := map[[2]uint32]Context{}
	add := func(c Context, sources, targets string) {
		for from := range strings.FieldsSeq(sources) {
			for to := range strings.FieldsSeq(targets) {
				contexts[[2]uint32{pgvalue.Named(from).OID, pgvalue.Named(to).OID}] = c
			}
		}
	}
	for _, widening := range []string{numbers, "date timestamp timestamptz", "time interval", "time timetz", "cidr inet"} {
		add(Assignment, widening, widening)
		for from, wider, ok := strings.Cut(widening, " "); ok; from, wider, ok = strings.Cut(wider, " ") {
			add(Implicit, from, wider)
		}
	}
	add(Implicit, "int2 int4 int8 oid", "oid "+regs)
	add(Implicit, regs, "oid")
	add(Implicit, "regproc regprocedure", "regproc regprocedure")
	add(Implicit, texts, texts+" name")
	add(Implicit, "name char pg_node_tree", "text")
	add(Implicit, "citext", "text varchar")
	add(Implicit, "text varchar", "regclass")
	add(Assignment, "oid "+regs, "int4 int8")
	add(Assignment, texts, "char")
	add(Assignment, "timestamp timestamptz", "time")
	add(Assignment, "timestamptz", "timetz")
	add(Assignment, "json jsonb", "json jsonb")
	add(Implicit, "bit varbit", "bit varbit")
	add(Implicit, "oid", "regconfig")
	add(Explicit, "bit", "int4 int8")
	add(Explicit, "int4 int8", "bit")
	add(Explicit, "int4 bool", "int4 bool")
	add(Explicit, "jsonb", "bool "+numbers)
	return contexts
}()

func canCast(from, to pgvalue.Type, c Context) bool {
	least, listed := castContexts[[2]uint32{from.OID, to.OID}]
	switch {
	case from.OID == to.OID, from.OID == pgvalue.Unknown:
		return true
	case listed:
		return c >= least
	case from.IsAnonymous() && to.IsComposite(), from.IsComposite() && to.IsAnonymous():
		return true
	case from.IsArray() && to.IsArray():
		return !isVectorType(to) && canCast(baseOf(from), baseOf(to), c)
	case categoryOf(to) == 'S':
		return c >= Assignment
	}
	return categoryOf(from) == 'S' && c == Explicit
}

// commonType chooses the type of a construct with several alternatives, without its modifier.
func commonType(construct string, xs []Expr) (pgvalue.Type, error) {
	var best pgvalue.Type
	for _, x := range xs {
		switch t := x.current().Type; {
		case t.OID == pgvalue.Unknown, t.OID == best.OID:
		case best.OID == 0:
			best = t
		case t.Fields != nil && !t.IsArray() && canCast(t, best, Implicit):
			best, _ = commonComposite(best, t)
		case categoryOf(t) != categoryOf(best):
			return t, problem.New(problem.TypeMismatch, "%s types %s and %s cannot be matched", construct, best, t).WithState("42804")
		case !isPreferred(best) && canCast(best, t, Implicit) && !canCast(t, best, Implicit):
			best = t
		}
	}
	if best.OID == 0 {
		best = pgvalue.Builtin(pgvalue.Text)
	}
	return withoutModifier(best), nil
}

// covering returns a type that holds the values of several types with the same OID.
func covering(types []pgvalue.Type) pgvalue.Type {
	t := types[0]
	for _, other := range types[1:] {
		switch a, b := baseOf(t), baseOf(other); {
		case a.Held.Equal(b.Held):
		case a.OID == pgvalue.Numeric:
			scale := max(scaleOf(a), scaleOf(b))
			t = withBase(t, numericOf(max(wholeDigits(a), wholeDigits(b))+scale, scale, isUnscaled(a) || isUnscaled(b)))
		default:
			t = withoutModifier(t)
		}
	}
	return t
}

// sameShape reports whether two types are held in the same way.
func sameShape(a, b pgvalue.Type) bool {
	return a.Held.Plain().Equal(b.Held.Plain()) &&
		slices.EqualFunc(a.Fields, b.Fields, func(x, y pgvalue.Column) bool { return sameShape(x.Type, y.Type) })
}

// heldAs converts x to a type that represents the same values.
func heldAs(x Expr, t pgvalue.Type) Expr {
	if !x.Type.Held.Plain().Equal(t.Held.Plain()) && t.Fields == nil {
		x.Node = implied(castAs(x.Node, t)).Node
	}
	x.Type = t
	return x
}

// Covered converts an operand of a set operation to the common type t if the engine would otherwise give
// up decimal places of t to make room for the digits of x. Coerce does not, because a plain numeric keeps
// the digits of its operand.
func Covered(x Expr, t pgvalue.Type) Expr {
	if base := baseOf(t); base.OID == pgvalue.Numeric && wholeDigits(baseOf(x.Type)) > wholeDigits(base) {
		return heldAs(Expr{Node: x.Node, Type: x.Type}, t)
	}
	return x
}

// Unify converts the alternatives of a construct such as CASE or UNION to one Type.
func (e *Env) Unify(construct string, xs []Expr) ([]Expr, error) {
	t, err := commonType(construct, xs)
	if err != nil {
		return nil, err
	}
	out, types := make([]Expr, len(xs)), make([]pgvalue.Type, 0, len(xs))
	for i, x := range xs {
		if out[i], err = e.Coerce(x, t, Implicit); err != nil {
			return nil, err
		}
		if !x.Null {
			types = append(types, out[i].Type)
		}
	}
	if len(types) > 0 {
		t = covering(types)
	}
	for i, x := range out {
		if t.IsArray() && x.Constant != nil && *x.Constant == "{}" { // it has any dimensions
			x.Node, x.Type = castAs(sqltree.Fill("'[]'"), t).Node, t
		}
		shape := withoutModifier(x.Type)
		if !xs[i].Null && !sameShape(shape, withoutModifier(t)) {
			return nil, notSupported("%s with arrays of different dimensions or rows of different types", construct)
		}
		out[i] = heldAs(x, t)
	}
	return out, nil
}
