package references

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// Read is a place where a query reads a column of a table.
type Read struct {
	Table  *Table
	Column string
	At     int // byte in the text, -1 if unknown
	// Shadowed says that a nearer source has the name too. The name is not ASCII, so it depends on
	// its spelling whether DuckDB finds it there.
	Shadowed bool
}

// SameName reports whether DuckDB takes two names for the same: it ignores only the case of ASCII
// letters.
func SameName(a, b string) bool {
	return len(a) == len(b) && parse.LowerASCII(a) == parse.LowerASCII(b)
}

// Reads resolves the names and stars of a query as DuckDB does, and returns the columns that they
// stand for. columnsOf returns the columns that * shows of a table or view, nil if they are not
// known. Where the syntax does not decide, Reads returns every column that may be meant.
func (s *Shape) Reads(columnsOf func(*Table) []string) []Read {
	r := &resolver{columns: map[*Table][]string{}, seen: map[readKey]bool{}}
	for _, t := range s.Tables {
		if !t.CTE {
			r.columns[t] = columnsOf(t)
		}
	}
	for i := range s.references {
		if r.reference, r.shadowed = &s.references[i], false; r.star {
			r.resolveStar()
		} else {
			r.resolveName()
		}
	}
	slices.SortStableFunc(r.reads, func(a, b Read) int { return a.At - b.At })
	return r.reads
}

// Mentions reports whether a name outside of the places in except could stand for a column of t, or
// for its whole row. Unlike Reads it ignores scopes, so it does not depend on how DuckDB resolves
// them.
func (s *Shape) Mentions(t *Table, column string, except []int) bool {
	alias := cmp.Or(t.Alias, t.Name)
	return slices.ContainsFunc(s.references, func(r reference) bool {
		for i, name := range r.names {
			isColumn := strings.EqualFold(name, column) && (i == 0 || strings.EqualFold(r.names[i-1], alias))
			if isColumn || i == len(r.names)-1 && strings.EqualFold(name, alias) {
				return !slices.Contains(except, r.at)
			}
		}
		return false
	})
}

// resolver finds the columns of one reference after the other.
type resolver struct {
	*reference
	columns map[*Table][]string
	seen    map[readKey]bool // columns that a star has read already
	reads   []Read

	shadowed bool // see Read
}

type readKey struct {
	table  *Table
	column int
}

// namesOf returns the names that the query knows the columns of a source by.
func (r *resolver) namesOf(s *source) []string {
	columns := r.columns[s.table]
	if len(s.names) == 0 {
		return columns
	}
	return slices.Concat(s.names, columns[min(len(s.names), len(columns)):])
}

// read notes the columns of a source that have a name, and reports whether there are any.
func (r *resolver) read(s *source, name string) (found bool) {
	for i, n := range r.namesOf(s) {
		if !strings.EqualFold(n, name) {
			continue
		}
		if found = found || SameName(n, name) || !parse.IsASCII(name); i < len(r.columns[s.table]) {
			r.reads = append(r.reads, Read{s.table, r.columns[s.table][i], r.at, r.shadowed})
		}
	}
	return found
}

// readRow notes all columns of a source that the reference does not leave out.
func (r *resolver) readRow(s *source) {
	names := r.namesOf(s)
	for i, column := range r.columns[s.table] {
		key := readKey{s.table, i}
		if r.seen[key] || hasName(r.except, names[i]) || r.common != nil && !r.isCommon(names[i]) {
			continue
		}
		r.seen[key], r.reads = true, append(r.reads, Read{s.table, column, r.at, r.shadowed})
	}
}

// isCommon reports whether the other side of a NATURAL JOIN may have a column.
func (r *resolver) isCommon(name string) bool {
	return slices.ContainsFunc(r.common, func(s *source) bool {
		return !s.complete && r.columns[s.table] == nil || hasName(r.namesOf(s), name)
	})
}

func (r *resolver) resolveStar() {
	for in := r.in; in != nil; in = in.outer {
		found := false
		for _, s := range in.sources {
			if len(r.names) == 0 || strings.EqualFold(s.alias, r.names[0]) {
				r.readRow(s)
				found = found || len(r.names) == 0 || SameName(s.alias, r.names[0])
			} else {
				r.read(s, r.names[0]) // the fields of a column
			}
		}
		if len(r.names) == 0 || found && !in.lateral {
			return
		}
	}
}

// resolveName looks for a name from the innermost query outwards. At each level it may be a column,
// with a table before it or fields after it, or else the whole row of a table.
func (r *resolver) resolveName() {
	last := len(r.names) - 1
	for in := r.in; in != nil; in = in.outer {
		found := false
		for _, s := range in.sources {
			found = r.read(s, r.names[0]) || found
			for i, name := range r.names[:last] {
				if strings.EqualFold(s.alias, name) && r.read(s, r.names[i+1]) && i == 0 && SameName(s.alias, name) {
					found = true
				}
			}
		}
		if found && !in.lateral {
			if r.shadowed = true; parse.IsASCII(strings.Join(r.names, "")) {
				return
			}
		}
		for _, s := range in.sources {
			if !found && strings.EqualFold(s.alias, r.names[last]) {
				r.readRow(s)
			}
		}
	}
}
