package compiled

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/operand"
	"kalamlog.dev/kalam/query/plan/bind"
)

// bound is a comparison of a column with values that depend only on the inputs.
type bound struct {
	place    int
	operator string
	values   []*expr.Program
}

func isLike(n expr.Node) bool {
	b, _ := n.(expr.Binary)
	return strings.HasSuffix(b.Op, "LIKE")
}

// comparisonOf returns the operator of a condition that can have a limit, and its operands. The pattern of
// LIKE is followed by its escape character, if it has one.
func comparisonOf(n expr.Node) (operator string, operands []expr.Node) {
	switch x := n.(type) {
	case expr.In:
		if !x.Not {
			return "=", append([]expr.Node{x.X}, x.List...)
		}
	case expr.Between:
		if !x.Not {
			return "BETWEEN", []expr.Node{x.X, x.Low, x.High}
		}
	case expr.Call:
		if x.Name == "starts_with" || x.Name == "prefix" {
			return "^@", x.Args
		}
	case expr.Binary:
		if call, _ := x.R.(expr.Call); x.Op == "LIKE" && call.Name == "like_escape" {
			return x.Op, append([]expr.Node{x.L}, call.Args...)
		}
		if slices.Contains([]string{"=", "<", "<=", ">", ">=", "= ANY", "LIKE", "^@"}, x.Op) {
			return x.Op, []expr.Node{x.L, x.R}
		}
	}
	return "", nil
}

// isColumn reports whether n is a column of the row, or a cast of one.
func isColumn(n expr.Node) bool {
	if cast, ok := n.(expr.Cast); ok {
		return isColumn(cast.X)
	}
	_, is := n.(expr.Column)
	_, isInput := inputAt(n)
	return is && !isInput
}

// findBound sets v.compares, and v.bound if v.node compares a column with values of its type.
func (v *variant) findBound(fields []datum.Field) {
	operator, operands := comparisonOf(v.node)
	isEscaped := operator == "LIKE" && len(operands) == 3 // a literal gives it no limit
	if v.compares = slices.ContainsFunc(operands, isColumn) && !isEscaped; operands == nil || operator == "^@" || operator == "LIKE" && !isEscaped {
		return
	}
	column, ok := operands[0].(expr.Column)
	place := slices.IndexFunc(fields[:v.width], func(f datum.Field) bool { return f.Name == column.Name })
	if !ok || place < 0 {
		return
	}
	t := fields[place].Type
	if t.Kind == datum.List || t.Kind == datum.Decimal || t.Kind.IsJSON() || t.Enum != nil && operator != "=" {
		return
	}
	b := &bound{place: place, operator: operator}
	for _, value := range operands[1:] {
		p, err := expr.Compile(value, fields)
		if err != nil || (Program{Program: p, of: v}).ReadsRow() {
			return
		}
		of := p.Type()
		if operator == "= ANY" && of.Kind == datum.List {
			of = *of.Elem
		}
		if of.Kind != t.Kind && (!of.Kind.IsInteger() || !t.Kind.IsInteger()) {
			return
		}
		b.values = append(b.values, p)
	}
	v.bound = b
}

// limit returns what a conjunct tells about a column, or nil.
func (p Program) limit() *operand.Limit {
	b := p.of.bound
	if !p.HasInputs() {
		return p.Limit()
	} else if b == nil {
		return nil
	}
	values, inputs := make([]datum.Value, len(b.values)), p.Over(nil)
	for i, value := range b.values {
		var err error
		if values[i], err = value.Eval(inputs); err != nil || values[i].IsNull() {
			return nil
		}
	}
	switch b.operator {
	case "<", "<=":
		return &operand.Limit{Column: b.place, High: values[0], Below: b.operator == "<"}
	case ">", ">=":
		return &operand.Limit{Column: b.place, Low: values[0], Above: b.operator == ">"}
	case "BETWEEN":
		return &operand.Limit{Column: b.place, Low: values[0], High: values[1]}
	case "LIKE":
		if prefix := bind.LikePrefix(values[0], values[1]); prefix != "" {
			return &operand.Limit{Column: b.place, Prefix: prefix}
		}
		return nil
	case "= ANY":
		values = slices.DeleteFunc(slices.Clone(values[0].List()), datum.Value.IsNull)
	}
	return &operand.Limit{Column: b.place, None: len(values) == 0, Values: values}
}
