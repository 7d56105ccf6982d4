package read

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// Restate returns the query of v as text that has the same meaning in a new view of any schema. It
// qualifies the tables and hides their later columns. narrowed reports whether there were such
// columns; the text may then be invalid, for example if a join reads both * and system columns.
func (e *Engine) Restate(ctx context.Context, c *catalog.Catalog, v *catalog.StoredView) (query string, narrowed bool, _ error) {
	r, err := e.reader()
	if err != nil {
		return "", false, err
	}
	text, end := queryOf(v), 0
	for t := range parse.Tokens(text) {
		end = t.End // a trailing comment would hide a semicolon
	}
	sh, err := references.Of(ctx, r.db, text[:end])
	if err != nil {
		return "", false, inView(err, v)
	}
	p := &planner{reader: r, catalog: c, caller: identity.Caller{Admin: true, Login: authorize.ViewOwner(c, v).Login}, within: v, namespace: v.Home, Shape: sh, plan: &Plan{Text: text[:end]}}
	for _, table := range p.Tables {
		if !table.CTE {
			p.restateTable(table)
		}
	}
	if p.narrowed { // a subquery that replaces a table has no schema
		p.removeColumnSchemas()
	}
	p.nameEnums((*datum.Enum).SQL)
	err = p.plan.apply()
	return parse.WithJSONBOperators(p.plan.sql), p.narrowed, err
}

func (p *planner) restateTable(r *references.Table) {
	names, starts, end := p.tableName(r)
	if len(names) == 0 {
		return
	}
	namespace, name := p.inNamespace(names)
	with := sqlquote.Ident(namespace) + "." + sqlquote.Ident(name)
	all := p.allColumnNames(namespace, name)
	if later := p.laterColumns(r, namespace, name, all); len(later) > 0 {
		p.narrowed = true
		kept := slices.DeleteFunc(slices.Clone(all), func(c string) bool { return slices.Contains(later, c) })
		if before := p.tokenBefore(starts[0]); before.Is("table") { // TABLE does not accept a subquery
			starts[0], with = before.Start, "SELECT "+sqlquote.Idents(kept)+" FROM "+with
		} else if p.changesOf(r) != nil || !p.expandStar(r, kept, later) {
			if !p.needs(r, "") { // no star would show them
				kept = append(kept, p.namedHidden(r)...)
			}
			items := sqlquote.Idents(kept)
			if p.changesOf(r) != nil { // its star has the system columns
				items = "* EXCLUDE (" + sqlquote.Idents(later) + ")"
			}
			with = "(SELECT " + items + " FROM " + p.takeHistory(r, namespace, name) + ")"
			if r.Alias == "" {
				with += " AS " + sqlquote.Ident(name)
			}
		}
	}
	p.plan.edits = append(p.plan.edits, edit{at: starts[0], end: end, with: with})
}

// namedHidden returns the system columns and the hidden columns of r that the query may read.
func (p *planner) namedHidden(r *references.Table) []string {
	byName := &planner{Shape: &references.Shape{Columns: p.Columns}}
	return slices.DeleteFunc(p.hiddenOf(r), func(c string) bool { return !p.namesHidden() || !byName.needs(r, c) })
}

// expandStar replaces the * of a simple query by the kept columns of its only table r. It returns
// false if the query has another form, or could also read a later column elsewhere.
func (p *planner) expandStar(r *references.Table, kept, later []string) bool {
	if len(p.Tables) != 1 || len(p.Stars) != 1 || parse.PlainQuery(p.Text) == nil {
		return false
	}
	rest := &planner{Shape: &references.Shape{Columns: p.Columns}}
	names, starts, end := parse.QualifiedName(p.Text, p.Stars[0].At)
	if len(names) == 0 || !strings.HasSuffix(p.Text[:end], "*") || slices.ContainsFunc(later, func(c string) bool { return rest.needs(r, c) }) {
		return false
	}
	p.plan.edits = append(p.plan.edits, edit{at: starts[0], end: end, with: sqlquote.Idents(kept)})
	return true
}
