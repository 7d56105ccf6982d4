package operand

import (
	"cmp"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/calendar"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/internal/sql/typing"
)

// Builder casts the operands of one expression, and makes them pay for their work. Every operator pays
// for the size of its operands, which covers all that take linear time and memory. An operator that
// can take more must use Charged or Paying.
type Builder struct {
	Budget     *meter.Budget // pays for compiling; if nil, neither compiling nor the program has a limit
	Fields     []datum.Field
	Columns    []int // indexes of the fields that were used so far
	Stored     bool  // see CompileStored
	Local      bool  // see CompileLocal
	View       bool  // see CompileInView and Extend
	PlainCasts bool  // DuckDB's casts, not those of datum/owncast.go
	Inexact    bool  // without the rules of datum/exactcast.go

	Fixed   datum.Cost // of each evaluation, whatever the row: for its nodes and constants
	Passed  int        // number of computed texts and lists that operators get
	Priced  bool       // an operator can take more than linear time or memory
	Marks   Marks
	Misread *problem.Error // of the first text for which Program.Misread has one
}

// ColumnKind casts x if only intermediate results can have its type: the result of a program has a
// type that a column can have.
func (c *Builder) ColumnKind(x Operand) (Operand, error) {
	switch k := x.Type.Kind; {
	case k == datum.TinyInt:
		return c.CastTo(x, datum.TypeOfKind(datum.SmallInt))
	case k == datum.HugeInt:
		return c.CastTo(x, datum.DecimalType(numeric.MaxPrecision, 0))
	}
	for elem := x.Type.Elem; elem != nil; elem = elem.Elem {
		if elem.Kind == datum.TinyInt || elem.Kind == datum.HugeInt {
			return Operand{}, problem.New(problem.Unsupported, "lists of %s are not supported", elem)
		}
	}
	return x, nil
}

// ExplicitCast builds CAST, or TRY_CAST if try is set.
func (c *Builder) ExplicitCast(x Operand, to datum.Type, try bool) (_ Operand, err error) {
	if to, err = ResolveEnum(to, c.Fields); err != nil {
		return Operand{}, err
	}
	if to.IsRich() {
		c.Marks.Rich++
	}
	err = datum.CheckCastable(x.Type, to)
	switch from := x.Type; {
	case problem.Is(err, problem.TypeMismatch) && try && to.Kind == datum.List && !c.Inexact:
		c.Marks.Exact = true
		return Fold1(x, to, func(v datum.Value) (datum.Value, error) { return datum.WithNullElements(v, to), nil }), nil
	case problem.Is(err, problem.TypeMismatch) && try:
		return Fold1(x, to, func(datum.Value) (datum.Value, error) { return datum.Value{}, nil }), nil
	case err != nil:
		return Operand{}, err
	case to.IsUnrounded():
		return c.castKeepingDigits(x, to.Plain(), try), nil
	case try:
		refuse, how := c.refusal(x, to), c.casting(x, to)
		return Fold1(c.ChargedCast(x, to), to, func(v datum.Value) (datum.Value, error) {
			if !how.Exact && refuse(v) != nil {
				return datum.Value{}, nil //nolint:nilerr // that is what TRY_CAST is for
			}
			return datum.TryCast(v, from, to, how)
		}), nil
	}
	c.noteMisread(x, to)
	return c.Convert(x, to), nil
}

// castKeepingDigits implements a cast to datum.Unrounded.
func (c *Builder) castKeepingDigits(x Operand, to datum.Type, try bool) Operand {
	return Fold1(c.ChargedCast(x, to), to, func(v datum.Value) (datum.Value, error) {
		r, err := datum.CastKeepingDigits(v, to)
		if err != nil && try { // a list loses only the elements that do not fit
			return datum.TryCast(v, x.Type, to, datum.CastOptions{})
		}
		return r, err
	})
}

// onlyPads reports whether a cast merely gives a decimal that may be long the scale of another operand. Such
// a cast cannot round any other value of its type, so it keeps the digits of a long one too.
func onlyPads(from, to datum.Type) bool {
	return from.MayHaveDigits() && to.MayHaveDigits() && from.Kind == to.Kind && to.Base().Scale >= from.Base().Scale
}

