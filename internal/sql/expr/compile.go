package expr

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/suggest"
)

// Field is a column that an expression may name.
type Field struct {
	Name string
	Type Type
}

// Row is a row on which a Program runs. Column returns the value of the i-th of the fields that
// Compile got: NULL, or a value of the field's type. It is called only for the columns that the
// expression needs, and each time it needs them, so it must be cheap.
type Row interface{ Column(i int) Value }

// Values is a Row that is held as a slice.
type Values []Value

// Column returns the i-th value.
func (v Values) Column(i int) Value { return v[i] }

// evalFn computes the value of an operand for a row.
type evalFn func(Row) (Value, error)

// Program is a compiled expression, safe for concurrent use.
type Program struct {
	typ     Type
	eval    evalFn
	columns []int
	limit   *Limit
	misread *problem.Error
	marks   marks

	compiling Cost // what compiling has cost
	fixed     Cost // see meter
	costly    bool // see meter
}

// Cost returns what compiling has cost. Its Bytes bound the memory of the folded constants.
func (p *Program) Cost() Cost { return p.compiling }

// Costly reports whether the program can take more than a few passes over the values of a row.
func (p *Program) Costly() bool { return p.costly }

// Type returns the type of the result. Its kind is Null if the result is always NULL.
func (p *Program) Type() Type { return p.typ }

// Columns returns the indexes of the fields that the program may read, in ascending order.
func (p *Program) Columns() []int { return p.columns }

// Misread returns an error if the expression reads a constant text as another day than its author
// meant: day = '1/2/24' is about a day in the year 1. New statements are refused with this error.
// Stored expressions keep their meaning, because replicas apply them again.
func (p *Program) Misread() error {
	if p.misread == nil {
		return nil
	}
	return p.misread
}

// Eval computes the expression for a row. If the row is from Budget.Over, that Budget pays for it;
// otherwise each call has a default Budget. The error is a *problem.Error (OutOfRange,
// InvalidValue, TooExpensive).
func (p *Program) Eval(row Row) (Value, error) {
	if b, ok := row.(*Budget); ok {
		return b.run(p)
	}
	if p.costly {
		return runAlone(p, row)
	}
	return p.eval(row)
}

// Match reports whether a row satisfies a program of type Bool. As in WHERE, NULL counts as false.
func (p *Program) Match(row Row) (bool, error) {
	if _, budgeted := row.(*Budget); !budgeted && !p.costly { // it saves a call in the hottest path
		v, err := p.eval(row)
		return v.kind == Bool && v.lo != 0, err
	}
	v, err := p.Eval(row)
	return v.kind == Bool && v.lo != 0, err
}

// Bind replaces each parameter $n by params[n-1]. The error is a *problem.Error if there are too
// few params.
func Bind(n Node, params []Value) (Node, error) {
	var failed error
	bound := Rewrite(n, func(n Node) Node {
		if cast, ok := n.(Cast); ok && cast.Type.Kind.IsJSON() {
			cast.X = asDocument(cast.X)
			return cast
		}
		p, ok := n.(Param)
		if !ok {
			return n
		}
		if p.Number < 1 || p.Number > len(params) {
			failed = problem.New(problem.BadRequest, "parameter $%d is not given", p.Number).
				WithHint("the request gives %d values in params", len(params))
			return n
		}
		if p.document {
			return asDocument(Literal{Value: params[p.Number-1]})
		}
		return Literal{Value: occurrence(params[p.Number-1])}
	})
	if failed != nil {
		return nil, failed
	}
	return bound, nil
}

// Compile resolves names, checks types and folds constants. It refuses what it cannot evaluate
// exactly as DuckDB does. The error is a *problem.Error: UnknownColumn, with a hint if a column has
// a similar name, UnknownFunction, TypeMismatch, InvalidValue, Unsupported or TooExpensive.
//
// The program evaluates the operands of AND, OR, CASE and COALESCE from left to right, and no more
// of them than it needs.
func Compile(n Node, fields []Field) (*Program, error) {
	return DefaultBudget().Compile(n, fields)
}

// CompileOutput is Compile for a column of a reply. An integer beyond BIGINT keeps the type
// HUGEINT, where Compile makes a DECIMAL of it. As in the reply of a SELECT, the values of this
// type are of kind BigInt if they fit, else of kind Decimal without digits after the point, else
// text.
func CompileOutput(n Node, fields []Field) (*Program, error) {
	return DefaultBudget().CompileOutput(n, fields)
}

