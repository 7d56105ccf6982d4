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
)

// patcher makes the Patch mutations for a SET clause.
type patcher struct {
	*statement
	table    *catalog.Table
	places   []int           // indexes of the columns that are set
	values   []expr.Node     // their values, with parameters bound
	programs []*expr.Program // values, compiled
	where    expr.Node       // evaluated when the patch is applied; nil for all rows
	filter   expr.Filter     // where, compiled
	keys     bool            // columns of the key may be set
	budget   *meter.Budget   // for compiling values; nil until the first one

	// computed has the columns that are set to DEFAULT and have a sequence, an expression or a local default.
	computed []int
	source   drafting.Numbers

	calls *conflictCalls // may be nil

	mayExtend bool // it is DO UPDATE in PostgreSQL's dialect, which cannot become a search
	extends   bool // a value needs extended
}

// newPatcher checks a SET clause and a condition for a table. With excluded, expressions may use
// excluded.column.
func newPatcher(s *statement, t *catalog.Table, sets []parse.Set, where expr.Node, excluded bool) (*patcher, error) {
	p := &patcher{statement: s, table: t, mayExtend: excluded && s.Translated}
	for _, set := range sets {
		p.keys = excluded && mayMove(t, set.Column)
		if err := p.add(set, excluded); err != nil {
			return nil, err
		}
	}
	var err error
	if p.where, p.filter, err = s.condition(t, where, excluded); err != nil {
		return nil, err
	}
	return p, nil
}

func (p *patcher) add(set parse.Set, excluded bool) error {
	s := p.table.Schema()
	place, err := p.place(set)
	if err != nil {
		return err
	}
	n := set.Value
	if c := &s.Columns[place]; n == nil && (c.Sequence() != "" || c.Generated != nil || p.Defaults.Of(c) != nil) {
		p.computed, p.source = append(p.computed, place), p.numbers()
		return nil
	}
	if n == nil {
		n = defaultNode(s.Columns[place])
	}
	fields := fieldsOf(p.table, excluded)
	bound, err := expr.Bind(p.Widen(n, fields), p.Params)
	if err != nil {
		return err
	}
	t := s.Columns[place].Type
	bound = expr.ForColumn(bound, t)
	program, err := p.check(place, bound, fields, set.Position)
	if err != nil {
		return err
	}
	if readsDay(program.Type(), t) && len(program.Columns()) > 0 || datum.HasOwnCast(program.Type(), t) ||
		t.HoldsJSONB() && datum.HasExactCast(program.Type(), t) {
		// A value without a cast is converted at apply as the first release did it, which accepts
		// '1/2/24' as a date and rounds 0.575 to 0.57.
		bound = expr.Cast{X: bound, Type: t.Plain()}
		if program, err = p.check(place, bound, fields, set.Position); err != nil {
			return err
		}
	}
	p.places, p.values, p.programs = append(p.places, place), append(p.values, bound), append(p.programs, program)
	return nil
}

// place returns the index of the column that set changes.
func (p *patcher) place(set parse.Set) (int, error) {
	s := p.table.Schema()
	place, ok := s.Column(set.Column)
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

// check compiles an assignment, and evaluates it if it is constant, so that errors are found before
// anything is proposed.
func (p *patcher) check(place int, n expr.Node, fields []datum.Field, position int) (*expr.Program, error) {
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
	if err == nil {
		err = cmp.Or(program.Misread(), p.checkRichTypes(program))
	}
	if err != nil || len(program.Columns()) > 0 {
		return program, p.Locate(err)
	}
	c := p.table.Schema().Columns[place]
	v, err := program.Eval(datum.Values(nil))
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
	return program, call.At(err, position)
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

// condition binds the parameters of a WHERE clause and compiles it.
func (s *statement) condition(t *catalog.Table, where expr.Node, excluded bool) (expr.Node, expr.Filter, error) {
	fields := fieldsOf(t, excluded)
	fixed, err := s.Fix(s.Widen(where, fields))
	if err != nil {
		return nil, nil, err
	}
	filter, err := expr.CompileWhere(fixed, fields)
	if excluded && s.Translated && needsQuery(err) {
		fixed = extended(fixed)
		filter, err = expr.CompileWhere(fixed, fields)
	}
	if err == nil {
		err = cmp.Or(filter.Misread(), s.checkRichTypes(filter...))
	}
	return fixed, filter, s.Locate(err)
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
	if p.where != nil {
		out.Where = p.filter.ToStore(p.replaceExcluded(p.where, row))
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
