package shell

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"strings"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/terminal"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// The lists of \d and its family. $1 is a pattern of schemas, $2 one of names.
const (
	listRelations = `SELECT t.table_schema AS schema, t.table_name AS name,
  CASE WHEN t.table_type = 'VIEW' THEN 'view' WHEN (k.definition->>'$.derived.queue') IS NOT NULL THEN 'queue'
    WHEN (k.definition->>'derived') IS NOT NULL THEN 'materialized view' ELSE coalesce(k.kind, 'system') END AS type
  FROM information_schema.tables t LEFT JOIN system.tables k ON k.namespace = t.table_schema AND k.name = t.table_name
  WHERE t.table_schema GLOB $1 AND t.table_name GLOB $2 AND ($1 <> '*' OR t.table_schema <> 'system')`
	listTables = listRelations + ` AND t.table_type <> 'VIEW' ORDER BY ALL`
	listViews  = `SELECT namespace AS schema, name, owner, query FROM system.views
  WHERE namespace GLOB $1 AND name GLOB $2 ORDER BY 1, 2`
	listMaterialized = `SELECT r.*, m.state, m.query FROM (` + listRelations + `) r
  LEFT JOIN system.materialized_views m ON m.namespace = r.schema AND m.name = r.name
  WHERE r.type IN ('materialized view', 'queue') ORDER BY 1, 2`
	listIndexes = `SELECT namespace AS schema, name, "table", columns, state FROM system.indexes
  WHERE namespace GLOB $1 AND (name GLOB $2 OR "table" GLOB $2) ORDER BY 1, 2`
	listSchemas = `SELECT s.schema_name AS schema, count(t.table_name) AS tables FROM information_schema.schemata s
  LEFT JOIN information_schema.tables t ON t.table_schema = s.schema_name
  WHERE s.schema_name GLOB $2 AND $1 = '*' GROUP BY 1 ORDER BY 1`
	listRoles  = `SHOW ROLES`
	listGrants = `SELECT g.role, coalesce(g.namespace, t.namespace) AS schema, coalesce(t.name, g.view, '*') AS name, g.privileges, g.granted_by
  FROM system.grants g LEFT JOIN system.tables t ON t.id = g.table_id
  WHERE coalesce(g.namespace, t.namespace, '') GLOB $1 AND coalesce(t.name, g.view, '*') GLOB $2 ORDER BY ALL`
)

// listing returns the command that shows a list.
func listing(query string) func(*session, context.Context, string) error {
	return func(s *session, ctx context.Context, arg string) error {
		if !strings.Contains(query, "$2") {
			return s.list(ctx, query)
		}
		schema, name := pattern(arg)
		return s.list(ctx, query, schema, name)
	}
}

// pattern returns those of schemas and of names. The tables of the schema system are in lists only
// if the schema is named.
func pattern(arg string) (schema, name string) {
	if arg == "" {
		return "*", "*"
	}
	parts := identifiers(arg)
	if len(parts) == 1 {
		return "*", parts[0]
	}
	return parts[0], parts[1]
}

// identifiers returns the names of a schema and a table, or of a table alone, as the server stores
// them: those without quotes are in lower case.
func identifiers(typed string) []string {
	names := []string{""}
	for _, t := range scan(typed) {
		switch {
		case t.text == ".":
			names = append(names, "")
		case t.kind == quotedName:
			names[len(names)-1] += sqlquote.Unescape(strings.Trim(t.text, `"`))
		default:
			names[len(names)-1] += strings.ToLower(t.text)
		}
	}
	if len(names) > 2 {
		names = names[len(names)-2:]
	}
	return names
}

func identifier(typed string) string {
	names := identifiers(typed)
	return names[len(names)-1]
}

// list shows the result of a query of the shell's own.
func (s *session) list(ctx context.Context, query string, params ...string) error {
	if s.Format != Table && s.Format != Vertical {
		return s.send(ctx, "", request(query, params))
	}
	found, err := s.server.ask(ctx, query, params...)
	if err != nil {
		return err
	}
	return s.show(func(out io.Writer, l look) error { return s.titled(out, l, "", &found[0]) })
}

// titled shows rows with a title, or without a title their number.
func (s *session) titled(out io.Writer, l look, title string, r *wire.Result) error {
	if title != "" {
		fmt.Fprintln(out, title)
	}
	var on sheet
	if s.Format == Vertical || s.expand == "on" {
		on = l.vertical(out, r)
	} else {
		on = l.table(out, r)
	}
	if err := draw(on, r); err != nil || title != "" {
		return err
	}
	_, err := fmt.Fprintln(out, footer{rows: r.RowCount, columns: len(r.Columns)})
	return err
}

