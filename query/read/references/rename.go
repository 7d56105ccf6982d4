package references

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// Name is the location of a column's name in the text.
type Name struct {
	At, End int
	Item    bool // it also names a column of a result
}

// Renamable returns all names that refer to the column from of the tables that isTable selects. It
// returns false unless the query certainly keeps its meaning when they and the column are renamed.
func (s *Shape) Renamable(columnsOf func(*Table) []string, isTable func(*Table) bool, from, to string) (all []Name, _ bool) {
	if len(s.Stars) > 0 || s.Natural || s.names[strings.ToLower(to)] || s.names[strings.ToLower(from)] {
		return nil, false
	}
	r := s.newResolver(columnsOf)
	for i := range s.references {
		r.reads = nil
		r.resolve(&s.references[i])
		if len(r.names) > 0 && strings.EqualFold(r.names[0], to) {
			return nil, false
		}
		if !slices.ContainsFunc(r.reads, func(read Read) bool { return isTable(read.Table) && read.Column == from }) {
			continue
		}
		name, ok := r.onlyColumn(s.Text, from)
		if !ok || len(r.names) == 1 && (!r.isLocal(to) || s.mayMeanAlias(from) || s.mayMeanAlias(to)) {
			return nil, false
		}
		if !slices.Contains(all, name) { // the parser repeats some expressions
			all = append(all, name)
		}
	}
	return all, true
}

// onlyColumn locates the last name of the reference, if it means one column and nothing else.
func (r *resolver) onlyColumn(text, column string) (Name, bool) {
	if r.star || r.inLambda || r.at < 0 || len(r.reads) != 1 || r.reads[0].Table.Renamed > 0 {
		return Name{}, false
	}
	names, starts, end := parse.QualifiedName(text, r.at)
	last := len(names) - 1
	if len(names) != len(r.names) || !SameName(names[last], column) || r.item && parse.TokenAt(text, end).IsSymbol(")") {
		return Name{}, false
	}
	return Name{starts[last], end, r.item}, true
}

// isLocal reports whether the reference reads a table of its own FROM clause, in which nothing can have
// a column with the given name.
func (r *resolver) isLocal(name string) bool {
	return slices.ContainsFunc(r.in.sources, func(s *source) bool { return s.table == r.reads[0].Table }) &&
		!slices.ContainsFunc(r.in.sources, func(s *source) bool { return r.columns[s.table] == nil || hasName(r.namesOf(s), name) })
}

// mayMeanAlias reports whether the query may define an alias, and has a clause that prefers it to a column.
func (s *Shape) mayMeanAlias(name string) bool {
	others := 0
	for t := range parse.Tokens(s.Text) {
		if strings.EqualFold(strings.Trim(s.Text[t.Start:t.End], `"'`), name) {
			others++
		}
	}
	columns := map[int]bool{}
	for _, c := range s.Columns {
		if hasName(c.Names, name) {
			columns[c.At] = true
		}
	}
	return others > len(columns) && len(parse.Keywords(s.Text, "having", "qualify", "order", "distinct")) > 0
}
