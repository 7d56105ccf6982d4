package derived

import (
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/policy"
)

// This file changes the columns of a view or queue that follows a type change.

// columnChange is the new definition of a column of a view or queue.
type columnChange struct {
	place    int // in the schema
	to       datum.Type
	spelling string
	trimmed  bool
	using    expr.Node // converts the existing values; nil for a cast
	relabels bool      // its enum has been replaced by RENAME VALUE
}

// reencodesKey reports whether c changes the stored form of the view's key.
func (b *rebinding) reencodesKey(c columnChange) bool {
	s := b.old.Schema()
	return s.IsKey(c.place) && (c.relabels || !validate.KeepsKeys(s.Columns[c.place].Type, c.to))
}

// sourceChange is a column that the new plan reads, and whose type or values have changed.
type sourceChange struct {
	port, input int // its position in the sources of the generation
	table       *catalog.Table
	old, next   row.Column
}

func (b *rebinding) sourceChanges() (all []sourceChange) {
	for port, s := range b.generation.Sources {
		t := b.catalog.TableByID(s.Table)
		old := b.before.TableNamed(t.Namespace, t.Name)
		for input, id := range s.Columns {
			if id < 0 || old == nil {
				continue
			}
			next := t.Schema().Columns[t.Schema().ColumnByID(uint32(id))]
			for _, c := range old.Schema().Columns {
				if c.Number() == next.Number() && (c.ID != next.ID || !sameType(c.Type, next.Type)) {
					all = append(all, sourceChange{port, input, t, c, next})
				}
			}
		}
	}
	return all
}

// conversion returns the stored conversion of a column that was replaced, or nil.
func (c *sourceChange) conversion() *row.Conversion {
	if i := row.ConvertedAt(c.table.Versions, c.next.ID); i > 0 && c.old.ID != c.next.ID {
		return c.table.Versions[i].Conversion
	}
	return nil
}

// usingFor returns the conversion for a copy of the column with a name, or nil if it also reads other columns.
func (c *sourceChange) usingFor(name string) expr.Node {
	stored := c.conversion()
	if stored == nil {
		return nil
	}
	n, err := expr.Decode(stored.Expr)
	if err != nil {
		return nil
	}
	preceding := c.table.Versions[row.ConvertedAt(c.table.Versions, c.next.ID)-1]
	if slices.ContainsFunc(preceding.PlacesIn(n), func(place int) bool { return preceding.Columns[place].ID != c.old.ID }) {
		return nil
	}
	return expr.Rename(preceding.Respell(n), c.old.Name, name)
}

// compareTypes sets b.changes. previous has the planned types before the change, if they are known. A column
// that copies one of a source gets its declared type and its conversion.
func (b *rebinding) compareTypes(previous, types []datum.Type) {
	copies := map[int]sourceChange{}
	if program, err := dataflow.Compile(b.generation.Plan); err == nil {
		for _, source := range b.sourceChanges() {
			for _, i := range program.CopiesOf(source.port, source.input) {
				copies[i] = source
			}
		}
	}
	for i, column := range b.columns {
		c := columnChange{place: b.old.Schema().ColumnByID(column.ID), to: types[i]}
		source, isCopy := copies[i]
		switch {
		case c.place < 0: // only the next generation has it
			continue
		case len(renamedLabels(column.Type, c.to)) > 0:
			c.using, c.relabels = relabeled(column, renamedLabels(column.Type, c.to)), true
		case isCopy:
			c.copyFrom(&source, column)
		case sameType(column.Type, c.to), previous != nil && sameType(previous[i], c.to):
			continue
		case c.to.Base().Kind == datum.Decimal && column.Spelling == "numeric":
			c.spelling = column.Spelling
		}
		if c.using != nil || !sameType(column.Type, c.to) {
			b.changes = append(b.changes, c)
		}
	}
}

