package write

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write/compiled"
)

// patcher makes the Patch mutations for a SET clause.
type patcher struct {
	*statement
	table    *catalog.Table
	places   []int           // indexes of the columns that are set
	values   []expr.Node     // their values, with parameters bound
	programs []*expr.Program // values, compiled
	filter   compiled.Filter // evaluated when the patch is applied
	keys     bool            // columns of the key may be set
	budget   *meter.Budget   // for compiling values; nil until the first one

	// computed has the columns that are set to DEFAULT and have a sequence, an expression or a local default.
	computed []int
	source   drafting.Numbers

	calls *conflictCalls // may be nil

	mayExtend bool // it is DO UPDATE in PostgreSQL's dialect, which cannot become a search
	extends   bool // a value needs extended
}

// keptPatch has what a prepared statement keeps of SET and WHERE. Both fields may be nil.
type keptPatch struct {
	sets  []assignment
	where *compiled.Condition
}

// newPatcher checks a SET clause and a condition for a table. With excluded, expressions may use
// excluded.column.
func newPatcher(s *statement, t *catalog.Table, sets []parse.Set, where expr.Node, kept keptPatch, excluded bool) (*patcher, error) {
	p := &patcher{statement: s, table: t, mayExtend: excluded && s.Translated}
	for i, set := range sets {
		a := assignmentOf(kept.sets, i, set)
		p.keys = excluded && (a == nil || t.Schema().IsKey(a.place)) && mayMove(t, set.Column)
		if err := p.add(set, a, excluded); err != nil {
			return nil, err
		}
	}
	var err error
	if p.filter, err = s.condition(t, where, kept.where, excluded); err != nil {
		return nil, err
	}
	return p, nil
}

// add adds an assignment. kept may be nil.
func (p *patcher) add(set parse.Set, kept *assignment, excluded bool) error {
	place, err := p.place(set, kept)
	if err != nil {
		return err
	}
	n, c := set.Value, &p.table.Schema().Columns[place]
	if n == nil && (c.Sequence() != "" || c.Generated != nil || p.Defaults.Of(c) != nil) {
		p.computed, p.source = append(p.computed, place), p.numbers()
		return nil
	}
	if n == nil {
		n = defaultNode(*c)
	}
	fields := func() []datum.Field { return fieldsOf(p.table, excluded) }
	program, ok := p.keptValue(kept, c.Type, n, fields)
	if ok && p.check(c, program, set.Position) == nil {
		n, err = expr.Bind(program.Node(), p.Params)
	} else if n, err = expr.Bind(p.Widen(n, fields()), p.Params); err == nil {
		n, program.Program, err = p.forColumn(c.Type, n, func(n expr.Node) (*expr.Program, error) { return p.compile(c, n, fields(), set.Position) })
	}
	if err == nil {
		p.places, p.values, p.programs = append(p.places, place), append(p.values, n), append(p.programs, program.Program)
	}
	return err
}

// keptValue returns the program of an assignment, which may be nil, for a column of type t. See compiled.Expression.For.
func (s *statement) keptValue(kept *assignment, t datum.Type, n expr.Node, fields func() []datum.Field) (_ compiled.Program, ok bool) {
	if kept == nil {
		return compiled.Program{}, false
	}
	return kept.For(s.Call, n, fields, func(n expr.Node, fields []datum.Field) (expr.Node, *expr.Program, error) {
		return s.forColumn(t, n, func(n expr.Node) (*expr.Program, error) { return expr.Compile(n, fields) })
	})
}

// constantFor returns a function that evaluates the value of an item of SET that reads no column of t. Each
// call generates new IDs.
func (s *statement) constantFor(t *catalog.Table, place int, n expr.Node, kept *assignment) func() (datum.Value, error) {
	to := t.Schema().Columns[place].Type
	if p, ok := s.keptValue(kept, to, n, t.Fields); ok {
		return func() (datum.Value, error) {
			p.Redraw(s.Call)
			return p.Eval(p.Over(nil))
		}
	}
	n = expr.ForColumn(n, to)
	return func() (datum.Value, error) {
		s.Compilations.Add(1)
		return s.Constant(n)
	}
}

