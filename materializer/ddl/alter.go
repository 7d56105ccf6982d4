package ddl

import (
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
)

// Alteration builds the next definition of a table incrementally. All column changes form a single
// schema version, unless a column is added and its default is then changed. Errors are of type
// *problem.Error.
type Alteration struct {
	// Stepwise makes SetType set row.Column.Stepwise, which needs feature.Lake.
	Stepwise bool
	// KeepsScales does the same for row.Column.KeepsScales, which needs feature.Safeguards.
	KeepsScales bool

	before  *row.Schema   // the columns of the unaltered table
	table   catalog.Table // the new definition; its newest columns are in schema
	schema  *row.Schema
	columns bool // schema has changed
}

// Alter begins an alteration of t.
func Alter(t *catalog.Table) *Alteration {
	a := &Alteration{before: t.Schema(), table: *t.Copy()}
	a.table.Checks = slices.Clone(t.Checks)
	a.schema = t.Schema().Next()
	return a
}

// Table returns the altered definition, for Editor.ReplaceTable.
func (a *Alteration) Table() *catalog.Table {
	t := a.table
	if a.columns {
		t.Versions = append(slices.Clone(t.Versions), a.schema)
		renewComputed(&t, a.before)
	}
	return &t
}

// Options returns the options, which the caller may modify.
func (a *Alteration) Options() *catalog.TableOptions { return &a.table.Options }

// Tuning returns the declared storage clauses, which the caller may modify.
func (a *Alteration) Tuning() *catalog.Tuning { return &a.table.Tuning }

// AllowEviction sets catalog.Table.Evicts.
func (a *Alteration) AllowEviction() { a.table.Evicts = true }

// ClearAbandoned clears catalog.Table.Abandoned.
func (a *Alteration) ClearAbandoned() { a.table.Abandoned = false }

// CountLoss increments catalog.Table.Losses.
func (a *Alteration) CountLoss() { a.table.Losses++ }

// SetRowSecurity sets whether the table's row policies apply.
func (a *Alteration) SetRowSecurity(s catalog.RowSecurity) { a.table.RowSecurity = s }

// ForceRowSecurity sets whether the table's row policies apply to its owners.
func (a *Alteration) ForceRowSecurity(force bool) { a.table.ForceRowSecurity = force }

// Schema returns the columns with the changes made so far.
func (a *Alteration) Schema() *row.Schema { return a.schema }

// column looks up a visible column for modification.
func (a *Alteration) column(name string) (*row.Column, int, error) {
	i, ok := a.schema.Column(name)
	if !ok || a.schema.Columns[i].Hidden {
		_, err := expr.Compile(expr.Column{Name: name}, visible(a.schema))
		return nil, 0, err
	}
	return &a.schema.Columns[i], i, nil
}

func visible(s *row.Schema) []datum.Field {
	return slices.DeleteFunc(s.Fields(), func(f datum.Field) bool { return f.Name == catalog.UserColumn || f.Name == catalog.KeyColumn })
}

// AddColumn appends a column. In existing rows, it reads as its default.
func (a *Alteration) AddColumn(c row.Column) error {
	if err := a.checkFree(c.Name, -1); err != nil {
		return err
	}
	c.ID = a.nextColumnID()
	a.schema.Columns = append(a.schema.Columns, c)
	a.columns = true
	return nil
}

func (a *Alteration) nextColumnID() uint32 {
	id := a.table.Predecessor().NextColumn
	for _, s := range append(slices.Clone(a.table.Versions), a.schema) {
		for _, old := range s.Columns {
			id = max(id, old.ID+1)
		}
	}
	return id
}

// SetRestores sets row.Column.Restores, if the column exists.
func (a *Alteration) SetRestores(name string, dropped uint32) {
	if c, _, _ := a.column(name); c != nil {
		c.Restores, a.columns = dropped, true
	}
}

// SetUsing sets row.Schema.Using. It must be the only change of the alteration.
func (a *Alteration) SetUsing(u *row.Using) { a.schema.Using, a.columns = u, true }

