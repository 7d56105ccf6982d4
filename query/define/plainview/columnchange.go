package plainview

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/read"
)

// Views and policies are stored as text and bound again for each use. The checks in this file refuse
// the changes of columns that would give that text another meaning.

// FollowTableChange returns the mutations that adapt views when t gets the columns of next, or an error
// if a view or policy forbids the change.
func (s *Definer) FollowTableChange(ctx context.Context, c *catalog.Catalog, t *catalog.Table, next *row.Schema) ([]mutation.Mutation, error) {
	var retyped []read.TypeChange
	for _, old := range t.Schema().Columns {
		i := slices.IndexFunc(next.Columns, func(o row.Column) bool { return o.ID == old.ID })
		if i < 0 || s.keepsReaders(old, next.Columns[i]) {
			continue
		}
		change := read.TypeChange{Namespace: t.Namespace, Name: t.Name, Column: old.Name, From: old.Type}
		if !s.Translated && old.Type.Format().Is(next.Columns[i].Type.Format()) { // PostgreSQL refuses every change under a view or policy
			change.To = next.Columns[i].Type
		}
		affects := func(condition string) bool { return s.Reads.AffectsCondition(ctx, change, condition) }
		if err := policy.CheckType(c, t, old.Name, affects); err != nil {
			return nil, err
		}
		retyped = append(retyped, change)
	}
	changed := slices.Concat(columnsNotIn(t.Schema(), next), columnsNotIn(next, t.Schema()))
	if err := s.Reads.CheckColumnChange(ctx, c, t.Namespace, t.Name, changed); err != nil {
		return nil, err
	}
	return s.retypeViews(ctx, c, retyped)
}

// retypeViews returns the mutations that give views the types that result from changes.
func (s *Definer) retypeViews(ctx context.Context, c *catalog.Catalog, changes []read.TypeChange) ([]mutation.Mutation, error) {
	views, err := s.Reads.FollowTypes(ctx, s.Call, c, changes)
	if err != nil {
		return nil, err
	}
	d := ddl.Edit(c)
	for _, v := range views {
		if strings.Contains(v.Query, translatedView) {
			return nil, cmp.Or[error](d.Err(), errTranslated(v, changes[0].Column))
		}
		d.CreateView(v, true, v.Created)
	}
	return d.Result()
}

// keepsReaders reports whether views and policies may use a column that changes. In PostgreSQL's dialect
// only its length may change, because their translations have casts for the old type.
func (s *Definer) keepsReaders(old, next row.Column) bool {
	if !old.Type.Format().Is(next.Type.Format()) {
		return false
	}
	if !s.Translated {
		return keepsMeaning(old.Type, next.Type)
	}
	return old.Type.Plain().Equal(next.Type.Plain()) && resultcolumn.IsBareNumeric(old.Type) == resultcolumn.IsBareNumeric(next.Type) &&
		(old.Spelling == "bpchar") == (next.Spelling == "bpchar")
}

// columnsNotIn returns the names of the columns of s that other lacks or has under another name.
func columnsNotIn(s, other *row.Schema) (names []string) {
	for _, c := range s.Columns {
		if !slices.ContainsFunc(other.Columns, func(o row.Column) bool { return o.ID == c.ID && o.Name == c.Name }) {
			names = append(names, c.Name)
		}
	}
	return names
}

// followViewChange is like FollowTableChange when the view next replaces old. retyped is the result of
// retypedColumns. Policies cannot read views.
func (s *Definer) followViewChange(ctx context.Context, c *catalog.Catalog, old, next *catalog.StoredView, retyped []read.TypeChange) ([]mutation.Mutation, error) {
	if err := s.Reads.CheckColumnChange(ctx, c, old.Namespace, old.Name, movedColumns(old, next)); err != nil {
		return nil, err
	}
	if err := s.Reads.CheckColumnOrder(ctx, c, old, next); err != nil {
		return nil, err
	}
	return s.retypeViews(ctx, c, retyped)
}

// movedColumns returns the columns of both definitions of a view, from the first that differs.
func movedColumns(old, next *catalog.StoredView) []string {
	before, after := old.ColumnNames(), next.ColumnNames()
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		before, after = before[1:], after[1:]
	}
	return slices.Concat(before, after)
}

// retypedColumns returns the columns of old that have a type with another meaning in next.
func (s *Definer) retypedColumns(ctx context.Context, c *catalog.Catalog, old, next *catalog.StoredView) (changes []read.TypeChange) {
	special := old.Query != next.Query && (hasSpecialTexts(c, old) || hasSpecialTexts(c, next))
	for _, before := range s.currentColumns(ctx, c, old) {
		i := slices.Index(next.ColumnNames(), before.Name)
		if i < 0 {
			continue
		}
		change := read.ViewTypeChange(old, before.Name, before, next.Columns[i])
		texts := strings.Contains(before.Type, "TEXT") || strings.Contains(before.Type, "JSON")
		hidden := special && texts || before.Enum != next.Columns[i].Enum
		if !hidden && (before.Type == next.Columns[i].Type || change.To.Kind != datum.Null && keepsMeaning(change.From, change.To)) {
			continue
		}
		if hidden || s.Translated {
			change.To = datum.Type{}
		}
		changes = append(changes, change)
	}
	return changes
}

// hasSpecialTexts reports whether the texts of v may have a collation or be an ENUM, which the types
// of its columns do not show.
func hasSpecialTexts(c *catalog.Catalog, v *catalog.StoredView) bool {
	seen := map[*catalog.StoredView]bool{}
	for open := []*catalog.StoredView{v}; len(open) > 0; open = open[1:] {
		if len(parse.Keywords(open[0].Query, "collate", "enum")) > 0 {
			return true
		}
		for _, use := range open[0].Uses {
			if inner := c.StoredView(use.Namespace, use.Name); inner != nil && !seen[inner] {
				seen[inner], open = true, append(open, inner)
			}
		}
	}
	return false
}

// currentColumns returns the columns of v with the types that they have now. The stored types may be
// out of date, and are used only if the view cannot be read.
func (s *Definer) currentColumns(ctx context.Context, c *catalog.Catalog, v *catalog.StoredView) []catalog.ViewColumn {
	batch, err := parse.Batch("SELECT * FROM " + sqlquote.Ident(v.Namespace) + "." + sqlquote.Ident(v.Name))
	if err != nil {
		return v.Columns
	}
	query, _ := batch[0].Statement.(parse.Select)
	plan, err := s.Reads.Plan(ctx, s.Call, c, query)
	if err != nil {
		return v.Columns
	}
	columns, err := s.Reads.Columns(ctx, s.Call, plan)
	if err != nil || len(columns) != len(v.Columns) {
		return v.Columns
	}
	for i := range columns {
		columns[i].Name = v.Columns[i].Name
	}
	return columns
}

// keepsMeaning reports whether values compare, compute and print alike in both types, except that
// fewer results overflow.
func keepsMeaning(from, to datum.Type) bool {
	from, to = from.Plain(), to.Plain()
	switch {
	case from.Kind == datum.Decimal && to.Kind == datum.Decimal:
		// Beside a DECIMAL with more digits before the point, others lose digits after it.
		wider := to.Precision > from.Precision && to.Precision-to.Scale <= 18
		return to.Scale == from.Scale && (wider || to.Precision == from.Precision)
	case from.Kind.IsInteger() && to.Kind.IsInteger():
		return to.Kind.Digits() >= from.Kind.Digits()
	default:
		return from.Equal(to)
	}
}
