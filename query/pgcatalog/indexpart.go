package pgcatalog

import (
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
)

// IndexPart returns a column or an expression of an index of t, as PostgreSQL prints it in an error.
func IndexPart(t *catalog.Table, p catalog.KeyPart, restate func(Definition) string) string {
	if p.Expr == nil {
		return Identifier(t.ColumnOf(p).Name)
	}
	n := t.PartNode(p)
	result := []pgvalue.Column{{Type: expressionType(t, n)}}
	sql := restate(Definition{Kind: Expression, SQL: expr.SQL(n), Namespace: t.Namespace, Name: t.Name, Columns: result, Pretty: true})
	return either(isCall(sql), sql, "("+sql+")")
}