// SetSpelling sets row.Column.Spelling and Trimmed, if the column exists.
func (a *Alteration) SetSpelling(name, spelling string, trimmed bool) {
	if c, _, _ := a.column(name); c != nil && (c.Spelling != spelling || c.Trimmed != trimmed) {
		c.Spelling, c.Trimmed, a.columns = spelling, trimmed, true
	}
}

// checkFree returns an error if a column other than the one at place has the name, ignoring case.
func (a *Alteration) checkFree(name string, place int) error {
	for i, c := range a.schema.Columns {
		if i != place && strings.EqualFold(c.Name, name) {
			return problem.New(problem.DuplicateColumn, "column %q of %s already exists", c.Name, a.table.QualifiedName())
		}
	}
	return nil
}

// DropColumn removes a column and the constraints and indexes that refer to it.
func (a *Alteration) DropColumn(name string) error {
	column, place, err := a.column(name)
	if i, ok := a.schema.Column(name); ok && a.table.KeyAdded && name == catalog.KeyColumn {
		column, place, err = &a.schema.Columns[i], i, nil
	}
	if err != nil {
		return err
	}
	if err := a.checkNotGenerating(place, problem.DependentObjects); err != nil {
		return err
	}
	name = column.Name
	if a.schema.IsKey(place) {
		return problem.New(problem.InvalidDefinition, "column %q is part of the primary key of %s and cannot be dropped", name, a.table.QualifiedName())
	}
	a.table.Checks = slices.DeleteFunc(a.table.Checks, func(c catalog.Constraint) bool { return slices.Contains(c.Columns(a.schema), name) })
	a.DropKeys(func(k *catalog.Key) bool { return k.Mentions(a.schema, place) })
	a.table.Indexes = slices.DeleteFunc(a.ownIndexes(), func(ix *catalog.Index) bool { return a.table.Declaration(ix).Mentions(a.schema, place) })
	a.schema.Columns = slices.Delete(a.schema.Columns, place, place+1)
	for i, k := range a.schema.Key {
		if k > place {
			a.schema.Key[i]--
		}
	}
	a.columns = true
	return nil
}

// RenameColumn renames a column, and updates the constraints that refer to it.
func (a *Alteration) RenameColumn(name, to string) error {
	c, place, err := a.column(name)
	if err != nil {
		return err
	}
	name = c.Name
	if to == name {
		place = -1
	}
	if err := a.checkFree(to, place); err != nil {
		return err
	}
	if by := &a.table.Options.PartitionBy; slices.Contains(*by, name) {
		*by = slices.Clone(*by)
		(*by)[slices.Index(*by, name)] = to
	}
	for i := range a.table.Checks {
		k := &a.table.Checks[i]
		n, err := k.Node()
		if err != nil {
			return problem.New(problem.InvalidDefinition, "constraint %q does not decode", k.Name).Because(err)
		}
		k.Expr = expr.Encode(expr.Rename(a.schema.Respell(n), name, to))
		k.Source = k.Source.Renamed(name, to)
		if k.NotNull == name {
			k.NotNull = to
		}
	}
	a.renameInKeys(name, to)
	if err := a.renameInGenerated(name, to); err != nil {
		return err
	}
	c.Name = to
	a.columns = true
	return nil
}

// SetType widens a column's type.
func (a *Alteration) SetType(name string, t datum.Type) error {
	c, place, err := a.column(name)
	if err != nil {
		return err
	}
	if c.Type.Equal(t) {
		return nil
	}
	if err := a.checkRetypable(place); err != nil {
		return err
	}
	if err := validate.Widening(name, c.Type, t, a.schema.IsKey(place)); err != nil {
		return err
	}
	c.KeepsScales = a.KeepsScales && t.Kind == datum.JSONB
	if c.Default, err = convertedDefault(c, t); err != nil {
		return err
	}
	c.Type, c.Stepwise = t, c.Stepwise || a.Stepwise
	a.columns = true
	return nil
}

func (a *Alteration) checkRetypable(place int) error {
	if c := &a.schema.Columns[place]; c.Generated != nil {
		return problem.New(problem.Unsupported, "the type of the generated column %q cannot be changed", c.Name)
	}
	return a.checkNotGenerating(place, problem.Unsupported)
}