// renamedLabels is catalog.RenamedLabels for two types that may be versions of an enum or of its array.
func renamedLabels(from, to datum.Type) map[string]string {
	if from.BaseEnum() == nil || !sameType(from, to) {
		return nil
	}
	return catalog.RenamedLabels(from.BaseEnum(), to.BaseEnum())
}

// relabeled returns the value of a column with renamed labels as a text, or as an array of texts.
func relabeled(column row.Column, names map[string]string) expr.Node {
	text := datum.Type{Kind: datum.Text}
	if column.Type.Elem != nil {
		text = datum.Type{Kind: datum.List, Elem: new(text)}
	}
	var n expr.Node = expr.Cast{X: expr.Column{Name: column.Name}, Type: text}
	for old, label := range names { // RENAME VALUE changes only one
		from, to := expr.Literal{Value: datum.TextOf(old)}, expr.Literal{Value: datum.TextOf(label)}
		if text.Elem != nil {
			n = expr.Cast{X: expr.Call{Name: "pg_array_replace", Args: []expr.Node{n, from, to}}, Type: text}
		} else {
			n = expr.Case{Operand: n, Whens: []expr.When{{Cond: from, Then: to}}, Else: n}
		}
	}
	return n
}

func (c *columnChange) copyFrom(source *sourceChange, own row.Column) {
	c.using = source.usingFor(own.Name)
	switch declared := source.next.Type.WithoutDomain(); {
	case declared.GrownFrom(source.old.Type):
		c.spelling = own.Spelling
	case declared.HasAlias():
		c.to = declared
	case source.next.Spelling == "bpchar":
		c.spelling, c.trimmed = source.next.Spelling, source.next.Trimmed
	case resultcolumn.IsBareNumeric(declared):
		c.spelling = "numeric"
	}
}

// retype applies b.changes to the table of the view, and returns its definition.
func (b *rebinding) retype() (*catalog.Table, error) {
	for _, c := range b.changes {
		if err := b.retypeColumn(b.edit.Catalog.TableByID(b.old.ID), c); err != nil {
			return nil, err
		}
	}
	return b.edit.Catalog.TableByID(b.old.ID), nil
}

func (b *rebinding) retypeColumn(t *catalog.Table, c columnChange) error {
	column := t.Schema().Columns[c.place]
	comparesAlike := column.Type.Kind.IsInteger() && c.to.Kind.IsInteger() || c.to.FinerThan(column.Type)
	if !comparesAlike { // a condition could get another meaning
		if err := policy.CheckColumn(b.edit.Catalog, t, column.Name, false); err != nil {
			return err
		}
	}
	a := ddl.Alter(t)
	a.Stepwise, a.KeepsScales = true, b.Writer.Has(feature.Safeguards)
	widens := (c.using == nil || t.Schema().IsKey(c.place)) && a.SetType(column.Name, c.to) == nil && validate.Replacement(t, withNextRevision(a.Table())) == nil
	if !widens {
		if err := b.edit.ReplaceColumn(t, c.place, c.to, c.conversionIn(t), b.Now); err != nil {
			return err
		}
		a = ddl.Alter(b.edit.Catalog.TableByID(t.ID))
	}
	a.SetSpelling(column.Name, c.spelling, c.trimmed)
	return b.edit.ReplaceTable(a.Table(), b.Now).Apply()
}

func withNextRevision(t *catalog.Table) *catalog.Table {
	t.Revision++
	return t
}

// conversionIn returns the conversion of the existing rows of t, or nil if the types have no cast. No rows
// are checked, so it may fail for some.
func (c columnChange) conversionIn(t *catalog.Table) *row.Conversion {
	if c.using != nil {
		return &row.Conversion{Expr: expr.Encode(c.using), Trims: c.trimmed, Partial: true}
	}
	n := expr.Cast{X: expr.Column{Name: t.Schema().Columns[c.place].Name}, Type: c.to.Plain()}
	program, err := expr.CompileLocal(n, t.Fields())
	if err != nil {
		return nil
	}
	return &row.Conversion{Expr: expr.Encode(program.ToStore(n)), Trims: c.trimmed, Partial: true}
}
