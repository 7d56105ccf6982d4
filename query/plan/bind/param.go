package bind

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/plan"
)

// A parameter becomes an input of the plan where its meaning depends only on its type. Elsewhere it is
// inlined as a literal, and the plan is valid only for that value.

// AppendSignature appends what a plan depends on of the parameters that it has not inlined.
func AppendSignature(dst []byte, params []datum.Value) []byte {
	for _, v := range params {
		dst = append(dst, byte(v.Kind()))
		if k := v.Kind(); k == datum.Decimal || k == datum.List {
			dst = append(dst, datum.CommonType(v).String()...)
		}
		if expr.IsFractionText(v) {
			dst = append(dst, '.')
		}
	}
	return dst
}

func (b *binder) valueOf(p expr.Param) datum.Value {
	if p.Number > len(b.Params) {
		refuse("parameter $%d has no value", p.Number)
	}
	return b.Params[p.Number-1]
}

func (b *binder) isLiteral(p expr.Param) bool { return p.Number > len(b.Params)-b.Literals }

// input returns the column for an expression that is constant during an execution.
func (b *binder) input(n expr.Node, t datum.Type, in plan.Input) expr.Node {
	key := string(expr.Encode(n))
	if c, ok := b.known[key]; ok {
		return plan.Ref(c)
	}
	in.Column = b.newColumn(t)
	b.Inputs, b.inputs, b.known[key] = append(b.Inputs, in), b.inputs.With(in.Column), in.Column
	return plan.Ref(in.Column)
}

func (b *binder) slot(p expr.Param) expr.Node {
	if b.valueOf(p).IsNull() {
		return expr.Literal{}
	}
	return b.input(p, datum.CommonType(b.valueOf(p)), plan.Input{Param: p.Number})
}

// unpadded applies expr.Unpadded so that the plan serves all values of a parameter. PostgreSQL's dialect
// has its own rules for char(n).
func (b *binder) unpadded(n expr.Node) expr.Node {
	if b.Translated {
		return n
	}
	return expr.Unpadded(n, b.Fields, func(p expr.Param) expr.Node {
		if b.inlineAll || b.valueOf(p).Kind() != datum.Text {
			return p
		}
		return b.hoist(expr.Call{Name: "rtrim", Args: []expr.Node{b.slot(p), expr.Literal{Value: datum.TextOf(" ")}}})
	})
}

// bindParams replaces the parameters of an expression whose names are resolved.
func (b *binder) bindParams(n expr.Node) expr.Node {
	if !b.inlineAll {
		n = b.slots(n)
	}
	inlines := false
	n = expr.Rewrite(n, func(n expr.Node) expr.Node {
		p, ok := n.(expr.Param)
		if !ok {
			return n
		}
		v := b.valueOf(p)
		b.Inlined = append(b.Inlined, p.Number-1)
		if b.isLiteral(p) {
			return expr.Literal{Value: v}
		}
		inlines, b.Plain = true, b.Plain && !b.inlineAll
		return n
	})
	if !inlines {
		return n
	}
	inline := func(n expr.Node) (expr.Node, error) { return expr.Bind(n, b.Params) }
	n, err := inline(expr.Widen(n, b.Params, b.Fields, inline))
	check(err)
	return n
}

// slots replaces the parameters that need not be inlined.
func (b *binder) slots(n expr.Node) expr.Node {
	switch x := n.(type) {
	case nil:
		return nil
	case expr.Param:
		return b.operand(x)
	case expr.Cast:
		return b.cast(x)
	case expr.Unary:
		if strings.HasSuffix(x.Op, "NULL") {
			return b.nullTest(x)
		}
	case expr.Case:
		return b.caseSlots(x)
	case expr.In:
		x.X, x.List = b.compared(x.X, x.List...)
		return x
	case expr.Between:
		operand, ends := b.compared(x.X, x.Low, x.High)
		return expr.Between{X: operand, Low: ends[0], High: ends[1], Not: x.Not}
	case expr.Binary:
		return b.binary(x)
	case expr.Call:
		if x.Name == "starts_with" {
			return x
		} else if b.isSwitch(x) {
			return expr.MapChildren(x, b.switchSlots)
		}
		return b.hoist(expr.MapChildren(x, b.slots))
	}
	return expr.MapChildren(n, b.slots)
}

// operand handles a parameter whose context does not determine its type.
func (b *binder) operand(p expr.Param) expr.Node {
	if b.isLiteral(p) {
		return p
	}
	b.Plain = false
	if k := b.valueOf(p).Kind(); !b.Translated && (k == datum.Text || k == datum.List || k.IsJSON()) {
		return p
	}
	return b.slot(p)
}