func convertedDefault(c *row.Column, t datum.Type) (*row.Default, error) {
	if c.Default != nil && c.Default.OfDomain {
		return nil, nil //nolint:nilnil // the new type has its own
	}
	if c.Default == nil || c.Default.Func != "" {
		return c.Default, nil
	}
	v, _, err := datum.DecodeValue(c.Default.Literal)
	if err == nil && c.KeepsScales && t.Kind == datum.JSONB {
		v, err = datum.CastExact(v, t)
	} else if err == nil {
		v, err = datum.CastTyped(v, c.Type, t)
	}
	return &row.Default{Literal: datum.AppendValue(nil, v)}, err
}

// SetDefault sets or removes the default of a column. It affects only future rows.
func (a *Alteration) SetDefault(name string, d *row.Default) error {
	c, place, err := a.column(name)
	if err != nil {
		return err
	}
	if a.table.Schema().ColumnByID(c.ID) < 0 {
		// Existing rows get the default of the first version that has the column.
		a.table.Versions = append(slices.Clone(a.table.Versions), a.schema)
		a.schema = a.schema.Next()
	}
	a.schema.Columns[place].Default = d
	a.columns = true
	return nil
}

// SetNotNull adds a constraint that rejects NULL in a column. The constraint is Unproven, because
// existing rows may contain NULL, and their older versions always will.
func (a *Alteration) SetNotNull(name string) error {
	c, _, err := a.column(name)
	if err != nil {
		return err
	}
	name = c.Name
	if c.NotNull || slices.ContainsFunc(a.table.Checks, func(k catalog.Constraint) bool { return k.NotNull == name }) {
		return nil
	}
	return a.AddCheck(catalog.Constraint{
		Name: a.FreeName(a.table.Name + "_" + name + "_not_null"), NotNull: name, Unproven: true,
		Expr: expr.Encode(expr.Unary{Op: "IS NOT NULL", X: expr.Column{Name: name}}),
	})
}

// DropNotNull allows NULL in a column.
func (a *Alteration) DropNotNull(name string) error {
	c, place, err := a.column(name)
	if err != nil {
		return err
	}
	if k := a.table.AddedPrimaryKey(); k != nil && k.Uses(a.schema, place) || a.schema.IsKey(place) {
		return problem.New(problem.InvalidDefinition, "column %q is part of the primary key of %s: it is never NULL", name, a.table.QualifiedName())
	}
	a.table.Checks = slices.DeleteFunc(a.table.Checks, func(k catalog.Constraint) bool { return k.NotNull == c.Name })
	a.columns = a.columns || c.NotNull
	c.NotNull = false
	return nil
}

// AddCheck adds a constraint.
func (a *Alteration) AddCheck(c catalog.Constraint) error {
	if a.hasConstraint(c.Name) {
		return problem.New(problem.InvalidDefinition, "constraint %q of %s already exists", c.Name, a.table.QualifiedName())
	}
	a.table.Checks = append(a.table.Checks, c)
	return validate.CostOfChecks(&a.table)
}

// Unaltered expresses the condition of a constraint of the altered table over the columns of the
// unaltered one. A row satisfies the result if and only if it satisfies c after the alteration.
func (a *Alteration) Unaltered(c catalog.Constraint) ([]byte, error) {
	n, err := c.Node()
	if err != nil {
		return nil, problem.New(problem.InvalidDefinition, "constraint %q does not decode", c.Name).Because(err)
	}
	same := true
	n = expr.Replace(n, func(n expr.Node) expr.Node {
		named, ok := n.(expr.Column)
		if !ok {
			return nil
		}
		place, ok := a.schema.Column(named.Name)
		if !ok {
			return nil
		}
		column := a.schema.Columns[place]
		i := a.before.ColumnByID(column.ID)
		switch {
		case i < 0:
			n = expr.Literal{Value: row.AddedDefault(a.Table().Versions, column)}
		case a.before.Columns[i].Type.Plain().Equal(column.Type.Plain()):
			return nil
		}
		same = false
		return expr.Cast{X: n, Type: column.Type.Plain()}
	})
	if same {
		return c.Expr, nil
	}
	return expr.Encode(n), nil
}