// describe shows all tables and views, or what those of one name are made of.
func (s *session) describe(ctx context.Context, arg string) error {
	schema, name := pattern(arg)
	if arg == "" {
		return s.list(ctx, listRelations+" ORDER BY ALL", schema, name)
	}
	if len(identifiers(arg)) == 1 {
		schema = s.schema()
	}
	found, err := s.server.ask(ctx, listRelations+" ORDER BY ALL", schema, name)
	if err != nil {
		return err
	}
	if len(found[0].Rows) == 0 {
		return fmt.Errorf(`there is no table or view %s: \d lists them`, terminal.Clean(arg))
	}
	for _, row := range found[0].Rows {
		if err := s.relation(ctx, textOf(row[0]), textOf(row[1]), textOf(row[2])); err != nil {
			return err
		}
	}
	return nil
}

// textOf returns a value that is a text.
func textOf(v json.RawMessage) string {
	var s string
	if json.Unmarshal(v, &s) != nil {
		return string(v)
	}
	return s
}

// relation shows one table or view.
func (s *session) relation(ctx context.Context, schema, name, kind string) error {
	full := quoteName(schema) + "." + quoteName(name)
	queries := []struct{ title, sql string }{{terminal.Clean(schema+"."+name) + " (" + kind + ")", "DESCRIBE " + full}}
	switch kind {
	case "view":
		queries = append(queries, struct{ title, sql string }{"query", "SELECT query FROM system.views WHERE namespace = $1 AND name = $2"})
	case "system":
	case "materialized view", "queue":
		queries = append(queries, struct{ title, sql string }{"query", "SELECT state, query FROM system.materialized_views WHERE namespace = $1 AND name = $2"})
		fallthrough
	default:
		queries = append(queries, struct{ title, sql string }{"indexes", "SHOW INDEXES FROM " + full},
			struct{ title, sql string }{"policies", "SHOW POLICIES FROM " + full})
	}
	var results []wire.Result
	for _, q := range queries {
		var params []string
		if strings.Contains(q.sql, "$2") {
			params = []string{schema, name}
		}
		found, err := s.server.ask(ctx, q.sql, params...)
		if err != nil {
			return err
		}
		results = append(results, found[0])
	}
	return s.show(func(out io.Writer, l look) error {
		for i := range results {
			if i > 0 && len(results[i].Rows) == 0 {
				continue
			}
			if err := s.titled(out, l, queries[i].title, &results[i]); err != nil {
				return err
			}
		}
		return nil
	})
}

// quoteName writes a name as SQL, with quotes if it needs them.
func quoteName(n string) string {
	tokens := scan(n)
	if len(tokens) == 1 && tokens[0].kind == word && strings.ToLower(n) == n && !isKeyword(n) {
		return n
	}
	return sqlquote.Ident(n)
}

// functions lists those whose names match a pattern, or the ones that the manual describes.
func (s *session) functions(_ context.Context, arg string) error {
	r := wire.Result{Columns: []wire.Column{{Name: "function"}, {Name: "gives"}, {Name: "example"}}}
	add := func(cells ...string) {
		var row []json.RawMessage
		for _, c := range cells {
			raw, _ := json.Marshal(c) // a string always has a JSON text
			row = append(row, raw)
		}
		r.Rows = append(r.Rows, row)
	}
	glob := strings.ToLower(arg)
	told := map[string]bool{}
	for _, g := range builtin.FunctionGroups() {
		for _, f := range g.Functions {
			matches := arg == ""
			for _, name := range f.Names {
				ok, err := path.Match(glob, name)
				if err != nil {
					return fmt.Errorf("%s is no pattern: want one such as *date*", terminal.Clean(arg))
				}
				matches = matches || ok
				told[name] = true
			}
			if matches && f.About != "" {
				add(f.Call, f.About, f.Example)
			}
		}
	}
	for _, name := range builtin.FunctionNames() {
		if ok, _ := path.Match(glob, name); ok && !told[name] {
			add(name+"(...)", "in queries: DuckDB's manual tells", "")
		}
	}
	r.RowCount = int64(len(r.Rows))
	return s.show(func(out io.Writer, l look) error { return s.titled(out, l, "", &r) })
}