// CastTo adds an implicit cast. A literal is cast at once, and the error if that fails is returned.
func (c *Builder) CastTo(x Operand, to datum.Type) (Operand, error) {
	if err := datum.CheckCastable(x.Type, to); err != nil {
		return Operand{}, err
	}
	if !x.Literal {
		return c.Convert(x, to), nil
	}
	if err := c.Budget.Spend(datum.CastCost(x.Value, to)); err != nil {
		return Operand{}, err
	}
	if document, ok := x.Value.Document(); ok && to.Kind.IsJSON() {
		c.Marks.Documents = append(c.Marks.Documents, x.Value.RawList())
		return c.Convert(Folded(document, datum.TypeOfKind(datum.JSON), x), to), nil
	}
	if x.Use != nil {
		x.Value = x.Use(to)
	}
	v, err := datum.CastWith(x.Value, x.Type, to, c.casting(x, to))
	if onlyPads(x.Type, to) && x.Value.HasOwnDigits() {
		v, err = datum.CastKeepingDigits(x.Value, to)
	}
	if err != nil {
		return Operand{}, err
	}
	if to.Kind == datum.Interval {
		if _, _, _, plain := calendar.ParseInterval(x.Value.RawString()); !plain || x.Value.Kind() != datum.Text {
			c.Marks.Rich++
		}
	}
	c.noteMisread(x, to)
	return Folded(v, to, x), nil
}

// noteMisread notes a literal that is cast to a date which its author did not mean.
func (c *Builder) noteMisread(x Operand, to datum.Type) {
	if x.Literal && x.Value.Kind() == datum.Text && c.Misread == nil {
		c.Misread = datum.CheckCast(x.Value.RawString(), to)
	}
	if x.Literal && (x.Value.Kind() == datum.JSON || x.Value.Kind() == datum.List) && c.Misread == nil && !c.PlainCasts {
		c.Misread = problem.As(datum.CheckYears(x.Value, to))
	}
}

// refusal returns a function that refuses those values of x that only stored expressions cast to a
// date or timestamp.
func (c *Builder) refusal(x Operand, to datum.Type) func(datum.Value) error {
	from := x.Type
	if from.Kind == datum.JSON && datum.HoldsDates(to) && !c.PlainCasts {
		c.Marks.Casts = true
		return func(v datum.Value) error { return datum.CheckYears(v, to) }
	}
	if from.Kind == datum.Text && to.Kind == datum.List && !c.Inexact {
		return func(v datum.Value) error { return datum.CheckYears(v, to) }
	}
	for from.Kind == datum.List && to.Kind == datum.List && from.Elem != nil && to.Elem != nil {
		from, to = *from.Elem, *to.Elem
	}
	if from.Kind != datum.Text || to.Kind != datum.Date && !to.Kind.IsTimestamp() {
		return func(datum.Value) error { return nil }
	}
	c.Marks.Dates = c.Marks.Dates || !x.Constant
	if c.Stored {
		return func(datum.Value) error { return nil }
	}
	return func(v datum.Value) error { return datum.CheckTexts(v, to) }
}

// Convert adds a cast that is known to exist.
func (c *Builder) Convert(x Operand, to datum.Type) Operand {
	from := x.Type
	if from.Equal(to) {
		x.Literal = false
		return x
	}
	refuse, how, pads := c.refusal(x, to), c.casting(x, to), onlyPads(from, to)
	y := Fold1(c.ChargedCast(x, to), to, func(v datum.Value) (datum.Value, error) {
		if pads && v.HasOwnDigits() {
			return datum.CastKeepingDigits(v, to)
		}
		r, err := datum.CastWith(v, from, to, how)
		if err == nil {
			err = refuse(v)
		}
		if err != nil && x.Column >= 0 {
			err = datum.InColumn(c.Fields[x.Column].Name, err)
		}
		return r, err
	})
	switch {
	case x.Whole:
	case widens(from, to):
		y.Source = x.Source
	case from.Kind.IsInteger() && hasFractions(from, to):
		y.Source, y.Whole = x.Source, true
	}
	return y
}

