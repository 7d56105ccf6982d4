package describe

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
)

func schemata(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, n := range append(c.Namespaces(), "information_schema") {
		rows = append(rows, textsOf(duck.Catalog, n))
	}
	return rows
}

func schemaTables(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		kind := either(t.IsMaterialized(), "MATERIALIZED VIEW", "BASE TABLE")
		rows = append(rows, textsOf(duck.Catalog, t.Namespace, t.Name, kind))
	}
	for _, v := range c.StoredViews() {
		rows = append(rows, textsOf(duck.Catalog, v.Namespace, v.Name, "VIEW"))
	}
	return rows
}

func schemaViews(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, v := range c.StoredViews() {
		rows = append(rows, textsOf(duck.Catalog, v.Namespace, v.Name, parse.WithJSONBOperators(v.Query), "NONE", "NO"))
	}
	return rows
}

func schemaColumns(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		place := 0
		for i, col := range t.Schema().Columns {
			if col.Hidden {
				continue
			}
			place++
			null := yesNo(!t.IsNotNull(i))
			rows = append(rows, append([]datum.Value{
				datum.TextOf(duck.Catalog), datum.TextOf(t.Namespace), datum.TextOf(t.Name), datum.TextOf(col.Name), integer(place),
				standardDefault(c, col), datum.TextOf(null), datum.TextOf(col.Type.Declared()),
			}, generationOf(col)...))
		}
	}
	for _, v := range c.StoredViews() {
		for i, col := range v.Columns {
			rows = append(rows, append([]datum.Value{
				datum.TextOf(duck.Catalog), datum.TextOf(v.Namespace), datum.TextOf(v.Name), datum.TextOf(col.Name), integer(i + 1),
				{},
				datum.TextOf("YES"), datum.TextOf(col.Type),
			}, generationOf(row.Column{})...))
		}
	}
	return rows
}