// DropGuards removes the guards for which unwanted returns true, and reports whether there were
// any.
func (a *Alteration) DropGuards(unwanted func(*catalog.Guard) bool) bool {
	before := len(a.table.Checks)
	a.table.Checks = slices.DeleteFunc(a.table.Checks, func(c catalog.Constraint) bool { return c.Guard != nil && unwanted(c.Guard) })
	return a.DropKeys(func(k *catalog.Key) bool { return k.Guard != nil && unwanted(k.Guard) }) || len(a.table.Checks) < before
}

func (a *Alteration) check(name string) int {
	return slices.IndexFunc(a.table.Checks, func(c catalog.Constraint) bool { return c.Name == name })
}

// FindCheck returns the constraint with the given name, which the caller may modify.
func (a *Alteration) FindCheck(name string) (*catalog.Constraint, error) {
	i := a.check(name)
	if i < 0 {
		var names []string
		for _, c := range a.table.Checks {
			names = append(names, c.Name)
		}
		return nil, suggest.Hint(problem.New(problem.UnknownConstraint, "constraint %q of %s does not exist", name, a.table.QualifiedName()), name, names)
	}
	return &a.table.Checks[i], nil
}

// DropCheck removes a constraint.
func (a *Alteration) DropCheck(name string) error {
	if i := a.check(name); i >= 0 && a.table.Checks[i].NotNull != "" && a.table.AddedPrimaryKey() != nil {
		return a.DropNotNull(a.table.Checks[i].NotNull)
	}
	if _, err := a.FindCheck(name); err != nil {
		return err
	}
	a.table.Checks = slices.Delete(a.table.Checks, a.check(name), a.check(name)+1)
	return nil
}

// RenameCheck renames a constraint.
func (a *Alteration) RenameCheck(name, to string) error {
	c, err := a.FindCheck(name)
	if err != nil {
		return err
	}
	if a.hasConstraint(to) {
		return problem.New(problem.InvalidDefinition, "constraint %q of %s already exists", to, a.table.QualifiedName())
	}
	c.Name = to
	return nil
}

// FreeName returns a constraint name that is not in use: name itself, or name followed by the
// lowest available number.
func (a *Alteration) FreeName(name string) string {
	name = strings.ToValidUTF8(name[:min(len(name), catalog.MaxNameBytes-4)], "") // drops a partial character
	free := name
	for i := 1; a.hasConstraint(free); i++ {
		free = name + strconv.Itoa(i)
	}
	return free
}

// checkNotGenerating returns an error if a generated column uses the column at place.
func (a *Alteration) checkNotGenerating(place int, code problem.Code) error {
	for _, i := range catalog.GeneratedColumns(a.schema) {
		if p, err := catalog.CompileGenerated(a.schema, i); err != nil || slices.Contains(p.Columns(), place) {
			return problem.New(code, "the generated column %q uses column %q", a.schema.Columns[i].Name, a.schema.Columns[place].Name).
				WithHint("drop the generated column or its expression first")
		}
	}
	return nil
}

func (a *Alteration) renameInGenerated(name, to string) error {
	for _, i := range catalog.GeneratedColumns(a.schema) {
		g := *a.schema.Columns[i].Generated
		for _, encoded := range []*[]byte{&g.Source, &g.Expr} {
			n, err := expr.Decode(*encoded)
			if err != nil {
				return err
			}
			*encoded = expr.Encode(expr.Rename(a.schema.Respell(n), name, to))
		}
		g.Inlined = g.Inlined.Renamed(name, to)
		a.schema.Columns[i].Generated = &g
	}
	return nil
}

// SetExpression sets the expression of the column at place. With nil, it becomes an ordinary one. Both keep its values.
func (a *Alteration) SetExpression(place int, g *row.Generation) {
	a.schema.Columns[place].Generated, a.columns = g, true
}
