package integration

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// edgeValues are values of each column type, as SQL and separated by " / ".
var edgeValues = [][2]string{
	{"BOOLEAN", "true / false"},
	{"SMALLINT", "-32768 / 32767"},
	{"INTEGER", "-2147483648 / 2147483647"},
	{"BIGINT", "-9223372036854775808 / 9223372036854775807 / 0"},
	{"REAL", "'0.1' / '3.4028235e38' / '1e-45' / 'NaN' / '-inf' / '-0.0' / 16777216"},
	{"DOUBLE", "'0.30000000000000004' / '1.7976931348623157e308' / '5e-324' / 'NaN' / 'inf' / '-0.0' / 1e21 / 25.125"},
	{"DECIMAL(38,10)", "'-9999999999999999999999999999.9999999999' / 0.0000000001 / 0"},
	{"DECIMAL(6,3)", "25.000 / 1.100"},
	{"TEXT", `'' / ' ' / ' a ' / '\N' / 'NULL' / 'a,b;c|d' / '"' / E'a\nb' / E'a\r\n' / E'\r' / E'\t' / '#x' / '007' / '=1+1' / '_x0041_' / '😀' / 'Total'`},
	{"BLOB", `'' / '\x00\xFF' / '\xD7\x6D\xF8'`},
	{"DATE", "'infinity' / '-infinity' / '0001-01-01' / '0044-03-15 (BC)' / '10000-01-01' / '1900-02-28' / '2024-02-29'"},
	{"TIME", "'00:00:00' / '24:00:00' / '23:59:59.999999'"},
	{"TIMESTAMP", "'infinity' / '-infinity' / '0044-03-15 (BC) 10:00:00' / '200000-01-01 00:00:01' / '2024-02-29 23:59:59.999999' / '2024-02-29' / '9999-12-31 23:59:59'"},
	{"TIMESTAMPTZ", "'infinity' / '-infinity' / '0044-03-15 (BC) 10:00:00Z' / '200000-01-01 00:00:01Z' / '2024-02-29 23:59:59.999999+02'"},
	{"UUID", "'00000000-0000-0000-0000-000000000000' / 'ffffffff-ffff-ffff-ffff-fffffffffffe'"},
	{"JSON", `'"a"' / '""' / '1.10' / 'true' / '{"a": [null, 12345678901234567890123]}' / '[]' / '"[1]"'`},
	{"TEXT[]", `[] / ['', NULL, 'a"b', '1', '<']`},
	{"DOUBLE[]", "['NaN'::DOUBLE, 'inf'::DOUBLE, 0.1, NULL]"},
	{"DECIMAL(38,2)[]", "[123456789012345678901234.50]"},
	{"DATE[]", "['infinity'::DATE, '2024-01-01'::DATE]"},
	{"BLOB[]", `[''::BLOB, '\xD7\x6D\xF8'::BLOB]`},
	{"UUID[]", "['00000000-0000-0000-0000-000000000001'::UUID, NULL]"},
	{"JSON[]", `['{"a":1}'::JSON, '"a"'::JSON]`},
}

// edgeTable returns the column list of a table with all edgeValues, and its rows. NULL fills the rest.
func edgeTable() (columns, rows string) {
	definitions := []string{"id BIGINT PRIMARY KEY"}
	tuples := make([]string, 20)
	for i, c := range edgeValues {
		definitions = append(definitions, fmt.Sprintf("c%d %s", i, c[0]))
		values := slices.Concat(strings.Split(c[1], " / "), slices.Repeat([]string{"NULL"}, len(tuples)))
		for row := range tuples {
			tuples[row] += ", " + values[row]
		}
	}
	for row := range tuples {
		tuples[row] = fmt.Sprintf("(%d%s)", row, tuples[row])
	}
	return "(" + strings.Join(definitions, ", ") + ")", strings.Join(tuples, ", ")
}

// exportAndLoad copies the result of a query through a file, and returns what both commands print.
func (s *served) exportAndLoad(query, name string, flags ...string) string {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), name)
	_, notes, code := command(s.t, "", "export", "--url", s.url, query, file)
	if code != 0 {
		s.t.Fatalf("%s: %s", name, notes)
	}
	return notes + s.load(append(flags, file)...)
}

