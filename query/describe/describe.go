package describe

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
)

// Show answers SHOW. Its counts include the changes of its transaction; outside of one they are
// nil.
func (e *Engine) Show(ctx context.Context, st call.Statement, show parse.Show, changes *access.Pending) (result.Table, error) {
	switch show.What {
	case "schemas":
		var rows [][]datum.Value
		c := st.Catalog(e.Materializer)
		for _, n := range c.Namespaces() {
			if authorize.For(c, st.Caller).SeesPartOf(n) {
				rows = append(rows, textsOf(n))
			}
		}
		return result.Table{Columns: textColumns("name"), Rows: rows}, nil
	case "indexes":
		return e.showIndexes(st, show.Table)
	case "policies":
		return e.showPolicies(st, show.Table)
	case "stats":
		return e.showStats(ctx, st, show.Table, changes)
	case "schema history":
		return e.showSchemaHistory(st, show.Table)
	case "users", "roles":
		return e.showRoles(st, show.What == "users")
	case "grants":
		return e.showGrants(st, show.Role)
	}
	return showTables(st.Catalog(e.Materializer), st.Caller, show.Namespace)
}

// showTables answers SHOW TABLES: of one schema, or of all but the server's own. It lists what the
// caller has any right on.
func showTables(c *catalog.Catalog, caller identity.Caller, namespace string) (result.Table, error) {
	var rows [][]datum.Value
	if namespace != "" && !authorize.For(c, caller).SeesPartOf(namespace) {
		return result.Table{}, authorize.For(c, caller).RequireOnSchema(identity.OnSchemas, namespace)
	}
	if err := c.CheckNamespace(cmp.Or(namespace, catalog.DefaultNamespace)); err != nil {
		return result.Table{}, err
	}
	for _, t := range c.Tables() {
		if !authorize.For(c, caller).Sees(t) {
			continue
		}
		if t.Namespace == namespace || namespace == "" && t.Namespace != catalog.SystemNamespace {
			kind := string(t.Kind)
			if t.Derived != nil {
				kind = t.Noun()
			}
			rows = append(rows, textsOf(t.Namespace, t.Name, kind))
		}
	}
	for _, v := range c.StoredViews() {
		if (v.Namespace == namespace || namespace == "") && authorize.For(c, caller).SeesName(v.Namespace, v.Name) {
			rows = append(rows, textsOf(v.Namespace, v.Name, "view"))
		}
	}
	slices.SortFunc(rows, func(a, b []datum.Value) int {
		return cmp.Or(strings.Compare(a[0].Str(), b[0].Str()), strings.Compare(a[1].Str(), b[1].Str()))
	})
	return result.Table{Columns: textColumns("namespace", "name", "type"), Rows: rows}, nil
}

// showIndexes answers SHOW INDEXES FROM t.
func (e *Engine) showIndexes(st call.Statement, name parse.TableName) (result.Table, error) {
	t, err := st.Known(st.Catalog(e.Materializer), name)
	if err != nil {
		return result.Table{}, err
	}
	var rows [][]datum.Value
	for _, unique := range uniqueIndexes(t) {
		rows = append(rows, unique[2:5])
	}
	for _, ix := range t.ListedIndexes() {
		rows = append(rows, []datum.Value{datum.TextOf(ix.Name), datum.TextOf(indexedColumns(t, ix)), datum.TextOf(indexState(ix))})
	}
	return result.Table{Columns: textColumns("name", "columns", "state"), Rows: rows}, nil
}

func indexState(ix *catalog.Index) string {
	if ix.IsUnused() {
		return "unused"
	}
	return either(ix.Usable(), "ready", "building")
}

// indexedColumns lists the columns of an index that users know of.
func indexedColumns(t *catalog.Table, ix *catalog.Index) string {
	var names []string
	for _, place := range t.IndexedColumns(ix) {
		if c := t.Schema().Columns[place]; !c.Hidden {
			names = append(names, c.Name)
		}
	}
	computed := ix.Computation()
	return strings.Join(append(names, t.PartNames(computed, t.ShownParts(computed))...), ", ")
}

// Describe answers DESCRIBE t with a row for each visible column, as DuckDB does.
func (e *Engine) Describe(st call.Statement, name parse.TableName) (result.Table, error) {
	out := result.Table{Columns: textColumns("column_name", "column_type", "null", "key", "default", "check")}
	catalog, namespace := st.Catalog(e.Materializer), st.NamespaceOf(name)
	if c := e.Reads.Computed(namespace, name.Name); c != nil && !c.Stored {
		for _, f := range c.Columns {
			out.Rows = append(out.Rows, append(textsOf(f.Name, f.Type.String(), "YES"), datum.Value{}, datum.Value{}, datum.Value{}))
		}
		return out, nil
	}
	if v := catalog.StoredView(namespace, name.Name); v != nil {
		if err := authorize.For(catalog, st.Caller).RequireOnView(identity.OnTables, v); err != nil {
			return out, call.At(err, name.Position)
		}
		for _, c := range v.Columns {
			out.Rows = append(out.Rows, append(textsOf(c.Name, c.Type, "YES"), datum.Value{}, datum.Value{}, datum.Value{}))
		}
		return out, nil
	}
	t, err := st.Known(catalog, name)
	if err != nil {
		return out, err
	}
	for i, c := range t.Schema().Columns {
		if c.Hidden {
			continue
		}
		out.Rows = append(out.Rows, append(textsOf(c.Name, c.Type.Declared(), yesNo(!t.IsNotNull(i))), keyText(t, i), currentDefault(catalog, c), checksText(t, c.Name)))
	}
	return out, nil
}
