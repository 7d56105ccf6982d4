package rowjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// quakes returns a table with common column types.
func quakes(t testing.TB) *catalog.Table {
	t.Helper()
	return tableOf(t, "quakes", []field{
		{"id", "TEXT"},
		{"at", "TIMESTAMPTZ"},
		{"magnitude", "DOUBLE"},
		{"depth", "DECIMAL(10,3)"},
		{"place", "TEXT"},
		{"felt", "INTEGER"},
		{"reviewed", "BOOLEAN"},
		{"station", "BIGINT"},
		{"detail", "JSON"},
		{"tags", "TEXT[]"},
	})
}

// wide returns a table of 20 columns.
func wide(t testing.TB) *catalog.Table {
	t.Helper()
	fields := []field{{"code", "BIGINT"}, {"country", "TEXT"}, {"amount", "DOUBLE"}, {"placed", "TIMESTAMP"}}
	for i := range 8 {
		fields = append(fields, field{fmt.Sprint("quantity", i), "BIGINT"}, field{fmt.Sprint("note", i), "TEXT"})
	}
	return tableOf(t, "wide", fields)
}

type field struct{ name, kind string }

// tableOf returns a table whose first column is the key.
func tableOf(t testing.TB, name string, fields []field) *catalog.Table {
	t.Helper()
	columns := []row.Column{}
	for i, c := range fields {
		typ, err := datum.ParseType(c.kind)
		if err != nil {
			t.Fatal(err)
		}
		columns = append(columns, row.Column{ID: uint32(i + 1), Name: c.name, Type: typ, NotNull: i == 0})
	}
	m, err := materializer.New(materializer.Options{Backend: func(func() error) (storage.Backend, error) { return nil, errors.ErrUnsupported }})
	if err != nil {
		t.Fatal(err)
	}
	table, _, err := ddl.Edit(m.Catalog()).CreateTable(&catalog.Table{
		Namespace: "default", Name: name, Versions: []*row.Schema{{Version: 1, Columns: columns, Key: []int{0}}},
	}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func quakeRow(i int) string {
	return fmt.Sprintf(`{"id":"us%08d","at":"2026-01-02T03:04:05.678Z","magnitude":%d.25,"depth":"12.5","place":"10 km NNE of Somewhere, Chile",`+
		`"felt":%d,"reviewed":true,"station":9007199254740993,"detail":{"net":"us","n":[1,2]},"tags":["a","b"]}`, i, i%9, i%100)
}

func TestDecoderReadsValues(t *testing.T) {
	t.Parallel()
	d := newDecoder(quakes(t), false)
	if err := d.decode([]byte(quakeRow(3))); err != nil {
		t.Fatal(err)
	}
	want := []string{
		"us00000003", "2026-01-02 03:04:05.678+00", "3.25", "12.500", "10 km NNE of Somewhere, Chile", "3", "true", "9007199254740993",
		`{"net":"us","n":[1,2]}`, "[a, b]",
	}
	for i, v := range d.values {
		if !d.set[i] || v.String() != want[i] {
			t.Errorf("column %d is %s, want %s", i, v, want[i])
		}
	}
	if err := d.decode([]byte(`{ "place" : null , "\u0069d" : "x" }`)); err != nil {
		t.Fatal(err)
	}
	for i := range d.values {
		if given := i == 0 || i == 4; d.set[i] != given {
			t.Errorf("column %d: set is %v", i, d.set[i])
		}
	}
	if d.values[0].Str() != "x" || !d.values[4].IsNull() {
		t.Errorf("values %v", d.values)
	}
}

// Names are case-insensitive, as in SQL.
func TestDecoderFoldsNames(t *testing.T) {
	t.Parallel()
	d := newDecoder(quakes(t), false)
	for range 2 {
		if err := d.decode([]byte(`{"ID":"a","Felt":5}`)); err != nil || d.values[0].Str() != "a" || !d.set[5] {
			t.Errorf("values %v, %v", d.values, err)
		}
	}
	if err := d.decode([]byte(`{"id":"a","ID":"b"}`)); !problem.Is(err, problem.DuplicateColumn) {
		t.Error(err)
	}
}

func TestDecoderRefuses(t *testing.T) {
	t.Parallel()
	for row, want := range map[string]struct {
		code problem.Code
		text string
	}{
		`{"id":"a","magnitud":1}`:       {problem.UnknownColumn, `did you mean "magnitude"?`},
		`{"id":"a","zzzzzz":1}`:         {problem.UnknownColumn, `DESCRIBE default.quakes`},
		`{"id":"a","id":"b"}`:           {problem.DuplicateColumn, `"id" is given twice`},
		`{"id":"a","felt":1.5}`:         {problem.InvalidValue, `column "felt"`},
		`{"id":"a","felt":"many"}`:      {problem.InvalidValue, `column "felt"`},
		`{"id":"a","felt":3000000000}`:  {problem.OutOfRange, `column "felt"`},
		`{"id":"a","felt":true}`:        {problem.TypeMismatch, `column "felt"`},
		`{"id":"a","felt":[1]}`:         {problem.TypeMismatch, `column "felt"`},
		`{"id":"a","at":"2026-13-01"}`:  {problem.InvalidValue, `column "at"`},
		`{"id":"a" "felt":1}`:           {problem.BadJSON, `a comma or } is due after the value of "id"`},
		`{"id":"a","felt"}`:             {problem.BadJSON, `a colon is due after "felt"`},
		`{"id":"a","felt":}`:            {problem.BadJSON, `a value is due`},
		`{"id":"a",}`:                   {problem.BadJSON, `no comma behind the last element`},
		`{"id":"a", // first` + "\n}":   {problem.BadJSON, `no comments`},
		`{'id':"a"}`:                    {problem.BadJSON, `not single ones`},
		`{id:"a"}`:                      {problem.BadJSON, `name in double quotes`},
		`{"id":"a","felt":01}`:          {problem.BadJSON, `01`},
		`{"id":"a","felt":nul}`:         {problem.BadJSON, `nul`},
		`{"id":"a","detail":{"a":tru}}`: {problem.BadJSON, `column "detail"`},
		`{"id":"\x"}`:                   {problem.BadJSON, `column "id"`},
		"{\"id\":\"\xff\"}":             {problem.BadJSON, `column "id"`},
		`{"\x":"a"}`:                    {problem.BadJSON, `is not a JSON string`},
	} {
		err := newDecoder(quakes(t), false).decode([]byte(row))
		p := problem.As(err)
		if p == nil || p.Code != want.code || !strings.Contains(p.Message+p.Hint, want.text) {
			t.Errorf("%s: %v (%+v), want %s", row, err, p, want.code)
		}
	}
}

func TestHiddenColumnsAreForAdmins(t *testing.T) {
	t.Parallel()
	table := quakes(t)
	table.Versions[0].Columns[9].Hidden = true
	if err := newDecoder(table, false).decode([]byte(`{"tags":[]}`)); !problem.Is(err, problem.UnknownColumn) {
		t.Error(err)
	}
	if err := newDecoder(table, true).decode([]byte(`{"tags":[]}`)); err != nil {
		t.Error(err)
	}
}

// FuzzBody passes arbitrary bodies to the row decoder. It must not panic, every rejection must be a
// problem.Error, and accepted input must decode as it does with encoding/json.
func FuzzBody(f *testing.F) {
	for _, body := range []string{
		quakeRow(1), "[" + quakeRow(1) + "," + quakeRow(2) + "]", quakeRow(1) + "\n" + quakeRow(2), `[{"id":"a"},{"id":]`, `{"id":"\ud800"}`,
		`[]`, `{`, `{"id":"a","detail":{"x":"}"}}`, `{"tags":["a",null,"\""]}`, `{"felt":1e2,"depth":1.50}`,
	} {
		f.Add([]byte(body))
	}
	table := quakes(f)
	f.Fuzz(func(t *testing.T, body []byte) {
		checkScan(t, body, newDecoder(table, false))
		s := tabular.NewJSON(bytes.NewReader(body), nil, 4<<10)
		d := NewDrafter(table, identity.Root, 0, drafting.NewIDs(1), Upsert, AnyRow())
		for {
			row, err := s.Next()
			if err == nil {
				_, _, err = d.Draft(row)
				if err == nil {
					checkMembers(t, row, d.decoder)
				}
			}
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				if problem.As(err) == nil {
					t.Fatalf("%q: %v is no problem", body, err)
				}
				return
			}
		}
	})
}

// checkMembers compares the decoded members with those that encoding/json finds in the row.
func checkMembers(t *testing.T, row []byte, d *decoder) {
	t.Helper()
	var members map[string]json.RawMessage
	if err := json.Unmarshal(row, &members); err != nil {
		t.Fatalf("%q was taken, encoding/json says %v", row, err)
	}
	for i, c := range d.columns {
		if _, given := members[c.Name]; given != d.set[i] {
			t.Fatalf("%q: %s given is %v, set is %v", row, c.Name, given, d.set[i])
		}
	}
}

// BenchmarkDraft measures, on one core, the stages of a bulk load that precede the log: splitting,
// decoding and drafting.
func BenchmarkDraft(b *testing.B) {
	for _, c := range []struct {
		name  string
		table *catalog.Table
		row   func(i int) string
	}{
		{"quakes", quakes(b), quakeRow},
		{"short", tableOf(b, "short", []field{{"id", "BIGINT"}, {"room", "TEXT"}, {"body", "TEXT"}}), func(i int) string {
			return fmt.Sprintf(`{"id":%d,"room":"room-%d","body":"the quick brown fox jumps over the lazy dog %d"}`, i, i%40, i)
		}},
		{"wide", wide(b), func(i int) string {
			row := fmt.Appendf(nil, `{"code":%d,"country":"country-%d","amount":%d.25,"placed":"2023-11-14T22:13:20Z"`, i<<40, i%40, i)
			for c := range 8 {
				row = fmt.Appendf(row, `,"quantity%d":%d,"note%d":"%s%d"`, c, i*c%1000, c, strings.Repeat("ab ", (i+c)%8), i)
			}
			return string(row) + "}"
		}},
	} {
		b.Run(c.name, func(b *testing.B) { benchmarkDraft(b, c.table, c.row) })
	}
}

func benchmarkDraft(b *testing.B, table *catalog.Table, row func(i int) string) {
	b.Helper()
	var body strings.Builder
	const rows = 1000
	for i := range rows {
		body.WriteString(row(i))
		body.WriteByte('\n')
	}
	b.SetBytes(int64(body.Len()))
	b.ReportAllocs()
	buf := make([]byte, 0, 64<<10)
	for b.Loop() {
		s := tabular.NewJSON(strings.NewReader(body.String()), buf, 1<<20)
		d := NewDrafter(table, identity.Root, 0, drafting.NewIDs(1), Upsert, AnyRow())
		s.End = d.End
		for range rows {
			row, err := s.Next()
			if err != nil {
				b.Fatal(err)
			}
			if _, _, err := d.Draft(row); err != nil {
				b.Fatal(err)
			}
		}
	}
	b.ReportMetric(b.Elapsed().Seconds()*1e9/(float64(b.N)*rows), "ns/row")
}
