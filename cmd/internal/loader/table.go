package loader

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// table is a table of the server.
type table struct {
	namespace, name string
	identity        string // differs between tables of the same name, and between users with rows of their own
	user            string // who reads it
	kind            string // shared, user or stream
	columns         []tableColumn
}

type tableColumn struct {
	name      string
	typ       datum.Type
	key       bool
	defaulted bool
}

// ownerColumn is the hidden column of a user table.
var ownerColumn = tableColumn{name: "_user", typ: textType}

// describe returns a table, or nil if there is none of that name.
func (s *Server) describe(ctx context.Context, namespace, name string) (*table, error) {
	found, err := s.sql(ctx, `SELECT id, created, current_user_id(), kind FROM system.tables WHERE namespace = $1 AND name = $2`, namespace, name)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	t := &table{namespace: namespace, name: name, user: found[0][2], kind: found[0][3]}
	t.identity = strings.Join(found[0][:2], "/") + "/" + choice(t.kind == "user", t.user)
	columns, err := s.sql(ctx, `SELECT name, type, key_position, "default" FROM system.columns
		WHERE namespace = $1 AND "table" = $2 AND NOT hidden ORDER BY "position"`, namespace, name)
	if err != nil {
		return nil, err
	}
	for _, c := range columns {
		if strings.HasPrefix(c[1], `"`) { // an enum
			c[1] = "TEXT" + c[1][strings.LastIndexByte(c[1], '"')+1:]
		}
		typ, _ := declaredType(c[1]) // values for a type of a later release are sent as they are
		if s.isPlainNumeric(ctx, t, c[0], c[1]) {
			typ = datum.GrownTo(datum.FineScale)
			for range strings.Count(c[1], "[]") {
				typ = datum.ListType(typ)
			}
		}
		t.columns = append(t.columns, tableColumn{name: c[0], typ: typ, key: c[2] != "", defaulted: c[3] != ""})
	}
	return t, nil
}

// isPlainNumeric reports whether a column is a NUMERIC without a scale, which the server never rounds. Once
// it has grown, only the definition of its table distinguishes it from a DECIMAL.
func (s *Server) isPlainNumeric(ctx context.Context, t *table, column, typ string) bool {
	if typ = strings.TrimRight(typ, "[]"); typ != datum.GrownTo(0).String() && typ != datum.GrownTo(datum.FineScale).String() {
		return typ == "NUMERIC"
	}
	shown, _ := s.sql(ctx, "SHOW CREATE TABLE "+t.String()) // without it, the load warns of rounding
	declared := regexp.MustCompile(`[\s("]` + regexp.QuoteMeta(column) + `"? plain_numeric\(`)
	return slices.ContainsFunc(slices.Concat(shown...), declared.MatchString)
}

var typeWidth = regexp.MustCompile(`(?i)^(?:varchar|char|time)[a-z ]*\( *([0-9]+) *\)`)

// declaredType reads a type as CREATE TABLE does, with the n of VARCHAR(n) or TIMESTAMP(n).
func declaredType(text string) (datum.Type, error) {
	typ, err := datum.ParseType(datum.WireName(strings.ToUpper(text)))
	if found := typeWidth.FindStringSubmatch(text); found != nil && err == nil {
		width, _ := strconv.Atoi(found[1]) // WithWidth checks the range
		return typ.WithWidth(width)
	}
	return typ, err
}

// String returns the name for SQL.
func (t *table) String() string { return name(t.namespace) + "." + name(t.name) }

// column returns the column of a name, in other letter case if need be. It returns nil if there is
// no such column or no table.
func (t *table) column(name string) *tableColumn {
	if t == nil {
		return nil
	}
	if t.kind == "user" && name == ownerColumn.name {
		return &ownerColumn
	}
	i := slices.IndexFunc(t.columns, func(c tableColumn) bool { return c.name == name })
	if i < 0 {
		i = slices.IndexFunc(t.columns, func(c tableColumn) bool { return strings.EqualFold(c.name, name) })
	}
	if i < 0 {
		return nil
	}
	return &t.columns[i]
}

