package expr

import "kalamlog.dev/kalam/internal/problem"

// CompileInQuery compiles an expression or a condition of a query that only this node evaluates. The
// result may be a HUGEINT, which can be the type of a field, and which Shown converts for a reply.
func (b *Budget) CompileInQuery(n Node, fields []Field, filter bool) (_ *Program, err error) {
	c := &compiler{fields: fields, local: true, meter: meter{budget: b}}
	if filter {
		return c.compile(n, true)
	}
	defer catch(&err)
	x, err := c.bind(n)
	if err != nil {
		return nil, err
	}
	if k := x.typ.base().Kind; k == tinyInt || k == hugeInt && x.typ.Kind == List {
		return nil, problem.New(problem.Unsupported, "the type %s is not supported here", x.typ)
	}
	return c.program(x), nil
}

// Shown returns v as the reply to a query has it; see CompileOutput.
func Shown(v Value) Value {
	if v.kind == hugeInt {
		return shownHuge(v.int128())
	}
	return v
}

// MapChildren returns n with fn applied to each of its children, which may be nil.
func MapChildren(n Node, fn func(Node) Node) Node { return mapChildren(n, fn) }