// CastAll applies CastTo to each operand in place.
func (c *Builder) CastAll(xs []Operand, to datum.Type) error {
	for i := range xs {
		var err error
		if xs[i], err = c.CastTo(xs[i], to); err != nil {
			return err
		}
	}
	return nil
}

// ResolveEnum returns t with the version of its enum that the fields have, if they have one.
func ResolveEnum(t datum.Type, fields []datum.Field) (datum.Type, error) {
	named := t.BaseEnum()
	if named == nil {
		return t, nil
	}
	var found *datum.Enum
	for _, f := range fields {
		if e := f.Type.BaseEnum(); e != nil && e.Name == named.Name && cmp.Or(named.Namespace, e.Namespace) == e.Namespace {
			if found = cmp.Or(found, e); !found.Is(e) {
				return t, problem.New(problem.TypeMismatch, "type %q is ambiguous", e.Name).WithHint("qualify it with its schema")
			}
		}
	}
	if found == nil && named.Labels == nil {
		return t, named.Unknown()
	}
	return t.WithEnum(cmp.Or(found, named)), nil
}

// needsExactCast is HasExactCast, but false for the usual constants.
func needsExactCast(x Operand, to datum.Type) bool {
	switch {
	case !datum.HasExactCast(x.Type, to):
		return false
	case !x.Constant || x.Value.Kind() != datum.Text || to.Kind == datum.List:
		return true
	case to.Kind == datum.JSONB:
		return datum.MayHaveTrailingZeros(x.Value.RawString())
	}
	_, ok := datum.ParseScalar(x.Value.RawString(), to, false)
	return !ok
}

// widens reports whether a cast keeps every value: it cannot fail, and keeps the order of values
// and the differences between them.
func widens(from, to datum.Type) bool {
	if from.Kind == datum.SmallInt || from.Kind == datum.Integer {
		return from.Kind < to.Kind && to.Kind <= datum.BigInt
	}
	if from.Kind == datum.Decimal {
		return to.Kind == datum.Decimal && to.Scale == from.Scale && to.Precision >= from.Precision
	}
	return from.Kind == datum.Real && to.Kind == datum.Double || from.Kind == datum.Timestamp && to.Kind == datum.TimestampTZ
}

// hasFractions reports whether a cast of integers to another type cannot fail, keeps their order,
// and gives a type that has numbers between them.
func hasFractions(from, to datum.Type) bool {
	digits, _, _ := typing.DecimalProperties(from)
	return to.Kind.IsFloat() || to.Kind == datum.Decimal && to.Precision-to.Scale >= digits
}

// ChargedCast returns x in a form that pays for its cast to a type.
func (c *Builder) ChargedCast(x Operand, to datum.Type) Operand {
	if price := datum.CastPrice(x.Type.Kind, to); price != nil && !x.Type.Equal(to) {
		return c.Charged(x, price)
	}
	return x
}

// Marks records the rules that an expression depends on.
type Marks struct {
	Dates bool // it casts texts of rows to dates or timestamps
	Casts bool // it has a cast of datum/owncast.go, or sqrt
	Exact bool // it depends on the rules of datum/exactcast.go
	Truth bool // it is a filter that takes a number or a text as a condition
	View  bool // see UsesViewFunctions
	Rich  int  // see UsesRichTypes

	Since feature.Version // see Program.Since

	Documents []*[]datum.Value // see withDocuments
}

// casting returns the options of a cast, and notes whether the expression depends on them.
func (c *Builder) casting(x Operand, to datum.Type) datum.CastOptions {
	c.Marks.Casts = c.Marks.Casts || datum.HasOwnCast(x.Type, to)
	c.Marks.Exact = c.Marks.Exact || needsExactCast(x, to)
	return datum.CastOptions{Own: !c.PlainCasts, Exact: !c.Inexact, ZoneHistory: c.View}
}
