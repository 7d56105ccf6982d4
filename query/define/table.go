package define

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/funckind"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/pgeval"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/describe/dump"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// CreateTable runs CREATE TABLE.
func (e *Engine) CreateTable(ctx context.Context, of call.Statement, once write.Once, st parse.CreateTable) (result.Summary, error) {
	s := e.begin(of, once)
	st = s.withFoldedKey(st)
	def, err := s.definition(ctx, st)
	if err != nil {
		return result.Summary{}, err
	}
	sum, err := s.Alter(ctx, s.binder().Resuming(func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if st.IfNotExists && c.HasTable(def.Namespace, def.Name) && authorize.For(c, s.Caller).SeesName(def.Namespace, def.Name) {
			return nil, nil
		}
		return s.createWithGenerated(ctx, c, def, st)
	}))
	sum.Warnings = warningsOf(def)
	return sum, err
}

// warningsOf returns what a definition probably does not do as its author expects.
func warningsOf(def *catalog.Table) []string {
	if def.Kind != catalog.Stream || len(def.Schema().Key) == 0 {
		return nil
	}
	return []string{"the primary key of the stream " + def.QualifiedName() + " is not unique: it only chooses the partition of a row"}
}

// create makes the mutations that create a table, which belongs to the caller.
func (s *statement) create(ctx context.Context, c *catalog.Catalog, def *catalog.Table, name parse.TableName) ([]mutation.Mutation, error) {
	if err := s.MayCreateIn(c, def.Namespace); err != nil {
		return nil, err
	}
	s.engine.options.DefaultHistory(def)
	if err := s.engine.options.Require(ctx, &def.Options); err != nil {
		return nil, err
	}
	if err := cmp.Or(validate.Group(c, def.Group), s.prepareTopic(ctx, c, nil, def)); err != nil {
		return nil, err
	}
	s.place(c, def)
	a := ddl.Alter(def)
	if _, err := s.inheritChecks(ctx, c, a); err != nil {
		return nil, err
	}
	if o, _ := c.Types().UserType(def.Namespace, def.Name); o != nil && o.Kind == catalog.CompositeObject {
		return nil, problem.New(problem.DuplicateTable, "relation %q already exists", def.Name)
	} else if o != nil {
		return nil, problem.New(problem.DuplicateObject, "type %q already exists", def.Name)
	}
	t, all, err := ddl.Edit(c).CreateTable(a.Table(), s.Now)
	if err != nil {
		return nil, call.At(err, name.Position)
	}
	owner, err := s.Owner()
	if err != nil {
		return nil, err
	}
	claims, err := s.topicNames().Claim(ctx, c, t, owner)
	if err != nil {
		return nil, call.At(err, name.Position)
	}
	return s.OwnedByCaller(c, t.Object(), append(all, claims...))
}

// definition makes a table's definition of a CREATE TABLE.
func (s *statement) definition(ctx context.Context, st parse.CreateTable) (*catalog.Table, error) {
	def := &catalog.Table{
		Namespace: s.NamespaceOf(st.Table), Name: st.Table.Name, Kind: catalog.Shared,
	}
	for _, o := range st.Options {
		if o.Name == dump.KeyOption {
			if len(st.Key) > 0 && !slices.Equal(st.Key, option.Names(o)) {
				return nil, option.Invalid(o, "the columns of PRIMARY KEY")
			}
			st.Key = option.Names(o)
		} else if err := s.engine.options.Set(def, o); err != nil {
			return nil, err
		}
	}
	def.Tuning.Unlogged = s.Unlogged && s.recordsTuning()
	s.setParameters(&def.Tuning, st.Options, false)
	if def.Kind == catalog.Events {
		def.Partitions = cmp.Or(def.Partitions, 1) // one partition orders all events
		option.KeepEvents(def)
		if err := s.Writer.Require(ctx, feature.DerivedTables, "an event table"); err != nil {
			return nil, err
		}
	}
	def.Partitions = cmp.Or(def.Partitions, s.engine.Partitions)
	schema, err := s.schema(st)
	if err != nil {
		return nil, err
	}
	if len(schema.Key) == 0 && (def.Kind == catalog.Shared || def.Kind == catalog.User) {
		schema = catalog.WithHiddenKey(schema)
	}
	if def.Kind == catalog.User {
		schema = catalog.WithUserColumn(schema)
	}
	for i, name := range def.Options.PartitionBy {
		def.Options.PartitionBy[i] = schema.Spelling(name)
	}
	if err := checkHasColumns(schema, s.Writer.Has(feature.Routines)); err != nil {
		return nil, err
	}
	def.Versions = []*row.Schema{schema}
	a := ddl.Alter(def)
	for _, check := range st.Checks {
		c, err := s.constraint(def, schema, check)
		if err != nil {
			return nil, err
		}
		if check.Name == "" {
			c.Name = a.FreeName(c.Name)
		}
		if err := a.AddCheck(c); err != nil {
			return nil, call.At(err, check.Position)
		}
	}
	return a.Table(), nil
}

