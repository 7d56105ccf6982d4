// Package resultcolumn gives the columns of a query the names and types that a view or table stores.
package resultcolumn

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// Named gives the columns of a query the names of the view's list, which may be shorter.
func Named(shown []catalog.ViewColumn, names []string) ([]catalog.ViewColumn, error) {
	if len(names) > len(shown) {
		return nil, problem.New(problem.InvalidDefinition, "the view names %d columns and its query has %d", len(names), len(shown))
	}
	for i := range shown {
		if i < len(names) {
			shown[i].Name = names[i]
		}
		if slices.ContainsFunc(shown[:i], func(o catalog.ViewColumn) bool { return strings.EqualFold(o.Name, shown[i].Name) }) {
			return nil, problem.New(problem.DuplicateColumn, "column %q appears twice", shown[i].Name)
		}
	}
	return shown, nil
}

// Type returns the type in which a table stores a column of a query.
func Type(c *catalog.Catalog, column catalog.ViewColumn) (datum.Type, error) {
	t, err := storedType(column.Type)
	if err != nil {
		return t, problem.New(problem.InvalidDefinition, "column %q of the query is of type %s, which tables do not have", column.Name, column.Type).
			WithHint("cast it: CAST(... AS TEXT)")
	}
	return withEnumOf(c, column, t), nil
}

// withEnumOf returns t, the type of a column of a query, with the enum that the column has.
func withEnumOf(c *catalog.Catalog, column catalog.ViewColumn, t datum.Type) datum.Type {
	if namespace, name, ok := strings.Cut(column.Enum, "."); ok {
		return t.WithEnum(c.Enum(namespace, name))
	}
	return t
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

// DeclaredTypes returns a type for each result column of a select list: the declared type for a
// column of schema, and the zero Type for any other expression.
func DeclaredTypes(items []parse.SelectItem, schema *row.Schema) (types []datum.Type) {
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

// IsBareNumeric reports whether a column of type t rejects the digits that a cast would round.
func IsBareNumeric(t datum.Type) bool {
	if t.Elem != nil {
		return IsBareNumeric(*t.Elem)
	}
	return t.Kind == datum.Decimal && t.Width > 0
}