// unclaimed returns the column of a name, or else the first of name_2, name_3 and so on that no other
// column of the file has claimed. It returns nil if there is none.
func (t *table) unclaimed(name string, claimed map[string]bool) *tableColumn {
	c := t.column(name)
	for n := 2; c != nil && claimed[c.name]; n++ {
		c = t.column(name + "_" + strconv.Itoa(n))
	}
	return c
}

// hasColumnFor reports whether the heading at a place of a file names a column.
func (t *table) hasColumnFor(heading string, place int) bool {
	return t.column(heading) != nil || t.column(validName(heading, place)) != nil
}

// namedBy reports whether most cells of a record are names of columns.
func (t *table) namedBy(r *record) bool {
	named := 0
	for i, name := range r.names() {
		if name != "" && t.hasColumnFor(name, i) {
			named++
		}
	}
	return 2*named > r.filled()
}

// headedBy reports whether every cell of first names a column, and none of the other records is a
// wider header.
func (t *table) headedBy(first *record, others []*record) bool {
	for i, name := range first.names() {
		if !t.hasColumnFor(name, i) {
			return false
		}
	}
	return !slices.ContainsFunc(others, func(r *record) bool { return r.filled() > len(first.cells) && t.namedBy(r) })
}

// names returns the names of the columns that keep selects.
func (t *table) names(keep func(tableColumn) bool) []string {
	var names []string
	for _, c := range t.columns {
		if keep(c) {
			names = append(names, c.name)
		}
	}
	return names
}

// positional returns the columns that n cells without names fill. A generated key is left out
// unless there is a cell for every column.
func (t *table) positional(n int) []string {
	return t.names(func(c tableColumn) bool { return n >= len(t.columns) || !c.key || !c.defaulted })
}

// resolve returns the schema and the table that an option names. namespace is the default schema.
func (j *job) resolve(ctx context.Context, qualified, namespace string) (_, table string, err error) {
	table = qualified
	if schema, rest, ok := strings.Cut(qualified, "."); ok {
		table = rest
		if namespace, err = j.resolveName(ctx, "schema", schema, `SELECT schema_name FROM information_schema.schemata`); err != nil {
			return "", "", err
		}
	}
	table, err = j.resolveName(ctx, "table", table, `SELECT name FROM system.tables WHERE namespace = $1`, namespace)
	return namespace, table, err
}

// resolveName returns the name that the user means, among those that query lists. A name in double
// quotes is exact. Another one is folded to lower case, as in SQL, if it exists only in that form.
func (j *job) resolveName(ctx context.Context, kind, given, query string, params ...string) (string, error) {
	if len(given) > 2 && given[0] == '"' && given[len(given)-1] == '"' {
		return sqlquote.Unquote(given), nil
	}
	lower := strings.ToLower(given)
	found, err := j.sql(ctx, query, params...)
	if err != nil {
		return "", err
	}
	names := slices.Concat(found...)
	other := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, given) })
	switch exact, folded := slices.Contains(names, given), slices.Contains(names, lower); {
	case !exact && !folded && other >= 0:
		fmt.Fprintf(j.Out, "note: the %s %s is not %s; write the name with its capitals for that one\n", kind, sqlquote.Ident(given), sqlquote.Ident(names[other]))
	case lower == given:
	case exact && folded:
		fmt.Fprintf(j.Out, "note: the %s %s is used, not %s; write the name in lower case for that one\n", kind, sqlquote.Ident(given), name(lower))
	case folded:
		return lower, nil
	case !exact:
		fmt.Fprintf(j.Out, "note: the %s %s keeps its capitals, so SQL and kalam export need the double quotes\n", kind, sqlquote.Ident(given))
	}
	return given, nil
}
