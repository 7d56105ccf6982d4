package read

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/references"
)

// unqualify removes the namespace from columns that are written ns.t.c, because the alias of the
// view is only t. It refuses names that would not mean what they mean in PostgreSQL.
func (p *planner) unqualify() error {
	if err := p.CheckNames(p.tableCatalog()); err != nil {
		return err
	}
	p.removeColumnSchemas()
	return nil
}

func (p *planner) removeColumnSchemas() {
	tables := map[[2]string]bool{}
	for _, r := range p.Tables {
		tables[[2]string{foldedName(cmp.Or(r.Schema, p.namespace)), foldedName(r.Name)}] = true
	}
	for _, c := range p.Columns {
		if len(c.Names) < 3 || c.At < 0 || !tables[[2]string{foldedName(c.Names[0]), foldedName(c.Names[1])}] {
			continue
		}
		if _, starts, _ := parse.QualifiedName(p.Text, c.At); len(starts) > 1 {
			p.plan.edits = append(p.plan.edits, edit{at: starts[0], end: starts[1]})
		}
	}
}

// qualifyGrouped gives their tables to the columns that DuckDB would take for aliases in HAVING.
func (p *planner) qualifyGrouped() error {
	for _, c := range p.GroupedColumns(p.tableCatalog()) {
		if c.Table == "" {
			return problem.New(problem.Ambiguous, "%q may mean a column or an alias of the select list", c.Name).
				At(p.Position(c.At)).WithHint("choose another alias")
		}
		p.plan.edits = append(p.plan.edits, edit{at: c.At, end: c.At, with: sqlquote.Ident(c.Table) + "."})
	}
	return nil
}

func (p *planner) tableCatalog() references.Catalog {
	return references.Catalog{Schema: p.namespace, Columns: p.columnNames, HasFields: p.hasFields, Key: p.keyNames}
}

// keyNames returns the columns of a table's primary key, nil for anything else.
func (p *planner) keyNames(r *references.Table) (key []string) {
	names, _, _ := p.tableName(r)
	if t, err := p.catalog.Table(p.inNamespace(names)); err == nil {
		for _, k := range t.Schema().Key {
			key = append(key, t.Schema().Columns[k].Name)
		}
	}
	return key
}

// hasFields reports whether a column of a table or view is JSON, a struct or a map, or a list of these.
func (p *planner) hasFields(r *references.Table, column string) bool {
	names, _, _ := p.tableName(r)
	namespace, name := p.inNamespace(names)
	if v := p.catalog.StoredView(namespace, name); v != nil {
		return slices.ContainsFunc(v.Columns, func(c catalog.ViewColumn) bool {
			return c.Name == column &&
				(strings.HasPrefix(c.Type, "JSON") || strings.HasPrefix(c.Type, "STRUCT") || strings.HasPrefix(c.Type, "MAP"))
		})
	}
	t, err := p.catalog.Table(namespace, name)
	if err != nil {
		return false
	}
	place, ok := t.Schema().Column(column)
	return ok && strings.HasPrefix(t.Schema().Columns[place].Type.String(), "JSON")
}