// forColumn compiles a value for a column of type t, with the casts that it needs.
func (s *statement) forColumn(t datum.Type, n expr.Node, compile func(expr.Node) (*expr.Program, error)) (expr.Node, *expr.Program, error) {
	s.Compilations.Add(1)
	n = expr.ForColumn(n, t)
	program, err := compile(n)
	if err != nil {
		return nil, nil, err
	}
	if s.keepsFloatDigits(program.Type().Kind, t) && !expr.Calls(n, funckind.Random) {
		n = floatDigitsOf(n, t)
		program, err = compile(n)
	} else if readsDay(program.Type(), t) && len(program.Columns()) > 0 || datum.HasOwnCast(program.Type(), t) ||
		t.HoldsJSONB() && datum.HasExactCast(program.Type(), t) {
		// A value without a cast is converted at apply as the first release did it, which accepts
		// '1/2/24' as a date and rounds 0.575 to 0.57.
		n = expr.Cast{X: n, Type: t.Plain()}
		program, err = compile(n)
	}
	return n, program, err
}

// place returns the index of the column that set changes. kept may be nil.
func (p *patcher) place(set parse.Set, kept *assignment) (place int, _ error) {
	s, ok := p.table.Schema(), kept != nil && kept.place >= 0
	if ok {
		place = kept.place
	} else {
		place, ok = s.Column(set.Column)
	}
	switch {
	case !ok:
		return 0, call.UnknownColumn(s.Fields(), set.Column, set.Position)
	case slices.Contains(s.Key, place) && !p.keys && p.fires == nil:
		return 0, problem.New(problem.Unsupported, "column %q is part of the key and cannot be set", set.Column).At(set.Position).
			WithHint("delete the row and insert it under its new key")
	case slices.Contains(p.places, place), slices.Contains(p.computed, place):
		return 0, problem.New(problem.DuplicateColumn, "column %q is set twice", set.Column).At(set.Position)
	case set.Value != nil || set.Beyond || set.Of > 0:
		return place, call.At(drafting.CheckAssignable(&s.Columns[place]), set.Position)
	}
	return place, nil
}

// readsDay reports whether a cast reads texts, also those in lists and in JSON, as dates or
// timestamps.
func readsDay(from, to datum.Type) bool {
	switch {
	case from.Kind == datum.List && to.Kind == datum.List:
		return readsDay(*from.Elem, *to.Elem)
	case from.Kind == datum.JSON && to.Kind == datum.List:
		return readsDay(from, *to.Elem)
	}
	written := from.Kind == datum.Text || from.Kind == datum.JSON
	return written && (to.Kind == datum.Date || to.Kind == datum.Timestamp || to.Kind == datum.TimestampTZ)
}

// compile compiles and checks a value whose parameters are bound.
func (p *patcher) compile(c *row.Column, n expr.Node, fields []datum.Field, position int) (*expr.Program, error) {
	fixed, err := p.FixCalls(n)
	if err != nil {
		return nil, err
	}
	if p.budget == nil {
		p.budget = meter.DefaultBudget()
	}
	program, err := expr.CompileWithin(p.budget, fixed, fields)
	if p.mayExtend && needsQuery(err) {
		p.extends = true
		program, err = expr.CompileWithin(p.budget, extended(fixed), fields)
	}
	if err != nil {
		return nil, p.Locate(err)
	}
	return program, p.check(c, compiled.Program{Program: program}, position)
}

// check evaluates a value if it is constant, so that errors are found before anything is proposed.
func (p *patcher) check(c *row.Column, program compiled.Program, position int) error {
	if err := cmp.Or(program.Misread(), p.checkRichTypes(program.Program)); err != nil || program.ReadsRow() {
		return p.Locate(err)
	}
	v, err := program.Eval(program.Over(datum.Values(nil)))
	if err == nil {
		v, err = datum.CastInput(v, c.Type)
	}
	if problem.Is(err, problem.InvalidValue) || problem.Is(err, problem.OutOfRange) {
		err = datum.InColumn(c.Name, err)
	}
	// PostgreSQL refuses NULL only if the statement finds a row, which it quotes. Apply does the same.
	if err == nil && v.IsNull() && c.NotNull && p.fires == nil && (!p.Translated || p.keys) {
		err = rejection.NullAssigned(p.table, c.Name, nil)
	}
	return call.At(err, position)
}

// extended returns an expression of DO UPDATE, whose calls are fixed, with all immutable functions.
func extended(n expr.Node) expr.Node { return expr.Extend(expr.WithLocalZones(n)) }

// checkRichTypes refuses expressions that some nodes could not apply. UPDATE and DELETE then become searches.
func (s *statement) checkRichTypes(programs ...*expr.Program) error {
	for _, p := range programs {
		since := p.Since()
		if p.UsesViewFunctions() {
			since = max(since, feature.Conversions)
		}
		if since != feature.None && !s.Writer.Has(since) {
			return problem.New(problem.Unsupported, "this use of a function needs feature version %d on all nodes", since)
		}
	}
	if !slices.ContainsFunc(programs, (*expr.Program).UsesRichTypes) || s.Writer.Has(feature.Transactions) {
		return nil
	}
	return problem.New(problem.Unsupported, "this use of JSONB or INTERVAL needs feature version %d on all nodes", feature.Transactions)
}