func TestEveryTypeSurvivesExportAndLoad(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	columns, rows := edgeTable()
	s.sql("CREATE TABLE edges " + columns + "; INSERT INTO edges VALUES " + rows)
	rowsOf := func(table string) string { return s.sql("SELECT * FROM "+table+" ORDER BY id", "--format", "csv") }
	typesOf := func(table string) string {
		return s.cell(`SELECT type FROM system.columns WHERE "table" = '` + table + `' ORDER BY "position"`)
	}
	for _, format := range []string{"csv", "tsv", "ndjson", "parquet", "arrow", "arrows", "xlsx"} {
		table, want := "from_"+format, rowsOf("edges")
		if !slices.Contains([]string{"parquet", "arrow", "arrows"}, format) { // these keep the types
			s.sql("CREATE TABLE " + table + columns)
		}
		notes := s.exportAndLoad("edges", table+"."+format)
		if format == "xlsx" {
			s.want(notes, "empty texts and BLOBs become empty cells, as NULL does: 2")
			want = strings.Replace(want, `,"","",`, ",,,", 1)
		}
		if got := rowsOf(table); got != want {
			t.Errorf("%s came back as\n%s\nwant\n%s\n%s", format, got, want, notes)
		}
		if got, want := typesOf(table), typesOf("edges"); got != want {
			t.Errorf("%s came back with the types\n%s\nwant\n%s", format, got, want)
		}
	}
}

// What a format cannot carry gets a note, and rows that look like something else can be loaded.
func TestLimitsOfExportAndLoad(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	for _, name := range []string{"a.parquet", "b.arrow"} {
		s.want(s.exportAndLoad(`SELECT 'null'::JSON AS doc`, name), "null is stored as NULL")
	}
	const single = `SELECT * FROM (VALUES (NULL), (''), (E'\n""\n')) AS v(t)`
	s.want(s.exportAndLoad(single, "c.csv"), "TSV tells them apart): 2")
	s.exportAndLoad(single, "d.tsv")
	s.want(s.cell(`SELECT count(*) || '/' || count(t) FROM d`), "3/2")

	s.exportAndLoad(`SELECT i || ';x|' || i AS t FROM range(3) AS r(i)`, "e.csv")
	s.want(s.cell(`SELECT min(t) FROM e`), "0;x|0")

	const odd = `SELECT * FROM (VALUES ('x', '1', 'y'), (NULL, NULL, NULL), ('a', 'b', 'c'), ('Note: z', NULL, NULL)) AS v(a, b, c)`
	s.want(s.exportAndLoad(odd, "f.csv"), "skipped as empty (--all-lines loads it)")
	s.exportAndLoad(odd, "g.csv", "--all-lines")
	s.want(s.cell(`SELECT count(*) FROM g`), "4")
}

// The types of Parquet and Arrow say what a value is, whatever the column and the options.
func TestTypedValuesInOtherColumns(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	const query = `SELECT 1 AS id, 'hello'::BLOB AS b, ['a"'::BLOB, NULL] AS l, 1.250::DECIMAL(6,3) AS d, '1.250' AS t`
	const want = `hello a 1.25 1250`
	got := func(table string) string {
		return s.cell(`SELECT concat_ws(' ', b, replace(l[1], '"', ''), d::DOUBLE, t) FROM ` + table)
	}
	for _, format := range []string{"parquet", "arrow"} {
		s.sql(`DROP TABLE IF EXISTS typed; DROP TABLE IF EXISTS given; CREATE TABLE typed (id BIGINT PRIMARY KEY, b TEXT, l TEXT[], d DOUBLE, t BIGINT)`)
		s.exportAndLoad(query, "typed."+format, "--decimal", "comma")
		s.want(got("typed"), want)
		s.exportAndLoad(query, "given."+format, "--decimal", "comma", "--type", "b=TEXT", "--type", "l=TEXT[]", "--type", "d=REAL", "--type", "t=BIGINT")
		s.want(got("given"), want)

		file, _, _ := command(t, "", "export", "--url", s.url, query, "--format", format)
		s.sql(`TRUNCATE typed`)
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodPost,
			s.url+"/v1/tables/default/typed/rows?decimal=comma&format="+format, strings.NewReader(file))
		reply, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		reply.Body.Close()
		s.want(reply.Status+got("typed"), "200 OK"+want)
	}
	s.want(s.exportAndLoad(`SELECT 'abcd' AS b, now() AS at`, "notes.parquet", "--type", "b=BLOB", "--type", "at=TIMESTAMP"),
		"decoded from Base64, because it goes to a BLOB\nnote: column \"at\": it is stored in UTC")
	binary, _, _ := command(t, "", "export", "--url", s.url, `SELECT '\xFF'::BLOB AS b`, "--format", "arrows")
	s.want(s.loadFails(fileOf(t, "binary.arrows", []byte(binary)), "--type", "b=TEXT"), "is not UTF-8")
	s.want(s.loadFails(fileOf(t, "two.arrows", []byte(binary+binary))), "more data follow the end of the Arrow stream")
}
