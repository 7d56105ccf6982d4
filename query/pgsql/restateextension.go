package pgsql

import (
	pg "github.com/pganalyze/pg_query_go/v6"

	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/query/pgfunc"
)

// markExtension qualifies an operator of pg_trgm with that name, for the source of a view. Built-in
// operators with the same symbols have other result types.
func markExtension(e *pg.A_Expr, result pgvalue.Type) {
	if op := lastWord(e.Name); (result.OID == pgvalue.Bool || result.OID == pgvalue.Float4) && pgfunc.ExtensionOf(op) != "" {
		e.Name = each([]string{pgfunc.ExtensionOf(op), op}, pg.MakeStrNode)
	}
}

// qualifyExtensions gives the functions and marked operators of extensions the schema that PostgreSQL needs.
func (r *restater) qualifyExtensions(tree *pg.Node) {
	qualify := func(name string) []*pg.Node {
		schema := r.Catalog.ExtensionQualifier(pgfunc.ExtensionOf(name))
		return each([]string{schema, name}[when(schema == "", 1):], pg.MakeStrNode)
	}
	visit(tree, func(f *pg.FuncCall) {
		if schema, name := qualified(f.Funcname); schema == "" && name != "gen_random_uuid" {
			f.Funcname = qualify(name)
		}
	})
	visit(tree, func(e *pg.A_Expr) {
		if mark, op := qualified(e.Name); mark != "" && mark == pgfunc.ExtensionOf(op) {
			e.Name = qualify(op)
		}
	})
}
