package define

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/write"
)

// CreateTableAs creates a table with the columns and the rows of a query. The table appears when it
// has all rows.
func (e *Engine) CreateTableAs(ctx context.Context, of call.Statement, once write.Once, st parse.CreateTableAs) (result.Summary, error) {
	s := e.begin(of, once)
	if err := s.MayCreateIn(s.Catalog(s.Materializer), s.NamespaceOf(st.Table.Table)); err != nil {
		return result.Summary{}, err
	}
	cat, none := s.Catalog(s.Materializer), result.Summary{Position: s.Log.Position()}
	if st.Table.IfNotExists && cat.HasTable(s.NamespaceOf(st.Table.Table), st.Table.Table.Name) {
		return none, nil
	}
	if err := s.columnsAs(ctx, cat, &st); err != nil {
		return none, err
	}
	def, err := s.definition(ctx, st.Table)
	if err != nil {
		return none, err
	}
	s.engine.options.DefaultHistory(def)
	if err := s.engine.options.Require(ctx, &def.Options); err != nil {
		return none, err
	}
	var sum result.Summary
	if st.Empty {
		sum, err = s.Alter(ctx, s.binder().Resuming(func(c *catalog.Catalog) ([]mutation.Mutation, error) {
			return s.create(ctx, c, def, st.Table.Table)
		}))
	} else {
		sum, err = s.fill(ctx, def, st)
	}
	sum.Warnings = append(sum.Warnings, warningsOf(def)...)
	return sum, err
}

// fill makes the table unseen, inserts the rows of the query in steps, and shows it. It takes no
// idempotency key: a second request finds the table or begins again.
func (s *statement) fill(ctx context.Context, def *catalog.Table, st parse.CreateTableAs) (sum result.Summary, err error) {
	name := s.engine.sweeper.begin()
	defer s.engine.sweeper.end(name)
	var t *catalog.Table
	_, err = s.Propose(ctx, write.Once{}, log.ProposeOptions{}, func(c *catalog.Catalog) (all []mutation.Mutation, err error) {
		if err := s.MayCreateIn(c, def.Namespace); err != nil {
			return nil, err
		}
		s.place(c, def)
		a := ddl.Alter(def)
		if _, err := s.inheritChecks(ctx, c, a); err != nil {
			return nil, err
		}
		if t, all, err = ddl.Edit(c).CreateHidden(a.Table(), s.Log.Node(), name, s.Now); err != nil {
			return nil, call.At(err, st.Table.Table.Position)
		}
		owner, err := s.Owner()
		if err != nil {
			return nil, err
		}
		if _, err := s.topicNames().Claim(ctx, c, def, owner); err != nil { // refuse before the work is done
			return nil, call.At(err, st.Table.Table.Position)
		}
		return s.OwnedByCaller(c, t.Object(), all)
	})
	if err != nil {
		return sum, err
	}
	if sum, err = s.engine.Writes.Fill(ctx, s.Statement, t, parse.Insert{Table: st.Table.Table, Select: parse.Clause{Part: st.Query}}); err != nil {
		return sum, asNamed(err, t, def)
	}
	sum.Position, err = s.Propose(ctx, write.Once{}, log.ProposeOptions{}, s.Audited(s.binder().Resuming(func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if c.TableByID(t.ID) == nil {
			return nil, problem.New(problem.UnknownNamespace, "schema %q was dropped meanwhile", def.Namespace)
		}
		ms, err := s.topicNames().Rename(ctx, c, t, def.Name)
		return ms, call.At(err, st.Table.Table.Position)
	})))
	return sum, err
}

// asNamed rewords a problem with a table that is still unseen. None of its rows are kept.
func asNamed(err error, unseen, def *catalog.Table) error {
	p := problem.As(err)
	if p == nil {
		return err
	}
	q := *p
	q.Message, q.Kept = strings.ReplaceAll(p.Message, unseen.QualifiedName(), def.QualifiedName()), nil
	if q.Table == unseen.Name {
		q.Schema, q.Table = def.Namespace, def.Name
	}
	if q.Constraint == unseen.PrimaryKeyName() {
		q.Constraint = def.PrimaryKeyName()
	}
	return &q
}

// columnsAs gives the table the columns that the query returns.
func (s *statement) columnsAs(ctx context.Context, c *catalog.Catalog, st *parse.CreateTableAs) error {
	text := st.Query.Of(s.Text)
	plan, err := s.engine.Reads.Plan(ctx, s.Call, c, parse.Select{Text: text})
	if err != nil {
		return s.Inner(err, text)
	}
	if err := s.engine.Reads.CheckRights(s.Call, plan); err != nil {
		return err
	}
	shown, err := s.engine.Reads.Columns(ctx, s.Call, plan)
	if err != nil {
		return s.Inner(err, text)
	}
	if shown, err = resultcolumn.Named(shown, st.Names); err != nil {
		return err
	}
	extents := s.Extents(s.Materializer)
	readsLong := slices.ContainsFunc(plan.Tables, func(t *catalog.Table) bool { return extents.Of(t).IsLong() })
	for _, column := range shown {
		t, err := resultcolumn.Type(c, column)
		if err != nil {
			return err
		}
		if plain := t.AsColumn(); readsLong && t.MayHaveDigits() && t.Base().Scale == plain.Base().Scale { // it must not round
			t = plain
		}
		st.Table.Columns = append(st.Table.Columns, parse.ColumnDef{Name: column.Name, Type: t})
	}
	keepLengths(st.Table.Columns, plan)
	for i, c := range s.CharColumns() {
		column := &st.Table.Columns[i]
		column.Spelling, column.Type.Width = "bpchar", max(c.Width, column.Type.Width)
	}
	for i, t := range s.Aliases {
		if column := &st.Table.Columns[i]; !column.Type.HasAlias() && !t.Contains(s.Catalog(s.Materializer).Types().Lacks) {
			column.Type = t
		}
	}
	for _, i := range s.Unscaled {
		st.Table.Columns[i].Type = st.Table.Columns[i].Type.AsColumn()
	}
	return nil
}

// keepLengths gives columns that a query takes from its only table as they are the lengths that
// they have there: VARCHAR(3), TIMESTAMP(0).
func keepLengths(columns []parse.ColumnDef, plan *read.Plan) {
	table, q := plan.OnlyTable(), parse.PlainQuery(plan.Text)
	if table == nil || q == nil {
		return
	}
	types := resultcolumn.DeclaredTypes(q.Items, table.Schema())
	if len(types) != len(columns) {
		return
	}
	for i, t := range types {
		if t.Plain().Equal(columns[i].Type) {
			columns[i].Type = t
		}
	}
}
