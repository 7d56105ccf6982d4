package expr

import (
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Replicas apply stored expressions again, so these keep their meaning. Those that were stored
// before Compile refused dates such as '1/2/24' still read them as days in the year 1, and those
// older than datum/owncast.go use DuckDB's casts. A new expression whose result depends on one of
// these rules is stored within a call that says so.

// The names of the calls that ToStore makes. No function has these names.
const (
	asCompiled     = "\x00compiled" // refuses such dates
	withOwnCasts   = "\x00casts"    // refuses them and sqrt(-1), and uses the casts of datum/owncast.go
	withExactCasts = "\x00exact"    // uses the rules of datum/exactcast.go; it may enclose one of the others
	inView         = "\x00view"     // has the functions of CompileInView; it encloses the others, or a call
)

// ToStore returns n, of which p was compiled, as it is to be stored: CompileStored makes a program
// of it that has the results of p.
func (p *Program) ToStore(n Node) Node { return withMarks(p.marks, n) }

// ToStore is Program.ToStore for a condition, of which f was compiled.
func (f Filter) ToStore(n Node) Node {
	var all operand.Marks
	for _, p := range f {
		all.Dates, all.Casts = all.Dates || p.marks.Dates, all.Casts || p.marks.Casts
		all.Exact, all.View = all.Exact || p.marks.Exact, all.View || p.marks.View
		all.Documents = append(all.Documents, p.marks.Documents...)
	}
	if len(f) == 1 && f[0].marks.Truth { // CompileStored casts only the operands of AND and OR
		n = Cast{X: n, Type: datum.TypeOfKind(datum.Bool)}
	}
	return withMarks(all, n)
}

func withMarks(m operand.Marks, n Node) Node {
	switch n = withDocuments(n, m.Documents); {
	case n != nil && m.Casts:
		n = Call{Name: withOwnCasts, Args: []Node{n}}
	case n != nil && m.Dates:
		n = Call{Name: asCompiled, Args: []Node{n}}
	}
	if n != nil && m.Exact {
		n = Call{Name: withExactCasts, Args: []Node{n}}
	}
	if m.View {
		n = Call{Name: inView, Args: []Node{n}}
	}
	return n
}

// CompileInView compiles an expression or a condition of a materialized view. A view cannot leave
// anything to DuckDB, so it also has functions whose results can differ slightly from those of a SELECT.
func CompileInView(n Node, fields []datum.Field, filter bool) (*Program, error) {
	return (&compiler{Builder: operand.Builder{Fields: fields, View: true, Budget: meter.DefaultBudget()}}).compile(n, filter)
}

// UsesViewFunctions reports whether only CompileInView and Extend accept p. A view then needs
// feature.Pipelines, and any other stored expression feature.Conversions.
func (p *Program) UsesViewFunctions() bool { return p.marks.View }

// CompileStored is Compile for stored expressions.
func CompileStored(n Node, fields []datum.Field) (*Program, error) {
	return CompileStoredWithin(meter.DefaultBudget(), n, fields)
}

// CompileStoredInView is CompileStored with the time zone rules of CompileInView, even if n has no marker.
func CompileStoredInView(n Node, fields []datum.Field) (*Program, error) {
	b := operand.Builder{Fields: fields, View: true, Stored: true, PlainCasts: true, Inexact: true, Budget: meter.DefaultBudget()}
	return (&compiler{Builder: b}).compile(n, false)
}

// isMarker reports whether n only says how its one argument is compiled.
func isMarker(n Call) bool {
	return len(n.Args) == 1 && (n.Name == asCompiled || n.Name == withOwnCasts || n.Name == withExactCasts || n.Name == exactQuotient || n.Name == inView)
}

// bindMarked binds a call for which isMarker is true.
func (c *compiler) bindMarked(n Call) (operand.Operand, error) {
	if cast, ok := n.Args[0].(Cast); ok && n.Name == exactQuotient {
		return c.bindQuotient(cast)
	}
	if n.Name == inView {
		c.View = true
		return c.bind(n.Args[0])
	}
	if n.Name == withExactCasts {
		defer func(inexact bool) { c.Inexact = inexact }(c.Inexact)
		c.Inexact = false
		return c.bind(n.Args[0])
	}
	defer func(stored, plain bool) { c.Stored, c.PlainCasts = stored, plain }(c.Stored, c.PlainCasts)
	c.Stored, c.PlainCasts = false, c.PlainCasts && n.Name != withOwnCasts
	return c.bind(n.Args[0])
}

// Unmarked returns a result of ToStore without the calls that ToStore has added.
func Unmarked(n Node) Node {
	if call, ok := n.(Call); ok && isMarker(call) && call.Name != exactQuotient {
		return Unmarked(call.Args[0])
	}
	return n
}

// WithoutExactCasts returns a result of ToStore as a release without these rules would store it.
func WithoutExactCasts(n Node) Node {
	return Rewrite(n, func(n Node) Node {
		if call, ok := n.(Call); ok && call.Name == withExactCasts && isMarker(call) {
			return call.Args[0]
		}
		if l, ok := n.(Literal); ok {
			return Literal{Value: datum.WithoutScales(l.Value)}
		}
		return n
	})
}

// EncodedWithoutExactCasts is WithoutExactCasts for a result of Encode. It returns other bytes unchanged.
func EncodedWithoutExactCasts(encoded []byte) []byte {
	if n, err := Decode(encoded); err == nil {
		return Encode(WithoutExactCasts(n))
	}
	return encoded
}

// Since returns the feature version that the newest function of p needs in a view.
func (p *Program) Since() feature.Version { return p.marks.Since }
