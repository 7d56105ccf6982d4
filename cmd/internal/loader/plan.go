package loader

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// shaped reports whether the server picks the columns out of each row.
func (j *job) shaped() bool { return j.written.Shape.Into != "" || len(j.written.Shape.Paths) > 0 }

// plan decides for each column of the file where its values go and how they are read.
func (j *job) plan(found *survey) error {
	j.nameFields(found)
	var err error
	switch {
	case j.table == nil && j.shaped():
		err = fmt.Errorf("there is no table %s.%s: create it first, with the columns of --into and --path", j.namespace, j.name)
	case j.table == nil:
		err = j.giveTypes()
	case j.shaped():
		j.matchPaths()
	default:
		err = j.matchColumns()
	}
	if err == nil && j.table != nil {
		err = j.checkDefinition()
	}
	if err != nil {
		return err
	}
	return j.spell()
}

func (j *job) nameFields(found *survey) {
	given := make([]string, len(found.columns))
	for i, c := range found.columns {
		given[i] = c.name
	}
	var renamed []string
	for i, name := range columnNames(given) {
		c := found.columns[i]
		if i == 0 && j.createsUserTable(c) {
			j.fields = append(j.fields, field{column: c, name: ownerColumn.name, typ: ownerColumn.typ})
			continue
		}
		if layout := j.source.layout; layout != nil && c.name == "" && c.filled == 0 && (layout.header != nil || j.source.sheet != nil) {
			name = "" // a margin, or a separator at the end of each line
		} else if name != c.name && (layout == nil || layout.header != nil) {
			renamed = append(renamed, fmt.Sprintf("%q to %s", shortened(c.name), sqlquote.Ident(name)))
		}
		j.fields = append(j.fields, field{column: c, name: name})
	}
	if len(renamed) > 0 && j.table == nil {
		j.notes.add("renamed %s", listed(renamed))
	}
}

// createsUserTable reports whether the first column of a file has the owners of its rows, as in the
// export of a user table, and the table is new. A preview has no server, and creates no table.
func (j *job) createsUserTable(first *column) bool {
	return first.name == ownerColumn.name && j.table == nil && j.URL != "" && !j.Stream
}

// ownKey returns the columns of --key without the owner, with which the key of a user table always begins.
func (j *job) ownKey() []string {
	if !slices.ContainsFunc(j.fields, func(f field) bool { return f.name == ownerColumn.name }) {
		return j.Key
	}
	return slices.DeleteFunc(slices.Clone(j.Key), func(name string) bool { return name == ownerColumn.name })
}

// listed joins the first few of a list.
func listed(items []string) string {
	const most = 8
	if len(items) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(items[:most], ", "), len(items)-most)
	}
	return strings.Join(items, ", ")
}

// fieldNamed returns the field that has a name in the table or in the file.
func (j *job) fieldNamed(name string) (*field, error) {
	i := slices.IndexFunc(j.fields, func(f field) bool { return strings.EqualFold(f.name, name) })
	if i < 0 {
		i = slices.IndexFunc(j.fields, func(f field) bool { return f.name != "" && strings.EqualFold(f.column.name, name) })
	}
	if i < 0 {
		var names []string
		for _, f := range j.fields {
			names = append(names, f.name)
		}
		return nil, fmt.Errorf("the file has no column %q: there are %s", name, listed(names))
	}
	return &j.fields[i], nil
}

// giveTypes applies --type, and what other files need, to the fields of a new table.
func (j *job) giveTypes() error {
	for i := range j.fields {
		if f := &j.fields[i]; j.texts[j.keyOf(f)] && f.column.yieldsToText() && !j.hasGivenType(f) {
			f.typ = textType
			j.notes.add("%s: stays TEXT, because another file has texts or codes there; --type changes that", sqlquote.Ident(f.name))
		}
	}
	for _, column := range slices.Sorted(maps.Keys(j.Types)) {
		f, err := j.fieldNamed(column)
		if err != nil {
			return err
		}
		if f.typ, err = declaredType(j.Types[column]); err != nil {
			return err
		}
	}
	return nil
}

