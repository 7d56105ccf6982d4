package expr

// Replicas apply stored expressions again, so these keep their meaning. Those that were stored
// before Compile refused dates such as '1/2/24' still read them as days in the year 1, and those
// from before owncast.go still use DuckDB's casts. A new expression whose result depends on one of
// these rules is stored within a call that says so.

// The names of the calls that ToStore makes. No function has these names.
const (
	asCompiled     = "\x00compiled" // refuses such dates
	withOwnCasts   = "\x00casts"    // refuses them and sqrt(-1), and uses the casts of owncast.go
	withExactCasts = "\x00exact"    // uses the rules of exactcast.go; it may enclose one of the others
)

// marks records the rules that an expression depends on.
type marks struct {
	dates bool // it casts texts of rows to dates or timestamps
	casts bool // it has a cast of owncast.go, or sqrt
	exact bool // it depends on the rules of exactcast.go
	truth bool // it is a filter that takes a number or a text as a condition
	rich  int  // see UsesRichTypes

	documents []*[]Value // see withDocuments
}

// ToStore returns n, of which p was compiled, as it is to be stored: CompileStored makes a program
// of it that has the results of p.
func (p *Program) ToStore(n Node) Node { return p.marks.on(n) }

// ToStore is Program.ToStore for a condition, of which f was compiled.
func (f Filter) ToStore(n Node) Node {
	var all marks
	for _, p := range f {
		all.dates, all.casts = all.dates || p.marks.dates, all.casts || p.marks.casts
		all.exact = all.exact || p.marks.exact
		all.documents = append(all.documents, p.marks.documents...)
	}
	if len(f) == 1 && f[0].marks.truth { // CompileStored casts only the operands of AND and OR
		n = Cast{X: n, Type: typeOf(Bool)}
	}
	return all.on(n)
}

func (m marks) on(n Node) Node {
	switch n = withDocuments(n, m.documents); {
	case n != nil && m.casts:
		n = Call{Name: withOwnCasts, Args: []Node{n}}
	case n != nil && m.dates:
		n = Call{Name: asCompiled, Args: []Node{n}}
	}
	if n != nil && m.exact {
		n = Call{Name: withExactCasts, Args: []Node{n}}
	}
	return n
}

// CompileStored is Compile for stored expressions.
func CompileStored(n Node, fields []Field) (*Program, error) {
	return DefaultBudget().CompileStored(n, fields)
}

// isMarker reports whether n only says how its one argument is compiled.
func isMarker(n Call) bool {
	return len(n.Args) == 1 && (n.Name == asCompiled || n.Name == withOwnCasts || n.Name == withExactCasts || n.Name == exactQuotient)
}

// bindMarked binds a call for which isMarker is true.
func (c *compiler) bindMarked(n Call) (operand, error) {
	if cast, ok := n.Args[0].(Cast); ok && n.Name == exactQuotient {
		return c.bindQuotient(cast)
	}
	if n.Name == withExactCasts {
		defer func(inexact bool) { c.inexact = inexact }(c.inexact)
		c.inexact = false
		return c.bind(n.Args[0])
	}
	defer func(stored, plain bool) { c.stored, c.plainCasts = stored, plain }(c.stored, c.plainCasts)
	c.stored, c.plainCasts = false, c.plainCasts && n.Name != withOwnCasts
	return c.bind(n.Args[0])
}

// casting returns the options of a cast, and notes whether the expression depends on them.
func (c *compiler) casting(x operand, to Type) casting {
	c.marks.casts = c.marks.casts || HasOwnCast(x.typ, to)
	c.marks.exact = c.marks.exact || needsExactCast(x, to)
	return casting{own: !c.plainCasts, exact: !c.inexact}
}

// Unmarked returns a result of ToStore without the calls that ToStore has added.
func Unmarked(n Node) Node {
	if call, ok := n.(Call); ok && isMarker(call) && call.Name != exactQuotient {
		return Unmarked(call.Args[0])
	}
	return n
}
