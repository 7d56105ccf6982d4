package loader

import (
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

// generated is the key of rows that have none.
const generated = "row_id"

// definition is a table that is to be made for a file.
type definition struct {
	namespace, name string
	columns         []string // names, in the order of the file's
	types           []string
	key             []string // names
	stream, perUser bool
}

// define returns the definition of a table for the fields of a file.
func (j *job) define(found *survey) (*definition, error) {
	d := &definition{namespace: j.namespace, name: j.name, stream: j.Stream}
	for i := range j.fields {
		if f := &j.fields[i]; f.name == ownerColumn.name {
			d.perUser = true
		} else if f.name != "" {
			d.columns, d.types = append(d.columns, f.name), append(d.types, f.typ.Declared())
		}
	}
	for _, column := range j.ownKey() {
		f, err := j.fieldNamed(column)
		if err != nil {
			return nil, err
		}
		d.key = append(d.key, f.name)
	}
	if len(d.key) == 0 && !j.Stream {
		if i := found.key(j.fields, d.perUser); i >= 0 {
			d.key = []string{j.fields[i].name}
		}
	}
	return d, nil
}

// String is the statement that makes the table.
func (d *definition) String() string {
	var b strings.Builder
	b.WriteString("CREATE TABLE ")
	if d.namespace != "default" {
		b.WriteString(name(d.namespace) + ".")
	}
	b.WriteString(name(d.name) + " (")
	separator := "\n  "
	if len(d.key) == 0 && !d.stream {
		fmt.Fprintf(&b, "%s%s BIGINT PRIMARY KEY DEFAULT snowflake_id()", separator, d.free(generated))
		separator = ",\n  "
	}
	for i, column := range d.columns {
		fmt.Fprintf(&b, "%s%s %s", separator, name(column), d.types[i])
		separator = ",\n  "
	}
	if len(d.key) > 0 {
		keys := make([]string, len(d.key))
		for i, k := range d.key {
			keys[i] = name(k)
		}
		fmt.Fprintf(&b, "%sPRIMARY KEY (%s)", separator, strings.Join(keys, ", "))
	}
	b.WriteString("\n)")
	if d.stream {
		b.WriteString(" WITH (type = 'stream')")
	}
	if d.perUser {
		b.WriteString(" WITH (type = 'user')")
	}
	return b.String()
}

// free returns a name that no column of the file has.
func (d *definition) free(name string) string {
	for slices.ContainsFunc(d.columns, func(c string) bool { return strings.EqualFold(c, name) }) {
		name += "_"
	}
	return name
}

// reserved are the words that SQL does not take for names without quotes.
var reserved = strings.Fields(`all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate collation
	column concurrently constraint create cross current_catalog current_date current_role current_schema current_time current_timestamp
	current_user default deferrable desc distinct do else end except false fetch for foreign freeze from full grant group having ilike in
	initially inner intersect into is isnull join lateral leading left like limit localtime localtimestamp natural not notnull null offset on
	only or order outer overlaps placing primary qualify references returning right select session_user similar some symmetric table
	tablesample then to trailing true union unique user using variadic verbose when where window with`)

// name writes a name in SQL, without quotes where it needs none.
func name(text string) string {
	plain := text != "" && !slices.Contains(reserved, text)
	for i, r := range text {
		plain = plain && (r >= 'a' && r <= 'z' || r == '_' || i > 0 && r >= '0' && r <= '9')
	}
	if plain {
		return text
	}
	return sqlquote.Ident(text)
}
