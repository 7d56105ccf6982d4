package read

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/references"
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