// checkHasColumns refuses a table that has only its hidden key, unless that is allowed.
func checkHasColumns(s *row.Schema, allowed bool) error {
	if n := len(s.Columns); allowed || n == 0 || !catalog.IsHiddenKey(&s.Columns[n-1]) {
		return nil
	}
	return problem.New(problem.InvalidDefinition, "a table without columns")
}

func (s *statement) schema(st parse.CreateTable) (*row.Schema, error) {
	schema := &row.Schema{Version: 1}
	for i, c := range st.Columns {
		if slices.ContainsFunc(st.Columns[:i], func(o parse.ColumnDef) bool { return strings.EqualFold(o.Name, c.Name) }) {
			return nil, problem.New(problem.DuplicateColumn, "column %q appears twice", c.Name).At(c.Position)
		}
		var err error
		if c.Type, err = s.columnType(c.Type); err != nil {
			return nil, err
		}
		def, err := s.columnDefault(c)
		if err != nil {
			return nil, call.At(err, c.Position)
		}
		schema.Columns = append(schema.Columns, row.Column{
			ID: uint32(i + 1), Name: c.Name, Type: c.Type, NotNull: c.NotNull, Default: def, Spelling: s.spelling(c), Trimmed: s.trims(c),
		})
	}
	for _, name := range st.Key {
		place, ok := schema.Column(name)
		if !ok {
			return nil, call.UnknownColumn(schema.Fields(), name, parse.Locate(s.Text, name))
		}
		schema.Key = append(schema.Key, place)
	}
	return schema, nil
}

// spelling returns the row.Column.Spelling of a column.
func (s *statement) spelling(c parse.ColumnDef) string {
	if c.Type.WithoutDomain().Alias.Is(&datum.Alias{Name: "bpchar"}) {
		return "bpchar"
	}
	if !s.Translated || !s.Writer.Has(feature.Transactions) || c.Spelling == datum.Microseconds && !s.Writer.Has(feature.Routines) {
		return ""
	}
	return c.Spelling
}

// expressionDefault returns the default of a column if it is valid and depends on the time, random
// values or the session, but not on the caller's token.
func (s *statement) expressionDefault(c parse.ColumnDef) *row.Default {
	if c.Source.HasFunctions() && c.Source.Called && s.Writer.Has(feature.Routines) {
		return &row.Default{Func: row.Expression, Expr: expr.Encode(expr.Call{Name: pgeval.CalledDefault})}
	}
	c.Default = expr.Extend(c.Default)
	if expr.Calls(c.Default, funckind.Caller) {
		return s.sessionDefault(c)
	}
	if !expr.Calls(c.Default, funckind.Clock) && !expr.Calls(c.Default, funckind.Random) {
		return nil
	}
	if s.Writer.Has(feature.Routines) {
		c.Default = expr.RenameCalls(c.Default, "random", pgeval.Random)
	}
	n, err := s.FixCalls(expr.Cast{X: c.Default, Type: c.Type.Plain()})
	if _, failed := expr.Constant(n); err != nil || failed != nil {
		return nil
	}
	return &row.Default{Func: row.Expression, Expr: expr.Encode(expr.Rewrite(c.Default, s.ResolveCast))}
}

