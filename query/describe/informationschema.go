package describe

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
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

// columnPrivileges returns the rows of information_schema.column_privileges: one for each privilege
// that a role was granted on a column, directly or on its table or schema.
func columnPrivileges(c *catalog.Catalog) (rows [][]datum.Value) {
	for _, t := range c.Tables() {
		grants := slices.Concat(c.Rights().GrantsOn(t.Object()), c.Rights().GrantsOn(rights.Object{Schema: t.Namespace}))
		for _, column := range t.Schema().Columns {
			listed := map[string]identity.Access{}
			for _, g := range grants {
				if column.Hidden || g.Column != 0 && g.Column != column.ID {
					continue
				}
				for _, a := range []identity.Access{identity.Select, identity.Insert, identity.Update} {
					if g.Access&(a|identity.Own) == 0 || listed[g.Role]&a != 0 {
						continue
					}
					listed[g.Role] |= a
					rows = append(rows, textsOf(g.By, g.Role, duck.Catalog, t.Namespace, t.Name, column.Name, a.String(), yesNo(g.Access&identity.Own != 0)))
				}
			}
		}
	}
	return rows
}

// showsColumnPrivilege shows a privilege to the members of its grantee and to the table's owners.
func showsColumnPrivilege(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
	t, err := c.Table(row[3].Str(), row[4].Str())
	return err == nil && authorize.For(c, caller).Sees(t) && (c.Rights().IsMember(&caller, row[1].Str()) || authorize.For(c, caller).RequireOwner(t.Object()) == nil)
}

// showsColumn decides for information_schema.columns. As in PostgreSQL, a caller with column
// privileges sees the columns on which it has one.
func showsColumn(c *catalog.Catalog, caller identity.Caller, row []datum.Value) bool {
	if !authorize.For(c, caller).SeesName(row[1].Str(), row[2].Str()) {
		return false
	}
	t, err := c.Table(row[1].Str(), row[2].Str())
	if err != nil {
		return true // a view
	}
	place, ok := t.Schema().Column(row[3].Str())
	return ok && authorize.For(c, caller).ColumnRights(t).Has(rights.ColumnPrivileges, &t.Schema().Columns[place])
}
