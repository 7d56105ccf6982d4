package compiled

import (
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/query/call"
)

// ForCall compiles n of either dialect for one execution. Its only inputs are the calls that generate values,
// so that Redraw can give each row its own.
func ForCall(c *call.Call, n expr.Node, fields []datum.Field, compile Compiler) (p Program, _ error) {
	v := &variant{width: len(fields)}
	n, fields = c.Widen(n, fields), slices.Clip(fields)
	n = expr.Replace(n, func(n expr.Node) expr.Node {
		if !isGenerator(n) {
			return nil
		}
		value, ok := valueOf(c, n)
		if !ok && value.IsNull() { // only a query evaluates it
			return nil
		}
		name := inputPrefix + strconv.Itoa(len(v.inputs)+1)
		for slices.ContainsFunc(fields, func(f datum.Field) bool { return f.Name == name }) {
			name = inputPrefix + name
		}
		v.inputs, p.values = append(v.inputs, n), append(p.values, value)
		fields = append(fields, datum.Field{Name: name, Type: datum.CommonType(value)})
		return expr.Column{Name: name}
	})
	n, err := c.Fix(n)
	if err == nil {
		v.node, v.program, err = compile(n, fields)
	}
	p.Program, p.of = v.program, v
	return p, err
}

func isGenerator(n expr.Node) bool {
	f, ok := n.(expr.Call)
	return ok && builtin.FunctionKindOf(f.Name) == funckind.Random
}

// Redraw gives new values to the inputs that generate them, such as ulid().
func (p Program) Redraw(c *call.Call) {
	for i := range p.values {
		if isGenerator(p.of.inputs[i]) {
			p.values[i], _ = valueOf(c, p.of.inputs[i]) // it has had a value before
		}
	}
}