// sessionDefault is expressionDefault for a default that reads the session. Only its type can be checked.
func (s *statement) sessionDefault(c parse.ColumnDef) *row.Default {
	n, err := s.FixCalls(expr.Rewrite(c.Default, func(n expr.Node) expr.Node {
		if f, ok := n.(expr.Call); ok && builtin.FunctionKindOf(f.Name) == funckind.Caller {
			if _, _, err := (expr.Session{}).Call(f); err == nil {
				return expr.Cast{X: expr.Literal{}, Type: datum.Type{Kind: datum.Text}}
			}
		}
		return n
	}))
	_, failed := expr.Compile(expr.Cast{X: n, Type: c.Type.Plain()}, nil)
	if err != nil || failed != nil || expr.CallsNamed(c.Default, builtin.ClaimFunction, "current_role") {
		return nil
	}
	return &row.Default{Func: row.Expression, Expr: expr.Encode(expr.Rewrite(c.Default, s.ResolveCast))}
}

// ownDefault reads a DEFAULT: a constant expression, or one that the proposer evaluates for each row.
func (s *statement) ownDefault(c parse.ColumnDef) (*row.Default, error) {
	if c.Default == nil || isGenerated(c) { // see generator
		return nil, nil //nolint:nilnil // no default is not an error
	}
	if d := cmp.Or(functionDefault(c), s.expressionDefault(c)); d != nil {
		if d.Func == builtin.CurrentUserFunction && !s.Writer.Has(feature.Conversions) {
			d.Func = "current_user_id" // earlier releases have one function for both
		}
		d.Source = s.source(c.Source)
		return d, nil
	}
	v, err := expr.Input(meter.DefaultBudget(), expr.ForColumn(expr.Rewrite(c.Default, s.ResolveCast), c.Type))
	if err != nil && s.Translated {
		if p, failed := expr.CompileLocal(expr.Extend(c.Default), nil); failed == nil { // it may need the session's time zone
			v, err = p.Eval(datum.Values(nil))
		}
	}
	err = parse.ExplainSelectOnly(expr.InDefault, s.Text, err)
	if problem.Is(err, problem.UnknownColumn) {
		hint := "a default cannot depend on its row: write GENERATED ALWAYS AS (expression) STORED"
		if _, word := c.Default.(expr.Column); word {
			hint = "a text is written in single quotes"
		}
		return nil, problem.New(problem.InvalidDefinition, "the default of column %q names another column", c.Name).WithHint("%s", hint)
	}
	if err == nil {
		v, err = datum.CastInput(v, c.Type)
	}
	if err != nil {
		return nil, datum.InColumn(c.Name, err)
	}
	if v.IsNull() {
		return nil, nil //nolint:nilnil // DEFAULT NULL is none
	}
	literal, err := s.literal(v)
	if err != nil {
		return nil, datum.InColumn(c.Name, err)
	}
	return &row.Default{Literal: literal, Source: s.source(c.Source)}, nil
}

// functionDefault returns the default of a column if it is a function, else nil. A function of the
// caller may be cast to the type of the column: jwt('tenant')::UUID.
func functionDefault(c parse.ColumnDef) *row.Default {
	n := c.Default
	cast, isCast := n.(expr.Cast)
	if isCast && !cast.Try && cast.Type.Equal(c.Type.Plain()) {
		n = cast.X
	}
	call, ok := n.(expr.Call)
	if !ok || isCast && builtin.FunctionKindOf(call.Name) != funckind.Caller {
		return nil
	}
	switch f := builtin.DefaultFunction(call.Name); {
	case f == builtin.ClaimFunction && len(call.Args) == 1:
		if path, err := expr.Constant(call.Args[0]); err == nil && path.Kind() == datum.Text {
			return &row.Default{Func: f, Claim: path.Str()}
		}
	case f != "" && f != builtin.ClaimFunction && len(call.Args) == 0:
		return &row.Default{Func: f}
	}
	return nil
}