// CompileOutput is the function CompileOutput, but charges b.
func (b *Budget) CompileOutput(n Node, fields []Field) (*Program, error) {
	c := compiler{fields: fields, meter: meter{budget: b}}
	x, err := c.bind(n)
	if err != nil {
		return nil, err
	}
	if x.typ.Kind != hugeInt {
		return b.Compile(n, fields)
	}
	shown := strict1(x, x.typ, func(v Value) (Value, error) { return shownHuge(v.int128()), nil })
	return c.program(shown), nil
}

func shownHuge(u int128) Value {
	if i, ok := u.int64(); ok {
		return IntOf(BigInt, i)
	}
	if fits(u, maxPrecision) {
		return decimalOf(u, 0)
	}
	return TextOf(string(appendInt128(nil, u)))
}

// CompileFilter is Compile for a WHERE clause. The result is cast to Bool, as in DuckDB.
func CompileFilter(n Node, fields []Field) (*Program, error) {
	return DefaultBudget().CompileFilter(n, fields)
}

func (c *compiler) compile(n Node, filter bool) (_ *Program, err error) {
	defer catch(&err)
	var x operand
	before := c.budget.Spent()
	if filter {
		x, err = c.bindFilter(n)
	} else {
		x, err = c.bind(n)
	}
	if err == nil {
		x, err = c.columnKind(x)
	}
	if c.budget.Exceeded() {
		err = c.budget.err()
	}
	if err != nil {
		return nil, err
	}
	p, after := c.program(x), c.budget.Spent()
	p.compiling = Cost{after.Steps - before.Steps, after.Bytes - before.Bytes}
	return p, nil
}

func (c *compiler) program(x operand) *Program {
	slices.Sort(c.columns)
	return &Program{
		typ: x.typ, eval: x.run(), columns: c.columns, limit: x.limit, misread: c.misread, marks: c.marks,
		fixed: c.fixed, costly: c.costly(),
	}
}

// compiler binds one expression.
type compiler struct {
	meter
	fields     []Field
	columns    []int // indexes of the fields that were used so far
	depth      int
	stored     bool // see CompileStored
	local      bool // see CompileLocal
	plainCasts bool // DuckDB's casts, not those of owncast.go
	inexact    bool // without the rules of exactcast.go
	inInput    bool // within a call of postgresInput
	marks      marks
	misread    *problem.Error // of the first text for which Program.Misread has one
}

// operand is an expression whose names and types are resolved, and whose casts are explicit.
type operand struct {
	typ      Type
	eval     evalFn // nil for a constant
	val      Value  // of a constant
	literal  bool   // written as a constant: adapts to the other operand's type
	constant bool
	partial  bool // constant although an operand is not, as in x AND FALSE
	column   int  // index of the field if it is a plain column, else -1
	source   int  // 1 + index of the field whose value it is, maybe in a wider type; 0: none
	whole    bool // that field has integers, while typ has fractions too
	limit    *Limit
	use      *textUse // the node, if it is one
}

// constantOf returns a constant of type t.
func constantOf(v Value, t Type) operand {
	return operand{typ: t, val: v, constant: true, column: -1}
}

// folded returns a constant that was computed from the constants of.
func folded(v Value, t Type, of ...operand) operand {
	x := constantOf(v, t)
	for _, y := range of {
		x.partial = x.partial || y.partial
	}
	return x
}

func computed(t Type, eval evalFn) operand { return operand{typ: t, eval: eval, column: -1} }

// run returns the function that computes x.
func (x operand) run() evalFn {
	if x.constant {
		v := x.val
		return func(Row) (Value, error) { return v, nil }
	}
	return x.eval
}

// static returns x's type in the form that the choice of overloads needs.
func (x operand) static() staticType {
	s := staticType{Type: x.typ}
	if !x.literal {
		return s
	}
	switch k := x.typ.Kind; {
	case k == Text:
		s.lit = stringLit
	case x.val.kind == Null:
	case k == hugeInt:
		s.lit, s.val = intLit, x.val.int128()
	case isInteger(k):
		s.lit, s.val = intLit, int128Of(int64(x.val.lo))
	}
	return s
}

// columnKind casts x if only intermediate results can have its type: the result of a program has a
// type that a column can have.
func (c *compiler) columnKind(x operand) (operand, error) {
	switch k := x.typ.Kind; {
	case k == tinyInt:
		return c.castTo(x, typeOf(SmallInt))
	case k == hugeInt:
		return c.castTo(x, decimalType(maxPrecision, 0))
	}
	for elem := x.typ.Elem; elem != nil; elem = elem.Elem {
		if elem.Kind == tinyInt || elem.Kind == hugeInt {
			return operand{}, problem.New(problem.Unsupported, "lists of %s are not supported", elem)
		}
	}
	return x, nil
}