// matchPaths gives the cells of a CSV the types of the columns that --path takes them to.
func (j *job) matchPaths() {
	for i := range j.fields {
		f := &j.fields[i]
		if first := slices.IndexFunc(j.fields, func(o field) bool { return o.column.name == f.column.name }); first == i && f.column.name != "" {
			f.name = f.column.name
		}
		for _, p := range j.written.Shape.Paths {
			if c := j.table.column(p.Column); c != nil && p.Path == f.name && j.written.Shape.Into == "" {
				f.typ = c.typ
			}
		}
	}
}

// matchColumns finds the columns of the existing table for the fields.
func (j *job) matchColumns() error {
	if j.source.layout != nil && j.source.layout.header == nil {
		j.matchPositions()
	}
	claimed := make(map[string]bool)
	var unknown []string
	for _, exact := range []bool{true, false} {
		for i := range j.fields {
			f := &j.fields[i]
			c := j.table.column(f.column.name)
			if !exact {
				c = j.table.unclaimed(f.name, claimed)
			}
			switch {
			case f.name == "" || f.typ.Kind != datum.Null:
			case c != nil && !claimed[c.name] && (!exact || c.name == f.column.name):
				f.name, f.typ, claimed[c.name] = c.name, c.typ, true
			case exact:
			case f.column.name == rowjson.VersionMember:
				f.name = f.column.name
			case j.written.Lenient:
				unknown, f.name = append(unknown, sqlquote.Ident(f.name)), ""
			case j.Rejects == "" || j.source.layout != nil: // otherwise only the rows with this member are set aside
				return j.unknownColumn(f.name)
			}
		}
	}
	if err := j.checkRenamed(claimed); err != nil {
		return err
	}
	if len(claimed) == 0 && len(unknown) > 0 {
		return fmt.Errorf("%s has none of the columns %s", j.table, listed(unknown))
	}
	if len(unknown) > 0 {
		j.notes.add("left out, because the table has no such column: %s", listed(unknown))
	}
	return nil
}

// checkRenamed refuses a column of the file that goes to one of another name, such as _id to id, if
// an earlier file with both names may have put its values into id_2.
func (j *job) checkRenamed(claimed map[string]bool) error {
	for _, f := range j.fields {
		given := f.column.name
		if f.name == "" || given == "" || given == f.name {
			continue
		}
		other := j.table.column(f.name + "_2")
		if other != nil && !claimed[other.name] && other.name == validName(given, 0)+"_2" {
			return invalid("the column %q of the file may be %q or %q of %s", given, f.name, other.name, j.table).
				WithHint("rename it in the file to the one that is meant")
		}
	}
	return nil
}

// matchPositions names the fields of a file without a header after the columns of the table.
func (j *job) matchPositions() {
	if !slices.ContainsFunc(j.fields, func(f field) bool { return f.name != "" && j.table.column(f.name) == nil }) {
		return // the table was created from such a file
	}
	cells := len(j.fields)
	for cells > 1 && j.fields[cells-1].column.filled == 0 && cells > len(j.table.columns) {
		cells--
		j.fields[cells].name = ""
	}
	names := j.table.positional(cells)
	names = names[:min(cells, len(names))]
	for i, name := range names {
		j.fields[i].name = name
	}
	j.notes.add("the cells fill the columns %s", listed(names))
}

func (j *job) unknownColumn(name string) error {
	p := invalid("%s has no column %q", j.table, name)
	if j.table.column("column1") != nil && j.table.column("column2") != nil {
		return p.WithHint("the table seems to come from a file without a header: drop it, name another one with --table, or add --header false")
	}
	if near := suggest.Closest(name, j.table.names(func(tableColumn) bool { return true })); near != "" {
		return p.WithHint("did you mean %q?", near)
	}
	return p.WithHint("--ignore-unknown leaves it out; --header false says that the first line is a row")
}

