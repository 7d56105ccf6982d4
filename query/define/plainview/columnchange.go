package plainview

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/define/rebind"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
)

// Views are stored as text and bound again for each use. The checks in this file refuse
// the changes of columns that would give that text another meaning.

// CheckTableChange returns an error if a view forbids that t gains or loses columns of next.
func (s *Definer) CheckTableChange(ctx context.Context, c *catalog.Catalog, t *catalog.Table, next *row.Schema) error {
	return s.Reads.CheckColumnChange(ctx, c, t.Namespace, t.Name, slices.Concat(columnsNotIn(t.Schema(), next), columnsNotIn(next, t.Schema())))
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

// movedColumns returns the columns of both definitions of a view, from the first that differs.
func movedColumns(old, next *catalog.StoredView) []string {
	before, after := old.ColumnNames(), next.ColumnNames()
	for len(before) > 0 && len(after) > 0 && before[0] == after[0] {
		before, after = before[1:], after[1:]
	}
	return slices.Concat(before, after)
}

// retypedColumns returns the change of the columns of old that have another type in next. It fails if a view
// reads a text that may get another collation or order.
func (s *Definer) retypedColumns(ctx context.Context, c *catalog.Catalog, old, next *catalog.StoredView) (rebind.Change, error) {
	current := *old
	current.Columns = s.currentColumns(ctx, c, old)
	special := old.Query != next.Query && (hasSpecialTexts(c, old) || hasSpecialTexts(c, next))
	for _, column := range current.Columns {
		if !special || !strings.Contains(column.Type, "TEXT") && !strings.Contains(column.Type, "JSON") {
			continue
		}
		change := read.TypeChange{Namespace: old.Namespace, Name: old.Name, Column: column.Name}
		if i := slices.IndexFunc(c.Dependents(), change.IsReadBy); i >= 0 {
			return rebind.Change{}, c.Dependents()[i].Prevents("depends on the type of column %q of %s", column.Name, old.QualifiedName()).
				WithHint("drop the view first, and create it again after the change")
		}
	}
	return rebind.Change{Columns: rebind.RetypedView(&current, next.Columns)}, nil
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
		stored := v.Columns[i]
		stored.Type, stored.Enum = columns[i].Type, columns[i].Enum
		if strings.HasPrefix(v.Columns[i].Type, "NUMERIC") {
			stored.Type = v.Columns[i].Type
		}
		columns[i] = stored
	}
	return columns
}
