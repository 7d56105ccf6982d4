package rowjson

import (
	"bytes"
	"strings"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/suggest"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// decoder converts the JSON objects of one request to column values. It avoids maps and boxed
// values, because bulk loads spend most of their time here. It is not safe for concurrent use.
type decoder struct {
	table   *catalog.Table
	columns []row.Column
	hidden  bool           // the caller may set hidden columns
	places  map[string]int // see named
	// guess lists the columns of the last row's members in order, which usually predicts the next
	// row. Initially it lists the table's columns.
	guess    []int
	spelling tabular.Spelling // how values are formatted
	foreign  bool             // values may not be in Kalam's own format
	cells    bool             // strings are cells of an untyped file
	header   []int            // the column of each cell; nil before the first record
	lenient  bool             // unknown members are ignored
	values   []datum.Value    // the last row's values; text may share the row's memory
	set      []bool           // which columns the last row has; other values are stale
	version  []byte           // the text of the last row's _version, nil if it has none
	read     []byte           // the last row, if it was scanned but not yet passed to decode
	watcher  watcher
}

// newDecoder returns a decoder for the latest schema of t. Rows may set hidden columns only if
// hidden is true.
func newDecoder(t *catalog.Table, hidden bool) *decoder {
	columns := t.Schema().Columns
	d := &decoder{
		table: t, columns: columns, hidden: hidden, guess: make([]int, 0, len(columns)),
		values: make([]datum.Value, len(columns)), set: make([]bool, len(columns)),
	}
	for i := range columns {
		if hidden || !columns[i].Hidden {
			d.guess = append(d.guess, i)
		}
	}
	return d
}

// spell sets the format of values.
func (d *decoder) spell(s tabular.Spelling) {
	d.spelling, d.cells = s, s.Cells
	d.foreign = s != tabular.Spelling{Cells: s.Cells}
}

// decode reads one object into values and set, which remain valid until the next call or until raw
// changes. An unknown or duplicate member is an error, so that user data is never silently dropped.
func (d *decoder) decode(raw []byte) error {
	if d.hasRead(raw) || d.scan(raw) == len(raw) {
		d.read = nil
		return nil
	}
	return d.examine(raw)
}

// examine is the slow path of decode. It handles any row and reports errors.
func (d *decoder) examine(raw []byte) error {
	d.begin()
	member := 0
	_, err := jsontext.Members(raw, func(name, value []byte) error {
		if string(name) == VersionMember {
			return d.expect(value)
		}
		place, err := d.place(member, name)
		if d.lenient && problem.Is(err, problem.UnknownColumn) {
			return nil
		}
		if err != nil {
			return err
		}
		member++
		return d.enter(place, value)
	})
	return err
}

// begin resets the state of the last row.
func (d *decoder) begin() {
	clear(d.set)
	d.version, d.read, d.watcher.found = nil, nil, nil
}

// NullDocument is the value with which decoders of other formats pass the document null to a JSON
// column, because null itself means NULL. It is not valid JSON, so no valid row contains it.
const NullDocument = "NullDocument"

// enter decodes the value of a column.
func (d *decoder) enter(place int, value []byte) error {
	v, err := d.spelling.Value(value, d.columns[place].Type)
	if string(value) == NullDocument && d.columns[place].Type.Kind.IsJSON() {
		v, err = datum.CastValue(datum.TextOf("null"), d.columns[place].Type)
	}
	if err != nil {
		return datum.InColumn(d.columns[place].Name, err)
	}
	d.values[place], d.set[place] = v, true
	d.watch(place, bytes.Trim(value, `"`))
	return nil
}

// keep copies the last row's values, so that they no longer share its memory.
func (d *decoder) keep() {
	for i, given := range d.set {
		if given {
			d.values[i] = d.values[i].Clone()
		}
	}
}

// lacksKey reports whether the last row omits a key column that has no default.
func (d *decoder) lacksKey() bool {
	for _, i := range d.table.Schema().Key {
		if !d.set[i] && d.columns[i].Default == nil {
			return true
		}
	}
	return false
}

// fill sets the columns that the last row omits from the members of object.
func (d *decoder) fill(object []byte) error {
	_, err := jsontext.Members(object, func(name, value []byte) error {
		if place, ok := d.named()[string(name)]; ok && !d.set[place] {
			return d.enter(place, value)
		}
		return nil
	})
	return err
}

// expect records the row's precondition.
func (d *decoder) expect(value []byte) error {
	if d.version != nil {
		return problem.New(problem.DuplicateColumn, "%s is given twice", VersionMember)
	}
	d.version = value
	return nil
}

// named returns the indexes of the columns that the caller may set, by name. The map is built
// lazily, because most requests are small and do not need it.
func (d *decoder) named() map[string]int {
	if d.places == nil {
		d.places = make(map[string]int, len(d.columns))
		for i := range d.columns {
			if d.hidden || !d.columns[i].Hidden || d.columns[i].Name == catalog.KeyColumn {
				d.places[d.columns[i].Name] = i
			}
		}
	}
	return d.places
}

// place returns the index of the column for the row's member with the given ordinal and name.
func (d *decoder) place(member int, name []byte) (int, error) {
	if member < len(d.guess) {
		if i := d.guess[member]; string(name) == d.columns[i].Name {
			return i, d.once(i)
		}
	}
	i, ok := d.named()[string(name)]
	if !ok {
		if i, ok = d.inOtherCase(string(name)); !ok {
			return 0, d.unknown(string(name))
		}
		d.places[string(name)] = i // cached for the next row
	}
	d.guess = append(d.guess[:min(member, len(d.guess))], i)
	return i, d.once(i)
}

// inOtherCase finds a column by case-insensitive name, as SQL does. Go structs without tags produce
// capitalized names.
func (d *decoder) inOtherCase(name string) (place int, ok bool) {
	for i, c := range d.columns {
		if _, ok := d.named()[c.Name]; ok && strings.EqualFold(c.Name, name) {
			return i, true
		}
	}
	return 0, false
}

func (d *decoder) once(place int) error {
	if d.set[place] {
		return problem.New(problem.DuplicateColumn, "column %q is given twice", d.columns[place].Name)
	}
	return nil
}

func (d *decoder) unknown(name string) error {
	names := make([]string, 0, len(d.columns))
	for _, c := range d.columns {
		if _, ok := d.named()[c.Name]; ok {
			names = append(names, c.Name)
		}
	}
	if len(name) > 100 {
		name = name[:100]
	}
	p := problem.New(problem.UnknownColumn, "%s has no column %q", d.table.QualifiedName(), name)
	if near := suggest.Closest(name, names); near != "" {
		return p.WithHint("did you mean %q?", near)
	}
	return p.WithHint("DESCRIBE %s lists its columns", d.table.QualifiedName())
}