// bindNode is bind without the limits on depth and cost.
func (c *compiler) bindNode(n Node) (operand, error) {
	switch n := n.(type) {
	case Literal:
		return c.bindLiteral(n)
	case *textUse:
		x, err := c.bindLiteral(Literal{Value: n.text})
		x.use = n
		return x, err
	case Column:
		return c.bindColumn(n)
	case Param:
		return operand{}, problem.New(problem.BadRequest, "parameter $%d is not given", n.Number)
	case Unary:
		return c.bindUnary(n)
	case Binary:
		return c.bindBinary(n)
	case In:
		return c.bindIn(n)
	case Between:
		return c.bindBetween(n)
	case Case:
		return c.bindCase(n)
	case Cast:
		return c.bindCast(n)
	case Call:
		return c.bindCall(n)
	case Array:
		return c.bindArray(n)
	case Probe:
		return c.bindProbe(n)
	}
	return operand{}, problem.New(problem.Unsupported, "this kind of expression is not supported")
}

func (c *compiler) bindAll(ns []Node) ([]operand, error) {
	xs := make([]operand, len(ns))
	for i, n := range ns {
		var err error
		if xs[i], err = c.bind(n); err != nil {
			return nil, err
		}
	}
	return xs, nil
}

func (c *compiler) bindTwo(l, r Node) (a, b operand, err error) {
	if a, err = c.bind(l); err == nil {
		b, err = c.bind(r)
	}
	return a, b, err
}

// bindLiteral gives a constant the type that DuckDB gives its SQL text: 5 is an INTEGER, larger
// whole numbers are BIGINT or HUGEINT, and 0.5 is DECIMAL(2,1).
func (c *compiler) bindLiteral(n Literal) (operand, error) {
	v := n.Value
	t := TypeOf(v)
	switch {
	case isInteger(v.kind):
		v = integerLiteral(int128Of(int64(v.lo)))
		t = typeOf(v.kind)
	case v.kind == List:
		t = c.listLiteralType(v)
	case v.kind == Decimal && wholeLiteral(v):
		v, t = hugeOf(v.int128()), typeOf(hugeInt)
	case v.kind == Decimal && t.Precision == t.Scale && t.Precision < maxPrecision:
		t.Precision++
	}
	x := constantOf(v, t)
	x.literal = true
	return x, nil
}

func (c *compiler) bindColumn(n Column) (operand, error) {
	i := c.find(n.Name)
	if i < 0 {
		return operand{}, c.unknownColumn(n.Name)
	}
	if !slices.Contains(c.columns, i) {
		c.columns = append(c.columns, i)
	}
	x := computed(c.fields[i].Type.Plain(), func(row Row) (Value, error) { return row.Column(i), nil })
	x.column, x.source = i, i+1
	if c.inInput && x.typ.HoldsJSONB() {
		return c.inputDocument(x), nil
	}
	return x, nil
}

// find returns the index of the field called name, or -1. It prefers an exact match, then ignores
// case as DuckDB does.
func (c *compiler) find(name string) int {
	for i := range c.fields {
		if c.fields[i].Name == name {
			return i
		}
	}
	for i := range c.fields {
		if strings.EqualFold(c.fields[i].Name, name) {
			return i
		}
	}
	return -1
}

func (c *compiler) unknownColumn(name string) error {
	p := problem.New(problem.UnknownColumn, "column %q does not exist", shorten(name)).About(shorten(name))
	names := make([]string, len(c.fields))
	for i, f := range c.fields {
		names[i] = f.Name
	}
	if near := suggest.Closest(name, names); near != "" {
		return p.WithHint("did you mean %q?", near)
	}
	return p
}

func (c *compiler) bindCast(n Cast) (operand, error) {
	if !n.Type.Valid() {
		return operand{}, problem.New(problem.Unsupported, "cannot cast to %s", n.Type)
	}
	if n.Type.Kind == Blob && !c.plainCasts {
		n.X, _ = joiningBytes(n.X)
	}
	x, err := c.bind(n.X)
	if err != nil {
		return operand{}, err
	}
	if n.Type, err = resolveEnum(n.Type, c.fields); err != nil {
		return operand{}, err
	}
	if n.Type.IsRich() {
		c.marks.rich++
	}
	err = castable(x.typ, n.Type)
	switch from, to := x.typ, n.Type; {
	case problem.Is(err, problem.TypeMismatch) && n.Try && to.Kind == List && !c.inexact:
		c.marks.exact = true
		return fold1(x, to, func(v Value) (Value, error) { return withNullElements(v, to), nil }), nil
	case problem.Is(err, problem.TypeMismatch) && n.Try:
		return fold1(x, to, func(Value) (Value, error) { return Value{}, nil }), nil
	case err != nil:
		return operand{}, err
	case n.Try:
		refuse, how := c.refusal(x, to), c.casting(x, to)
		return fold1(c.chargedCast(x, to), to, func(v Value) (Value, error) {
			if !how.exact && refuse(v) != nil {
				return Value{}, nil //nolint:nilerr // that is what TRY_CAST is for
			}
			return tryCast(v, from, to, how)
		}), nil
	}
	c.noteMisread(x, n.Type)
	return c.convert(x, n.Type), nil
}