// fieldsOf returns the columns that expressions for a table may use. The caller must not modify them.
func fieldsOf(t *catalog.Table, excluded bool) []datum.Field {
	fields := slices.Clip(t.Fields())
	if excluded {
		for _, c := range t.Fields() {
			fields = append(fields, datum.Field{Name: parse.ExcludedPrefix + c.Name, Type: c.Type})
		}
	}
	return fields
}

// defaultNode returns the expression that DEFAULT means for a column.
func defaultNode(c row.Column) expr.Node {
	switch {
	case c.Default == nil:
		return expr.Literal{}
	case builtin.FunctionKindOf(c.Default.Func) == funckind.Caller && c.Type.Kind != datum.Text:
		return expr.Cast{X: c.Default.Call(), Type: c.Type}
	case c.Default.Func != "":
		return c.DefaultCall()
	}
	v, _, err := datum.DecodeValue(c.Default.Literal)
	if err != nil {
		return expr.Literal{}
	}
	return expr.Literal{Value: v}
}

// keptFilter is condition with the programs of earlier executions. See compiled.Condition.For.
func (s *statement) keptFilter(t *catalog.Table, kept *compiled.Condition, excluded bool) (_ compiled.Filter, ok bool) {
	key := t.Schema().Key
	if excluded { // the row is known
		key = nil
	}
	compile := func(n expr.Node, fields []datum.Field) (expr.Node, *expr.Program, error) {
		s.Compilations.Add(1)
		program, err := expr.CompileFilter(n, fields)
		return n, program, err
	}
	return kept.For(s.Call, func() []datum.Field { return fieldsOf(t, excluded) }, key, compile)
}

// condition binds the parameters of a WHERE clause and compiles it. kept may be nil.
func (s *statement) condition(t *catalog.Table, where expr.Node, kept *compiled.Condition, excluded bool) (compiled.Filter, error) {
	if f, ok := s.keptFilter(t, kept, excluded); ok {
		return f, s.checkRichTypes(f.Filter...)
	}
	s.Compilations.Add(1)
	fields := fieldsOf(t, excluded)
	fixed, err := s.Fix(s.Widen(where, fields))
	if err != nil {
		return compiled.Filter{}, err
	}
	filter, err := expr.CompileWhere(fixed, fields)
	if excluded && s.Translated && needsQuery(err) {
		fixed = extended(fixed)
		filter, err = expr.CompileWhere(fixed, fields)
	}
	if err == nil {
		err = cmp.Or(filter.Misread(), s.checkRichTypes(filter...))
	}
	return compiled.FilterOf(fixed, filter), s.Locate(err)
}

// patch returns the mutation that applies the SET clause to the row with the key of m. row has the
// values for excluded.column, and is nil if there are none.
func (p *patcher) patch(m mutation.Mutation, row []datum.Value) (_ mutation.Mutation, err error) {
	if p.calls != nil {
		if p, err = p.withResults(&m, row); err != nil {
			return m, err
		}
	}
	out := mutation.Mutation{
		Op: mutation.Patch, Partition: m.Partition, Schema: m.Schema, Key: m.Key,
		Version: mutation.AnyVersion, Miss: mutation.Skip,
	}
	for i, place := range p.places {
		n, err := p.FixCalls(p.replaceExcluded(p.values[i], row))
		if err != nil {
			return out, err
		}
		if p.extends {
			n = extended(n)
		}
		out.Set = append(out.Set, mutation.Assignment{Column: place, Expr: p.programs[i].ToStore(n)})
	}
	for _, place := range p.computed {
		n, err := p.defaultFor(p.table.Schema().Columns[place], &p.source)
		if err != nil {
			return out, err
		}
		out.Set = append(out.Set, mutation.Assignment{Column: place, Expr: n})
	}
	if p.filter.Where != nil {
		out.Where = p.filter.ToStore(p.replaceExcluded(p.filter.Where, row))
	}
	return out, nil
}

func (p *patcher) replaceExcluded(n expr.Node, row []datum.Value) expr.Node {
	if row == nil {
		return n
	}
	s := p.table.Schema()
	return expr.Rewrite(n, func(n expr.Node) expr.Node {
		c, ok := n.(expr.Column)
		if !ok {
			return n
		}
		name, ok := strings.CutPrefix(c.Name, parse.ExcludedPrefix)
		if !ok {
			return n
		}
		place, ok := s.Column(name)
		if !ok {
			return n
		}
		return expr.Cast{X: expr.Literal{Value: row[place]}, Type: s.Columns[place].Type}
	})
}