// checkDefinition refuses options for a new table that the existing table contradicts.
func (j *job) checkDefinition() error {
	var faults []error
	exists := func(format string, args ...any) {
		faults = append(faults, fmt.Errorf("%s exists, and %s", j.table, fmt.Sprintf(format, args...)))
	}
	column := func(name string) *tableColumn {
		if f, err := j.fieldNamed(name); err == nil {
			name = f.name
		}
		return j.table.column(name)
	}
	for _, name := range slices.Sorted(maps.Keys(j.Types)) {
		typ, err := declaredType(j.Types[name])
		if err != nil {
			return err
		}
		if c := column(name); c == nil {
			exists("has no column %q for --type", name)
		} else if c.typ.Declared() != typ.Declared() {
			exists("its column %q is a %s, not a %s as --type says", c.name, c.typ.Declared(), typ.Declared())
		}
	}
	key := j.table.names(func(c tableColumn) bool { return c.key })
	if given := j.ownKey(); len(given) > 0 && (len(key) != len(given) || slices.ContainsFunc(given, func(name string) bool { c := column(name); return c == nil || !c.key })) {
		exists("its key is (%s), not what --key says", strings.Join(key, ", "))
	}
	if j.Stream && j.table.kind != "stream" {
		exists("is not a stream as --stream says")
	}
	if len(faults) > 0 {
		return fmt.Errorf("%w\nhint: alter or drop the table, or name another one with --table", errors.Join(faults...))
	}
	return nil
}

// spell decides how each column writes numbers or dates, and gives new columns their types.
func (j *job) spell() error {
	habits := &numberHabits{separator: j.source.csv.Separator}
	var orders []tabular.DateOrder
	for i := range j.fields {
		f := &j.fields[i]
		if f.column.mostlyNumeric() {
			habits.suspect(&f.column.numbers)
		}
		if c := f.column; isNumeric(f.typ.Kind) || f.typ.Kind == datum.Null && c.numeric() && !c.numbers.codes() && !c.versioned() {
			habits.add(&c.numbers)
		} else if order := c.dates.proven(); order != "" && (isInstant(f.typ.Kind) || c.dated()) && !slices.Contains(orders, order) {
			orders = append(orders, order)
		}
	}
	remarks := make(remarks)
	for i := range j.fields {
		f := &j.fields[i]
		c, open := f.column, f.typ.Kind == datum.Null && j.table == nil
		var err error
		switch {
		case f.name == "":
		case isNumeric(f.typ.Kind) || open && c.numeric():
			f.decimal = cmp.Or(j.written.Spelling.Decimal, habits.decimal(&c.numbers, f.typ.Kind))
			err = f.spellNumbers(j.written.Spelling.Decimal != "", remarks)
		case isInstant(f.typ.Kind) || open && c.dated():
			f.dates = cmp.Or(j.written.Spelling.Dates, c.dates.order(orders, habits.separator == ';' || habits.comma))
			err = f.spellDates(j.written.Spelling.Dates != "", remarks)
		case open:
			f.typ = c.plainType()
			f.remarkOnText(remarks)
		case f.typ.Kind == datum.Time && c.times.fine:
			remarks.add(f, "", "times are cut to microseconds")
		case c.elements != nil:
			f.noteRounding(c.elements, remarks)
		case tabular.Element(f.typ).Kind == datum.Blob && c.filled > 0 && !c.typed:
			remarks.add(f, "", "its texts are decoded from Base64, because the column is a %s", f.typ)
		case f.typ.Kind == datum.JSON && c.null:
			remarks.add(f, "", nullDocumentNote)
		}
		if err != nil && j.Rejects == "" {
			return datum.InColumn(f.name, err)
		}
	}
	remarks.report(&j.notes)
	return nil
}
