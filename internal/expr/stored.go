package expr

import "slices"

// Replicas apply stored expressions again, so these keep their meaning. Those that were stored
// before Compile refused dates such as '1/2/24' still read them as days in the year 1.

// asCompiled is the name of the calls that ToStore makes. No function has this name.
const asCompiled = "\x00compiled"

// ToStore returns n, of which p was compiled, as it is to be stored: CompileStored makes a program
// of it that refuses what p refuses.
func (p *Program) ToStore(n Node) Node { return toStore(n, p.reads) }

// ToStore is Program.ToStore for a condition, of which f was compiled.
func (f Filter) ToStore(n Node) Node {
	return toStore(n, slices.ContainsFunc(f, func(p *Program) bool { return p.reads }))
}

func toStore(n Node, reads bool) Node {
	if !reads || n == nil {
		return n
	}
	return Call{Name: asCompiled, Args: []Node{n}}
}

// CompileStored is Compile for stored expressions.
func CompileStored(n Node, fields []Field) (*Program, error) {
	return DefaultBudget().CompileStored(n, fields)
}

// bindAsCompiled binds the argument of a call that ToStore has made.
func (c *compiler) bindAsCompiled(n Node) (operand, error) {
	defer func(stored bool) { c.stored = stored }(c.stored)
	c.stored = false
	return c.bind(n)
}
