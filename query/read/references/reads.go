package references

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/parse"
)

// Read is a location at which a query reads a column of a table.
type Read struct {
	Table  *Table
	Column string
	At     int // byte offset in the text; -1 if unknown
	// Shadowed reports that a nearer source also has the name. The name is not ASCII, so its
	// spelling determines whether DuckDB resolves it to that source.
	Shadowed bool
}

// SameName reports whether DuckDB considers two names equal. It ignores the case of ASCII letters
// only.
func SameName(a, b string) bool {
	return len(a) == len(b) && parse.LowerASCII(a) == parse.LowerASCII(b)
}

// Reads resolves the names and stars of a query as DuckDB does, and returns the columns that they
// refer to. columnsOf returns the columns that * expands to for a table or view, or nil if they are
// unknown. If the syntax is ambiguous, Reads returns every candidate column.
func (s *Shape) Reads(columnsOf func(*Table) []string) []Read {
	r := s.newResolver(columnsOf)
	for i := range s.references {
		r.resolve(&s.references[i])
	}
	slices.SortStableFunc(r.reads, func(a, b Read) int { return a.At - b.At })
	return r.reads
}

func (s *Shape) newResolver(columnsOf func(*Table) []string) *resolver {
	r := &resolver{columns: map[*Table][]string{}, seen: map[readKey]bool{}}
	for _, t := range s.Tables {
		if !t.CTE {
			r.columns[t] = columnsOf(t)
		}
	}
	return r
}

// resolve appends the reads of one reference.
func (r *resolver) resolve(ref *reference) {
	r.reference, r.shadowed = ref, false
	if r.star {
		r.resolveStar()
	} else {
		r.resolveName()
	}
}

// Mentions reports whether a name at a location not in except could refer to the given column of t,
// or to its whole row. Unlike Reads it ignores scopes, so it does not depend on how DuckDB resolves
// them. columns are those of t, which must have no column aliases.
func (s *Shape) Mentions(t *Table, columns []string, column string, except []int) bool {
	alias := cmp.Or(t.Alias, t.Name)
	return slices.ContainsFunc(s.references, func(r reference) bool {
		if r.isColumnOf(alias, columns) {
			return strings.EqualFold(r.names[len(r.names)-1], column) && !slices.Contains(except, r.at)
		}
		for i, name := range r.names {
			isColumn := strings.EqualFold(name, column) && (i == 0 || strings.EqualFold(r.names[i-1], alias))
			if isColumn || i == len(r.names)-1 && strings.EqualFold(name, alias) {
				return !slices.Contains(except, r.at)
			}
		}
		return false
	})
}

// isColumnOf reports whether r is column or alias.column for one of some columns. DuckDB prefers that
// meaning to a whole row, and to a field of a column that is named like the table.
func (r *reference) isColumnOf(alias string, columns []string) bool {
	if r.star || len(r.names) != 1 && (len(r.names) != 2 || !SameName(r.names[0], alias)) {
		return false
	}
	return slices.ContainsFunc(columns, func(c string) bool { return SameName(c, r.names[len(r.names)-1]) })
}

// resolver resolves references to columns, one reference at a time.
type resolver struct {
	*reference
	columns map[*Table][]string
	seen    map[readKey]bool // columns that a star has already read
	reads   []Read

	shadowed bool // see Read
}

type readKey struct {
	table  *Table
	column int
}

// namesOf returns the names under which a source's columns are visible in the query.
func (r *resolver) namesOf(s *source) []string {
	columns := r.columns[s.table]
	if len(s.names) == 0 {
		return columns
	}
	return slices.Concat(s.names, columns[min(len(s.names), len(columns)):])
}

// read records the columns of a source that have the given name, and reports whether there are any.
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

// readRow records all columns of a source that the reference does not exclude.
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

// isCommon reports whether the other side of a NATURAL JOIN may have the named column.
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

// systemColumns are those that every table has, although * omits them.
var systemColumns = []string{"_partition", "_offset", "_timestamp"}

// isIn reports whether the reference is a column of s.
func (r *resolver) isIn(s *source) bool {
	return r.isColumnOf(s.alias, r.namesOf(s)) || hasName(r.columns[s.table], s.alias) && r.isColumnOf(s.alias, systemColumns)
}

// resolveName looks up a name from the innermost query outward. At each level it may be a column,
// optionally preceded by a table or followed by fields, or else the whole row of a table.
func (r *resolver) resolveName() {
	last, mayBeRow := len(r.names)-1, true
	if last > 0 { // msg.room is a column of msg, even within a subquery that reads a table called room
		_, table := nearest(r.in, r.names[last-1])
		mayBeRow = table == nil
	}
	for in := r.in; in != nil; in = in.outer {
		found := false
		qualified := last > 0 && !in.lateral && slices.ContainsFunc(in.sources, r.isIn)
		for _, s := range in.sources {
			found = !qualified && r.read(s, r.names[0]) || found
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
			if !found && mayBeRow && strings.EqualFold(s.alias, r.names[last]) {
				r.readRow(s)
			}
		}
	}
}