// castTo adds an implicit cast. A literal is cast at once, and the error if that fails is returned.
func (c *compiler) castTo(x operand, to Type) (operand, error) {
	if err := castable(x.typ, to); err != nil {
		return operand{}, err
	}
	if !x.literal {
		return c.convert(x, to), nil
	}
	if err := c.budget.Spend(CastCost(x.val, to)); err != nil {
		return operand{}, err
	}
	if document, ok := x.val.Document(); ok && to.Kind.IsJSON() {
		c.marks.documents = append(c.marks.documents, x.val.list)
		return c.convert(folded(document, typeOf(JSON), x), to), nil
	}
	if x.use != nil {
		x.val = x.use.castTo(to)
	}
	v, err := castMode(x.val, x.typ, to, c.casting(x, to))
	if err != nil {
		return operand{}, err
	}
	if to.Kind == Interval {
		if _, plain := parseInterval(x.val.str); !plain || x.val.kind != Text {
			c.marks.rich++
		}
	}
	c.noteMisread(x, to)
	return folded(v, to, x), nil
}

// noteMisread notes a literal that is cast to a date which its author did not mean.
func (c *compiler) noteMisread(x operand, to Type) {
	if x.literal && x.val.kind == Text && c.misread == nil {
		c.misread = CheckCast(x.val.str, to)
	}
	if x.literal && (x.val.kind == JSON || x.val.kind == List) && c.misread == nil && !c.plainCasts {
		c.misread = problem.As(checkYears(x.val, to))
	}
}

// refusal returns a function that refuses those values of x that only stored expressions cast to a
// date or timestamp.
func (c *compiler) refusal(x operand, to Type) func(Value) error {
	from := x.typ
	if from.Kind == JSON && holdsDates(to) && !c.plainCasts {
		c.marks.casts = true
		return func(v Value) error { return checkYears(v, to) }
	}
	if from.Kind == Text && to.Kind == List && !c.inexact {
		return func(v Value) error { return checkYears(v, to) }
	}
	for from.Kind == List && to.Kind == List && from.Elem != nil && to.Elem != nil {
		from, to = *from.Elem, *to.Elem
	}
	if from.Kind != Text || to.Kind != Date && !isTimestamp(to.Kind) {
		return func(Value) error { return nil }
	}
	c.marks.dates = c.marks.dates || !x.constant
	if c.stored {
		return func(Value) error { return nil }
	}
	return func(v Value) error { return checkTexts(v, to) }
}

// checkTexts is CheckCast for a text, or for each one in a list.
func checkTexts(v Value, t Type) error {
	if v.kind == List {
		for _, e := range *v.list {
			if err := checkTexts(e, t); err != nil {
				return err
			}
		}
	}
	if p := CheckCast(v.str, t); v.kind == Text && p != nil {
		return p
	}
	return nil
}

// convert adds a cast that is known to exist.
func (c *compiler) convert(x operand, to Type) operand {
	from := x.typ
	if from.Equal(to) {
		x.literal = false
		return x
	}
	refuse, how := c.refusal(x, to), c.casting(x, to)
	y := fold1(c.chargedCast(x, to), to, func(v Value) (Value, error) {
		r, err := castMode(v, from, to, how)
		if err == nil {
			err = refuse(v)
		}
		if err != nil && x.column >= 0 {
			err = InColumn(c.fields[x.column].Name, err)
		}
		return r, err
	})
	switch {
	case x.whole:
	case widens(from, to):
		y.source = x.source
	case isInteger(from.Kind) && hasFractions(from, to):
		y.source, y.whole = x.source, true
	}
	return y
}

func (c *compiler) castAll(xs []operand, to Type) error {
	for i := range xs {
		var err error
		if xs[i], err = c.castTo(xs[i], to); err != nil {
			return err
		}
	}
	return nil
}