// nullTest decides IS [NOT] NULL for a parameter. A cast of it remains an input, because it can fail.
func (b *binder) nullTest(x expr.Unary) expr.Node {
	if p, ok := x.X.(expr.Param); ok {
		return expr.Literal{Value: datum.BoolOf(b.valueOf(p).IsNull() == (x.Op == "IS NULL"))}
	}
	x.X = b.slots(x.X)
	if _, isInput := plan.ColumnOf(x.X); isInput && b.isPresent(x.X) {
		return expr.Literal{Value: datum.BoolOf(x.Op != "IS NULL")}
	}
	return x
}

func (b *binder) cast(x expr.Cast) expr.Node {
	if call, _ := x.X.(expr.Call); call.Name == "pg_long_guard" || strings.HasPrefix(call.Name, builtin.UnroundedPrefix) {
		x.X = expr.MapChildren(call, b.slots) // the cast keeps the digits only of the call itself
		return b.hoist(x)
	}
	p, isParam := x.X.(expr.Param)
	if isParam && !b.isLiteral(p) && b.valueOf(p).Kind() == datum.Text && !x.Try && !expr.IsFractionText(b.valueOf(p)) {
		x.X = b.slot(p)
	} else if !isParam || b.valueOf(p).Kind() != datum.List || !x.Type.Kind.IsJSON() {
		x.X = b.slots(x.X)
	}
	if c, ok := plan.ColumnOf(x.X); ok && b.Fields[c].Type.Equal(x.Type) {
		return x.X
	}
	return b.hoist(x)
}

func (b *binder) binary(x expr.Binary) expr.Node {
	var others []expr.Node
	_, isParam := x.L.(expr.Param)
	switch {
	case mirrored[x.Op] != "" && isParam:
		x.R, others = b.compared(x.R, x.L)
		x.L = others[0]
	case mirrored[x.Op] != "":
		x.L, others = b.compared(x.L, x.R)
		x.R = others[0]
	case strings.HasSuffix(x.Op, "LIKE"): // a constant pattern is compiled, and may have a prefix
		x.L = b.slots(x.L)
	case isParam && (strings.HasSuffix(x.Op, " ANY") || strings.HasSuffix(x.Op, " ALL")):
		x.R = b.slots(x.R)
	case x.Op == "OR":
		return b.switchSlots(x)
	case x.Op == "+" || x.Op == "-":
		return b.hoist(expr.MapChildren(x, b.slots))
	default:
		return expr.MapChildren(x, b.slots)
	}
	return x
}

// compared handles an operand and the values that it is compared with.
func (b *binder) compared(operand expr.Node, values ...expr.Node) (expr.Node, []expr.Node) {
	var t datum.Type
	if _, isParam := operand.(expr.Param); !isParam {
		operand = b.slots(operand)
	}
	if len(values) > longList {
		return operand, values
	}
	if c, isColumn := plan.ColumnOf(operand); isColumn {
		t = b.Fields[c].Type
	} else if s, err := b.compile(operand, false); err == nil && len(s.Columns()) > 0 {
		t = s.Type()
	}
	out := slices.Clone(values)
	for i, n := range values {
		if p, ok := n.(expr.Param); ok {
			out[i] = b.comparand(p, t)
		} else {
			out[i] = b.slots(n)
		}
		if len(values) > 1 && !b.hasType(out[i], t) { // the values of a list determine each other's types
			return operand, values
		}
	}
	return operand, out
}

func (b *binder) hasType(n expr.Node, t datum.Type) bool {
	s, err := b.compile(n, false)
	return err == nil && (comparesDirectly(t, s.Type()) || s.Type().Kind == datum.Null)
}

// comparand handles a parameter that is compared with a value of type t.
func (b *binder) comparand(p expr.Param, t datum.Type) expr.Node {
	v := b.valueOf(p)
	parsed := t.Enum != nil || t.Kind == datum.UUID || t.Kind == datum.Date || isTimestamp(t) || t.Kind.IsInteger()
	switch {
	case v.IsNull(), comparesDirectly(t, datum.CommonType(v)):
		return b.slot(p)
	case v.Kind() == datum.Text && parsed && !expr.IsFractionText(v):
		return b.hoist(expr.Cast{X: b.slot(p), Type: t})
	}
	return p
}

// hoist makes an input of an expression that reads only inputs, so that it is evaluated once.
func (b *binder) hoist(n expr.Node) expr.Node {
	constant, hasInput := true, false
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		b.grow()
		c, isColumn := plan.ColumnOf(n)
		_, isParam := n.(expr.Param)
		constant, hasInput = constant && !isParam && (!isColumn || b.inputs.Has(c)), hasInput || isColumn
		return n
	})
	if !constant || !hasInput {
		return n
	}
	value := b.scalar(n)
	return b.input(n, value.Type(), plan.Input{Value: value})
}
