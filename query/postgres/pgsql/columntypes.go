package pgsql

import (
	"reflect"
	"slices"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// ColumnTypes has the columns for whose types a live query was translated. It is immutable.
type ColumnTypes struct {
	tables []*catalog.Table
	views  []*catalog.StoredView
	names  map[string]bool // the identifiers of the translation, which names each column that it reads
}

// ColumnTypes returns those of a statement that was translated for c with Options.Standing.
func (st *Statement) ColumnTypes(c *catalog.Catalog) *ColumnTypes {
	types := &ColumnTypes{names: map[string]bool{}}
	for t := range parse.Tokens(st.SQL) {
		types.names[t.Name()] = true
	}
	for _, r := range st.relations {
		if t := c.TableNamed(r.Namespace, r.Name); t != nil {
			types.tables = append(types.tables, t)
		} else if v := c.StoredView(r.Namespace, r.Name); v != nil {
			types.views = append(types.views, v)
		}
	}
	return types
}

// DifferIn reports whether one of the columns has another type in c. A missing column has none.
func (types *ColumnTypes) DifferIn(c *catalog.Catalog) bool {
	return slices.ContainsFunc(types.tables, func(t *catalog.Table) bool {
		now := c.TableNamed(t.Namespace, t.Name)
		if now == nil { // the query follows a rename until another table takes the name
			now = c.TableOrSuccessor(t.ID)
		}
		return now != nil && now != t && slices.ContainsFunc(t.Schema().Columns, func(old row.Column) bool {
			place, found := now.Schema().Column(old.Name)
			return found && types.names[old.Name] && !translatesAlike(old, now.Schema().Columns[place])
		})
	}) || slices.ContainsFunc(types.views, func(v *catalog.StoredView) bool {
		now := c.StoredView(v.Namespace, v.Name)
		return now != nil && now != v && slices.ContainsFunc(v.Columns, func(old catalog.ViewColumn) bool {
			return types.names[old.Name] && slices.ContainsFunc(now.Columns, func(column catalog.ViewColumn) bool {
				column.Source = old.Source
				return column.Name == old.Name && !reflect.DeepEqual(column, old)
			})
		})
	})
}

// translatesAlike reports whether two columns have the same type in this dialect, apart from the lengths of strings.
func translatesAlike(a, b row.Column) bool {
	x, y := pgvalue.Of(a.Type), pgvalue.Of(b.Type)
	return x.OID == y.OID && (a.Spelling == "bpchar") == (b.Spelling == "bpchar") && (x.Definition().Category == 'S' || x.Modifier() == y.Modifier())
}
