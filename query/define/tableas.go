package define

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// CreateTableAs creates a table with the columns and the rows of a query. The table appears when it
// has all rows.
func (e *Engine) CreateTableAs(ctx context.Context, of call.Statement, once write.Once, st parse.CreateTableAs) (result.Summary, error) {
	s := &statement{e, of, once}
	if err := s.mayCreateIn(s.Catalog(s.Materializer), s.NamespaceOf(st.Table.Table)); err != nil {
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
	s.defaultHistory(def)
	if err := s.requireOptions(ctx, &def.Options); err != nil {
		return none, err
	}
	var sum result.Summary
	if st.Empty {
		sum, err = s.alter(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
			return s.create(ctx, c, def, st.Table.Table)
		})
	} else {
		sum, err = s.fill(ctx, def, st)
	}
	sum.Warnings = warningsOf(def)
	return sum, err
}

// fill makes the table unseen, inserts the rows of the query in steps, and shows it. It takes no
// idempotency key: a second request finds the table or begins again.
func (s *statement) fill(ctx context.Context, def *catalog.Table, st parse.CreateTableAs) (sum result.Summary, err error) {
	name := s.sweeper.begin()
	defer s.sweeper.end(name)
	var t *catalog.Table
	_, err = s.propose(ctx, write.Once{}, log.ProposeOptions{}, func(c *catalog.Catalog) (all []mutation.Mutation, err error) {
		if err := s.mayCreateIn(c, def.Namespace); err != nil {
			return nil, err
		}
		s.place(c, def)
		if t, all, err = ddl.Edit(c).CreateHidden(def, s.Log.Node(), name, s.Now); err != nil {
			return nil, call.At(err, st.Table.Table.Position)
		}
		owner, err := s.owner()
		if err != nil {
			return nil, err
		}
		if _, err := s.claimTopicNames(ctx, c, def, owner); err != nil { // refuse before the work is done
			return nil, call.At(err, st.Table.Table.Position)
		}
		return s.ownedByCaller(c, t.Object(), all)
	})
	if err != nil {
		return sum, err
	}
	if sum, err = s.Writes.Fill(ctx, s.Statement, t, parse.Insert{Table: st.Table.Table, Select: parse.Clause{Part: st.Query}}); err != nil {
		return sum, asNamed(err, t, def)
	}
	sum.Position, err = s.propose(ctx, write.Once{}, log.ProposeOptions{}, s.audited(func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if c.TableByID(t.ID) == nil {
			return nil, problem.New(problem.UnknownNamespace, "schema %q was dropped meanwhile", def.Namespace)
		}
		ms, err := s.rename(ctx, c, t, def.Name)
		return ms, call.At(err, st.Table.Table.Position)
	}))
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
	plan, err := s.Reads.Plan(ctx, s.Call, c, parse.Select{Text: text})
	if err != nil {
		return s.Inner(err, text)
	}
	if err := s.Reads.CheckRights(s.Call, plan); err != nil {
		return err
	}
	shown, err := s.Reads.Columns(ctx, s.Call, plan)
	if err != nil {
		return s.Inner(err, text)
	}
	if shown, err = viewColumns(shown, st.Names); err != nil {
		return err
	}
	for _, column := range shown {
		t, err := columnType(c, column)
		if err != nil {
			return err
		}
		st.Table.Columns = append(st.Table.Columns, parse.ColumnDef{Name: column.Name, Type: t})
	}
	keepLengths(st.Table.Columns, plan)
	for i, c := range s.chars() {
		column := &st.Table.Columns[i]
		column.Spelling, column.Type.Width = "bpchar", max(c.Width, column.Type.Width)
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
	types := declaredTypes(q.Items, table.Schema())
	if len(types) != len(columns) {
		return
	}
	for i, t := range types {
		if t.Plain().Equal(columns[i].Type) {
			columns[i].Type = t
		}
	}
}

// columnType returns the type in which a table stores a column of a query.
func columnType(c *catalog.Catalog, column catalog.ViewColumn) (datum.Type, error) {
	t, err := storedType(column.Type)
	if err != nil {
		return t, problem.New(problem.InvalidDefinition, "column %q of the query is of type %s, which tables do not have", column.Name, column.Type).
			WithHint("cast it: CAST(... AS TEXT)")
	}
	return withEnumOf(c, column, t), nil
}

// storedType returns the type of a column for values of a type that queries use.
func storedType(name string) (datum.Type, error) {
	switch name {
	case "TINYINT", "UTINYINT":
		return datum.Type{Kind: datum.SmallInt}, nil
	case "USMALLINT", "NULL":
		return datum.Type{Kind: datum.Integer}, nil
	case "UINTEGER", "HUGEINT": // a sum of integers is one
		return datum.Type{Kind: datum.BigInt}, nil
	case "UBIGINT":
		return datum.Type{Kind: datum.Decimal, Precision: 20}, nil
	}
	return datum.ParseType(name)
}

// declaredTypes returns a type for each result column of a select list: the declared type for a
// column of schema, and the zero Type for any other expression.
func declaredTypes(items []parse.SelectItem, schema *row.Schema) (types []datum.Type) {
	for _, item := range items {
		column, isColumn := item.Expr.(expr.Column)
		switch place, exists := schema.Column(column.Name); {
		case item.Star:
			for _, c := range schema.Columns {
				if !c.Hidden {
					types = append(types, c.Type)
				}
			}
		case isColumn && exists:
			types = append(types, schema.Columns[place].Type)
		default:
			types = append(types, datum.Type{})
		}
	}
	return types
}
