package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// hide excludes the columns that only full views have from every * that would show them.
func (p *planner) hide() error {
	if p.Natural {
		return problem.New(problem.Unsupported, "NATURAL JOIN cannot be used together with system columns").
			WithHint("write JOIN ... USING (columns)")
	}
	if len(p.internal) > 0 {
		p.hideInRows()
	}
	for _, s := range p.Stars {
		if len(s.Tables) == 0 {
			continue
		}
		if err := p.hideIn(s); err != nil {
			return err
		}
	}
	return nil
}

// hideInRows spells out the rows that the query of a write uses as values, as in to_json(t). The
// server has named a system column there, which must not change what the user's text means.
func (p *planner) hideInRows() {
	for _, row := range p.WholeRows(p.columnNames) {
		table, fields := sqlquote.Ident(row.Table.Alias), make([]string, len(row.Columns))
		for i, c := range row.Columns {
			fields[i] = sqlquote.Ident(c) + " := " + table + "." + sqlquote.Ident(c)
		}
		with := "struct_pack(" + strings.Join(fields, ", ") + ")"
		if row.Item {
			with += " AS " + table
		}
		p.plan.edits = append(p.plan.edits, edit{at: row.At, end: parse.TokenAt(p.Text, row.At).End, with: with})
	}
}

func (p *planner) hideIn(s *references.Star) error {
	if s.Columns && s.At < 0 {
		return nil // ORDER BY ALL and GROUP BY ALL mean the select list
	}
	names, _, end := parse.QualifiedName(p.Text, s.At)
	if s.Columns {
		return problem.New(problem.Unsupported, "COLUMNS cannot be used together with system columns").At(p.Position(s.At))
	}
	if len(names) == 0 || names[len(names)-1] != "*" {
		return p.hideInImplicit(s)
	}
	table := ""
	if len(names) > 1 {
		table = names[len(names)-2]
	}
	hidden := p.hiddenIn(s, table)
	if len(hidden) == 0 {
		return nil
	}
	list := strings.Join(hidden, ", ")
	exclude := parse.TokenAt(p.Text, end)
	if !exclude.Is("exclude") && !exclude.Is("except") {
		p.plan.edits = append(p.plan.edits, edit{at: end, end: end, with: " EXCLUDE (" + list + ")"})
		return nil
	}
	open := parse.TokenAt(p.Text, exclude.End)
	if !open.IsSymbol("(") {
		return problem.New(problem.Unsupported, "write EXCLUDE with its columns in parentheses").At(p.Position(exclude.End))
	}
	p.plan.edits = append(p.plan.edits, edit{at: open.End, end: open.End, with: list + ", "})
	return nil
}

// hideInImplicit adds a select list to a query that begins with FROM.
func (p *planner) hideInImplicit(s *references.Star) error {
	if len(p.hiddenIn(s, "")) == 0 {
		return nil
	}
	if from := parse.TokenAt(p.Text, max(s.At, 0)); from.Is("from") {
		list := strings.Join(p.hiddenIn(s, ""), ", ")
		p.plan.edits = append(p.plan.edits, edit{at: from.Start, end: from.Start, with: "SELECT * EXCLUDE (" + list + ") "})
		return nil
	}
	return problem.New(problem.Unsupported, "system columns need a written select list").At(p.Position(s.At))
}

// hiddenIn returns the qualified names of the columns that a * must not show. If table is not
// empty, these are only the columns of that table.
func (p *planner) hiddenIn(s *references.Star, table string) []string {
	var out []string
	for _, r := range s.Tables {
		if table != "" && !strings.EqualFold(r.Alias, table) {
			continue
		}
		for _, c := range p.hiddenOf(r) {
			if !slices.ContainsFunc(s.Exclude, func(e string) bool { return strings.EqualFold(e, c) }) {
				out = append(out, sqlquote.Ident(r.Alias)+"."+sqlquote.Ident(c))
			}
		}
	}
	return out
}

func (p *planner) hiddenOf(r *references.Table) []string {
	names, _, _ := p.tableName(r)
	namespace, name := p.inNamespace(names)
	t, err := p.catalog.Table(namespace, name)
	if err != nil || p.computedTable(namespace, name) != nil {
		return nil
	}
	hidden := duck.DigitsColumns(t.Schema())
	if p.changesOf(r) == nil {
		hidden = append(hidden, duck.SystemColumns()...)
	}
	for _, c := range t.Schema().Columns {
		if c.Hidden {
			hidden = append(hidden, c.Name)
		}
	}
	return hidden
}
