package loader

import (
	"bytes"
	"maps"
	"slices"
	"strconv"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// interpretation is what decides, apart from the file, which values a row is written with.
type interpretation struct {
	Upsert      bool                `json:"upsert,omitempty"`
	SkipsSpaces bool                `json:"skips_spaces,omitempty"`
	Null        []string            `json:"null,omitempty"`
	Columns     map[string]spelling `json:"columns,omitempty"` // by their name in the file
}

// spelling is how one column is read. For a TEXT column it has what the options ask for.
type spelling struct {
	Omitted bool              `json:"omitted,omitempty"`
	Decimal tabular.Decimal   `json:"decimal,omitempty"`
	Dates   tabular.DateOrder `json:"dates,omitempty"`
}

func (j *job) interpretation() interpretation {
	in := interpretation{Upsert: j.mode == rowjson.Upsert, SkipsSpaces: j.source.csv.Spaces == tabular.SkipSpaces, Null: j.written.Null, Columns: make(map[string]spelling)}
	for i, key := range j.columnKeys() {
		in.Columns[key] = j.spelling(&j.fields[i])
	}
	return in
}

// columnKeys identifies the columns of the file, also those whose name is empty or repeated.
func (j *job) columnKeys() []string {
	keys, seen := make([]string, len(j.fields)), make(map[string]int)
	for i := range keys {
		name := j.fields[i].column.name
		keys[i] = name + choice(seen[name] > 0, "\n"+strconv.Itoa(seen[name]))
		seen[name]++
	}
	return keys
}

func (j *job) spelling(f *field) spelling {
	if given := j.written.Spelling; f.typ.Kind == datum.Text {
		return spelling{Decimal: choice(f.column.numeric(), given.Decimal), Dates: choice(f.column.dated(), given.Dates)}
	}
	return spelling{Omitted: f.name == "", Decimal: f.decimal, Dates: f.dates}
}

const replaceRows = "to replace the rows, empty the table (drop it if a type must change) and run the command again; " +
	"--mode upsert does so if the file has the key; --again writes all rows in addition"

// checkInterpretation refuses a load that would leave out rows which it reads differently from the
// run that wrote them.
func (j *job) checkInterpretation() error {
	before, now := j.journal.Reading, j.interpretation()
	switch {
	case !slices.Contains(j.known, true):
		return nil
	case now.Upsert && !before.Upsert:
		return invalid("--mode upsert cannot replace the rows of an earlier run, because the file has no key of %s", j.table).
			WithHint("%s", startOver)
	case now.SkipsSpaces && !before.SkipsSpaces && slices.ContainsFunc(j.fields, func(f field) bool { return f.typ.Kind == datum.Text }):
		return invalid("an earlier run kept the spaces after the separators of this file").
			WithHint("continue with --spaces keep; or %s", startOver)
	case before.SkipsSpaces && !now.SkipsSpaces:
		return invalid("an earlier run skipped the spaces after the separators of this file").
			WithHint("continue with --spaces skip; or %s", startOver)
	case slices.Equal(before.Null, now.Null) && maps.Equal(before.Columns, now.Columns):
		return nil
	}
	earlier := make([]spelling, len(j.fields))
	for i, key := range j.columnKeys() {
		earlier[i] = before.Columns[key]
	}
	rows, err := j.source.open()
	if err != nil {
		return err
	}
	defer rows.close()
	for place, known := range j.known {
		r, err := rows.next()
		if err != nil {
			return err
		}
		for _, v := range choice(known, r.values) {
			f, text := &j.fields[v.column], string(v.text)
			nulled := r.source != nil && text != "" && slices.Contains(before.Null, text) != slices.Contains(now.Null, text)
			if f.name != "" && (nulled || earlier[v.column].differs(j.spelling(f), f.typ.Kind, &v)) {
				return invalid("row %d: an earlier run wrote this row, and read %q in column %q differently or left it out", place+1, shortened(text), f.name).
					WithHint("%s", replaceRows)
			}
		}
	}
	return nil
}

// differs reports whether a value that was written with s means something else with now.
func (s spelling) differs(now spelling, kind datum.Kind, v *value) bool {
	text := bytes.TrimSpace(v.text)
	switch {
	case v.kind == nullValue || len(text) == 0:
		return false
	case s.Omitted:
		return true
	case v.kind == literalValue:
		return false
	case now.Decimal != "" && now.Decimal != s.Decimal: // without a separator, only unambiguous numbers were written
		return (s.Decimal != "" || kind == datum.Text) && bytes.ContainsAny(text, ".,")
	case now.Dates == "" || now.Dates == s.Dates:
		return false
	}
	date, ok := tabular.ScanDate(string(text))
	if !ok || s.Dates == "" {
		return ok && kind == datum.Text
	}
	first, _ := date.AppendISO(nil, s.Dates)
	second, _ := date.AppendISO(nil, now.Dates)
	return !bytes.Equal(first, second)
}
