package loader

import (
	"errors"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/jsontext"
)

// conversion is a file, and what the loader makes of it without a server.
type conversion struct {
	name    string
	file    string // its name; "": a.csv
	text    string
	query   string // the options of the rows
	options Options
	table   string // the columns of the existing table; "": there is none

	columns string // of the table; "": not compared
	rows    string // the values that are sent, as JSON; rows are separated by " / "
	note    string // a part of the notes
	refusal string // a part of the error
}

func (c *conversion) run(t *testing.T) (columns, rows, notes string, err error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), c.file+choice(c.file == "", "a.csv"))
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.text), 0o600)); err != nil {
		t.Fatal(err)
	}
	j := &job{Loader: &Loader{Options: c.options}, path: path, table: tableOf(t, c.table)}
	if j.Query, err = url.ParseQuery(c.query); err != nil {
		t.Fatal(err)
	}
	f, err := openFile(path, nil)
	if err = errors.Join(err, j.parseOptions()); err != nil {
		t.Fatal(err)
	}
	defer f.close()
	if err := f.examine(&j.Options, &j.notes); err != nil {
		return "", "", "", explain(err)
	}
	if _, err := j.study(t.Context(), f); err != nil {
		return "", "", "", explain(err)
	}
	var defined []string
	for _, f := range j.fields {
		if f.name != "" {
			defined = append(defined, f.name+" "+f.typ.String())
		}
	}
	rows, err = sentRows(j)
	return strings.Join(defined, ", "), rows, strings.Join(j.notes, "\n"), explain(err)
}

func sentRows(j *job) (string, error) {
	r, err := j.source.open()
	if err != nil {
		return "", err
	}
	defer r.close()
	var rows []string
	for {
		next, err := r.next()
		if errors.Is(err, io.EOF) {
			return strings.Join(rows, " / "), nil
		}
		if err != nil {
			return "", err
		}
		object, err := appendRow(nil, next, j.fields)
		if err != nil {
			return "", err
		}
		var values []string
		if _, err := jsontext.Members(object, func(_, v []byte) error { values = append(values, string(v)); return nil }); err != nil {
			return "", err
		}
		rows = append(rows, strings.Join(values, " "))
	}
}

// tableOf returns a table with columns such as "id BIGINT, name TEXT". row_id is a generated key.
func tableOf(t *testing.T, columns string) *table {
	t.Helper()
	if columns == "" {
		return nil
	}
	existing := &table{namespace: "default", name: "t", kind: "shared"}
	for column := range strings.SplitSeq(columns, ", ") {
		name, declared, _ := strings.Cut(column, " ")
		typ, err := declaredType(declared)
		if err != nil {
			t.Fatal(err)
		}
		existing.columns = append(existing.columns, tableColumn{name, typ, name == generated, name == generated})
	}
	return existing
}

func checkConversions(t *testing.T, cases []conversion) {
	t.Helper()
	for _, c := range cases {
		columns, rows, notes, err := c.run(t)
		switch {
		case c.refusal != "":
			if err == nil || !strings.Contains(err.Error(), c.refusal) {
				t.Errorf("%s: rows %s, error %v\nwant the refusal %s", c.name, rows, err, c.refusal)
			}
		case err != nil, c.columns != "" && columns != c.columns, rows != c.rows, !strings.Contains(notes, c.note):
			t.Errorf("%s: error %v\n got %s\nwant %s\n got %s\nwant %s\nnotes: %s\nwant %s", c.name, err, columns, c.columns, rows, c.rows, notes, c.note)
		}
	}
}
