package read

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// tableName returns the parts of the name of a table, as parse.QualifiedName does. Definitions and
// writes convert only ASCII letters of an unquoted name to lower case, as PostgreSQL does. A query
// also finds the table whose name has all letters in lower case.
func (p *planner) tableName(r *references.Table) (names []string, starts []int, end int) {
	names, starts, end = parse.QualifiedName(p.Text, r.At)
	if len(names) == 0 || parse.IsASCII(p.Text[starts[0]:end]) {
		return names, starts, end
	}
	exact := slices.Clone(names)
	for i, at := range starts {
		if t := parse.TokenAt(p.Text, at); t.Kind == parse.TokenWord {
			exact[i] = parse.LowerASCII(t.Text)
		}
	}
	namespace, name := p.inNamespace(exact)
	if _, err := p.catalog.Table(namespace, name); err == nil || p.catalog.StoredView(namespace, name) != nil {
		return exact, starts, end
	}
	return names, starts, end
}

// inNamespace returns the namespace and the name of a table, given the parts of its name.
func (p *planner) inNamespace(names []string) (namespace, name string) {
	if len(names) == 2 {
		return names[0], names[1]
	}
	return p.namespace, names[len(names)-1]
}

// matchCase makes the name of a column match in any case. DuckDB ignores the case of ASCII letters
// only, so other references get the spelling of the column or alias that they refer to.
func (p *planner) matchCase() {
	if parse.IsASCII(p.Text) {
		return
	}
	refs, aliases := p.nonASCIINames()
	if len(refs) == 0 {
		return
	}
	direct := map[int][]string{}
	for _, read := range p.Reads(p.columnNames) {
		if !read.Shadowed {
			direct[read.At] = append(direct[read.At], read.Column)
		}
	}
	known := aliases
	for _, r := range p.Tables {
		if !r.CTE {
			known = append(known, p.columnNames(r)...)
		}
	}
	spellings := map[string][]string{}
	for _, name := range known {
		if key := foldedName(name); !slices.Contains(spellings[key], name) {
			spellings[key] = append(spellings[key], name)
		}
	}
	for _, r := range refs {
		meant := slices.DeleteFunc(slices.Clone(direct[r.at]), func(c string) bool { return !strings.EqualFold(c, r.name) })
		if len(meant) == 0 {
			meant = spellings[foldedName(r.name)]
		}
		if len(meant) > 0 && !slices.ContainsFunc(meant, func(c string) bool { return references.SameName(c, r.name) }) {
			p.plan.edits = append(p.plan.edits, edit{at: r.token.Start, end: r.token.End, with: sqlquote.Ident(meant[0])})
		}
	}
}

// foldedName returns the same text for names that differ only in case.
func foldedName(name string) string { return strings.ToLower(strings.ToUpper(name)) }

// nameReference is a name that refers to a column.
type nameReference struct {
	token parse.Token
	name  string // as written, without quotes
	at    int    // where it begins with its table, or where the token does
}

// nonASCIINames returns the names in the query that have other than ASCII characters: those that
// refer to columns, and the aliases.
func (p *planner) nonASCIINames() (refs []nameReference, aliases []string) {
	const other = -1
	begins := map[int]int{} // by the byte at which a part of a qualified name begins
	note := func(at int, isColumn bool) {
		_, starts, _ := parse.QualifiedName(p.Text, at)
		for i, start := range starts {
			if begins[start] = other; isColumn && i == len(starts)-1 {
				begins[start] = at
			}
		}
	}
	for _, c := range p.Columns {
		note(c.At, true)
	}
	for _, r := range p.Tables {
		note(r.At, false)
	}
	for t, listed := range parse.ListedNames(p.Text) {
		if parse.IsASCII(t.Text) {
			continue
		}
		name := t.Text
		if t.Kind == parse.TokenQuoted {
			name = t.Name()
		}
		switch at, placed := begins[t.Start]; {
		case placed && at != other:
			refs = append(refs, nameReference{t, name, at})
		case listed:
			refs = append(refs, nameReference{t, name, t.Start})
		case !placed:
			aliases = append(aliases, name)
		}
	}
	return refs, aliases
}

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
