package integration

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/xuri/excelize/v2"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func exportFlagCases(t *testing.T, s *served) map[string]flagCase {
	t.Helper()
	there := fileOf(t, "there.csv", nil)
	export := func(query string, more ...string) []string {
		return append([]string{"export", "--url", s.url, query}, more...)
	}
	return map[string]flagCase{
		"kalam export --url":              {export(`SELECT 41 + 1 AS n`), "n\n42\n"},
		"kalam export --ca":               {export(`SELECT 1`, "--ca", "none.pem"), "none.pem: no such file"},
		"kalam export --user":             {[]string{"export", "SELECT 1", "--url", s.as("ann:x"), "--user", "eve"}, "the password is wrong"},
		"kalam export --format":           {export(`SELECT 1 AS a, 2 AS b`, "--format", "json"), `{"a":1,"b":2}`},
		"kalam export --param":            {export(`SELECT $1 || 'x' AS a`, "--param", "y"), "a\nyx\n"},
		"kalam export --for-spreadsheets": {export(`SELECT '=1' AS a`, "--for-spreadsheets"), "a\n'=1\n"},
		"kalam export --overwrite":        {export(`SELECT 1 AS a`, there, "--overwrite"), "there.csv: 4 bytes"},
	}
}

// What was exported in one format comes back by kalam load as it was.
func TestExportAndLoad(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE things (id BIGINT PRIMARY KEY, name TEXT, price DECIMAL(8,2), ratio DOUBLE, day DATE, at TIMESTAMPTZ, ok BOOLEAN, doc JSON);
		INSERT INTO things VALUES (1, 'a "quoted", name', 12.30, 0.1, '2024-02-29', '2024-01-31 10:00:00.5Z', true, '{"a": [1]}'),
			(2, '', NULL, 1e300, NULL, NULL, false, NULL), (3, 'line
end', -1, 2, '1969-12-31', '1969-12-31 23:59:59Z', NULL, '[]')`)
	everything := `SELECT id, name, price::DOUBLE AS price, ratio, day, at, ok, doc FROM `
	want := s.sql(everything+`things ORDER BY id`, "--format", "json")
	want, _, _ = strings.Cut(want, `"took_ms"`)
	for _, name := range []string{"a.csv", "b.tsv", "c.ndjson", "d.parquet", "e.arrow", "f.csv.gz", "g.ndjson.zst"} {
		file := filepath.Join(t.TempDir(), name)
		if _, errs, code := command(t, "", "export", "--url", s.url, "things", file); code != 0 {
			t.Fatalf("%s: %s", name, errs)
		}
		table, _, _ := strings.Cut(name, ".")
		s.load(file)
		got, _, _ := strings.Cut(s.sql(everything+table+` ORDER BY id`, "--format", "json"), `"took_ms"`)
		if got, want := withoutPosition(got), withoutPosition(want); got != want {
			t.Errorf("%s came back as\n%s\nwant\n%s", name, got, want)
		}
	}
}

func withoutPosition(reply string) string {
	before, _, _ := strings.Cut(reply, `"position"`)
	return before
}

// A result that fails midway leaves no file behind.
func TestExportLeavesNoPart(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	dir := t.TempDir()
	failing := `SELECT CASE WHEN i = 2000000 THEN CAST('x' || i AS BIGINT) ELSE i END AS n FROM range(3000000) AS r(i)`
	for _, name := range []string{"a.csv", "a.ndjson", "a.parquet", "a.arrow"} {
		if out, errs, code := command(t, "", "export", "--url", s.url, failing, filepath.Join(dir, name)); code != 1 || !strings.Contains(errs, "result ended early") {
			t.Errorf("%s: exit code %d\n%s%s", name, code, out, errs)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

func TestExportFormats(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE kept (id BIGINT PRIMARY KEY); INSERT INTO kept VALUES (7)`)
	exported := func(t *testing.T, query, name string, flags ...string) []byte {
		t.Helper()
		file := filepath.Join(t.TempDir(), name)
		if _, errs, code := command(t, "", append([]string{"export", "--url", s.url, query, file}, flags...)...); code != 0 {
			t.Fatalf("%s: %s", name, errs)
		}
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return data
	}

	t.Run("refusals", func(t *testing.T) {
		for _, c := range [][3]string{
			{"DROP TABLE kept", "a.csv", "only queries"},
			{"SELECT 1; TRUNCATE kept", "a.csv", "only queries"},
			{"DELETE FROM kept RETURNING *", "a.csv", "only queries"},
			{"WITH a AS (SELECT 7 AS n) DELETE FROM kept WHERE id IN (SELECT n FROM a)", "a.csv", ""},
			{"EXPLAIN ANALYZE DELETE FROM kept", "a.csv", "only queries"},
			{"kept", "a.xls", ".xls files cannot be written"},
			{"kept", "a.csv.zip", ".zip files cannot be written"},
			{"SELECT repeat('x', 32768)", "a.xlsx", "at most 32767 characters"},
			{"SELECT chr(1)", "a.xlsx", "U+0001"},
		} {
			_, errs, code := command(t, "", "export", "--url", s.url, c[0], filepath.Join(t.TempDir(), c[1]))
			if code != 1 || !strings.Contains(errs, c[2]) {
				t.Errorf("%s: exit code %d, %s", c[0], code, errs)
			}
		}
		if got := string(exported(t, "kept", "a.csv")); got != "id\n7\n" {
			t.Errorf("the table has %q", got)
		}
	})

	t.Run("text", func(t *testing.T) {
		for _, c := range [][3]string{
			{`SELECT '=2' AS "=1", -3 AS n`, "a.csv", "'=1,n\n'=2,-3\n"},
			{`SELECT '=2' AS "@1", -3 AS n`, "a.tsv", "'@1\tn\n'=2\t-3\n"},
			{`SELECT * FROM (VALUES ('\N'), (NULL), (''), (' '), ('#1')) AS v(t)`, "a.tsv", "t\n\"\\N\"\n\\N\n\"\"\n\" \"\n\"#1\"\n"},
		} {
			if got := string(exported(t, c[0], c[1], "--for-spreadsheets")); got != c[2] {
				t.Errorf("%s: got %q, want %q", c[0], got, c[2])
			}
		}
	})

	t.Run("arrow", func(t *testing.T) {
		for _, name := range []string{"a.arrow", "a.feather"} {
			file, err := ipc.NewFileReader(bytes.NewReader(exported(t, "kept", name)))
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if batch, err := file.RecordBatch(0); err != nil || batch.Column(0).ValueStr(0) != "7" {
				t.Errorf("%s has %v, %v", name, batch, err)
			}
		}
		if _, err := ipc.NewReader(bytes.NewReader(exported(t, "kept", "a.arrows"))); err != nil {
			t.Errorf("a.arrows: %v", err)
		}
	})

	t.Run("xlsx", func(t *testing.T) {
		book, err := excelize.OpenReader(bytes.NewReader(exported(t, `SELECT 7, 9007199254740993, 12.30::DECIMAL(8,2),
			1234567890123456.78::DECIMAL(38,2), 0.1::REAL, '-inf'::DOUBLE, NULL, '=1+1', '007', true, DATE '2024-02-29',
			DATE '1899-01-01', TIMESTAMP '2024-01-31 10:00:01', TIMESTAMP '2024-01-31 10:00:00.000001',
			TIMESTAMPTZ '2024-01-31 10:00:00Z', TIME '10:00:00', 'ab'::BLOB, ['1', NULL], [1, 2],
			'00000000-0000-0000-0000-000000000001'::UUID`, "a.xlsx")))
		if err != nil {
			t.Fatal(err)
		}
		defer book.Close()
		want := []string{
			"7", "9007199254740993", "12.3", "1234567890123456.78", "0.1", "-Infinity", "", "=1+1", "007", "TRUE", "2024-02-29",
			"1899-01-01", "2024-01-31 10:00:01", "2024-01-31T10:00:00.000001", "2024-01-31T10:00:00Z", "10:00:00", "YWI=",
			`["1",null]`, "[1,2]", "00000000-0000-0000-0000-000000000001",
		}
		if rows, err := book.GetRows("Sheet1"); err != nil || len(rows) != 2 || !slices.Equal(rows[1], want) {
			t.Errorf("got %q, %v\nwant %q", rows, err, want)
		}
		for cell, text := range map[string]bool{"A2": false, "B2": true, "C2": false, "H2": true, "K2": false} {
			if kind, _ := book.GetCellType("Sheet1", cell); (kind == excelize.CellTypeInlineString) != text {
				t.Errorf("%s has the type %v", cell, kind)
			}
		}
	})

	t.Run("a second result is refused before the first statement runs", func(t *testing.T) {
		command(t, "", "sql", "--url", s.url, "-c", "CREATE TABLE twice (id INT PRIMARY KEY)")
		for _, format := range []string{"csv", "ndjson"} {
			out, errs, code := command(t, "", "sql", "--url", s.url, "--format", format, "-c", "INSERT INTO twice VALUES (1) RETURNING id; SELECT 2")
			if code == 0 || out != "" || !strings.Contains(errs, "the result of one statement") {
				t.Errorf("%s: exit code %d, %q, %q", format, code, out, errs)
			}
		}
		out, errs, _ := command(t, "", "sql", "--url", s.url, "--format", "csv", "-c", "INSERT INTO twice VALUES (2); SELECT id FROM twice")
		if out != "id\n2\n" {
			t.Errorf("the table has %q, %s", out, errs)
		}
	})

	t.Run("hints", func(t *testing.T) {
		for sql, hint := range map[string]string{
			"SELECT 1; SELECT 2":              "its own -c",
			`\copy kept FROM a.csv`:           "kalam load",
			"COPY kept FROM 'a.csv'":          "kalam load",
			"SELECT * FROM read_csv('a.csv')": "kalam load",
		} {
			if _, errs, _ := command(t, "", "sql", "--url", s.url, "--format", "csv", "-c", sql); !strings.Contains(errs, hint) {
				t.Errorf("%s: %s", sql, errs)
			}
		}
	})
}

func TestExportOverwritesOnlyTheContent(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	private := fileOf(t, "private.csv", nil)
	link, pipe := private+".link", private+".pipe"
	if err := errors.Join(os.Chmod(private, 0o600), os.Symlink(private, link), syscall.Mkfifo(pipe, 0o600)); err != nil {
		t.Fatal(err)
	}
	reader, err := os.OpenFile(pipe, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	for _, file := range []string{link, pipe} {
		if _, errs, code := command(t, "", "export", "--url", s.url, "SELECT 1 AS a", file, "--overwrite"); code != 0 {
			t.Fatal(errs)
		}
	}
	if info, err := os.Stat(private); err != nil || info.Mode() != 0o600 || info.Size() != 4 {
		t.Errorf("the file is %+v, %v", info, err)
	}
	if got, err := io.ReadAll(reader); err != nil || string(got) != "a\n1\n" {
		t.Errorf("the pipe has %q, %v", got, err)
	}
}

func TestExportAndLoadKeepOwners(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE USER ann PASSWORD 'correct horse';
		CREATE TABLE notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user'); GRANT SELECT ON notes TO ann;
		CREATE VIEW owned AS SELECT id, _user FROM notes WHERE id = 2;
		INSERT INTO notes (_user, id, body) VALUES ('ann', 1, 'a'), ('007', 1, 'b'), ('root', 1, 'r'), ('ann', 2, 'c')`)
	export := func(url string, args ...string) string {
		t.Helper()
		out, errs, code := command(t, "", append([]string{"export", "--url", url}, args...)...)
		if code != 0 {
			t.Fatalf("export %v: %s", args, errs)
		}
		return out
	}
	rowsOf := func(table string) string {
		return s.cell(`SELECT string_agg(_user || id || body, ' ' ORDER BY _user, id) FROM ` + table)
	}
	const want = "0071b ann1a ann2c root1r"
	for _, format := range []string{"csv", "tsv", "ndjson", "parquet", "arrow", "xlsx"} {
		file := filepath.Join(t.TempDir(), "notes."+format)
		export(s.url, "notes", file)
		s.sql(`CREATE TABLE old_` + format + ` (id INT PRIMARY KEY, body TEXT) WITH (type = 'user')`)
		s.load(file, "--table", "old_"+format)
		s.load(file, "--table", "new_"+format)
		s.load(file, "--table", "keyed_"+format, "--key", "_user,id")
		s.want(s.cell(`SELECT string_agg(name, ' ') FROM system.columns WHERE "table" = 'new_`+format+`' AND name IN ('id', 'row_id')`), "id")
		for _, table := range []string{"old_", "new_", "keyed_"} {
			if got := rowsOf(table + format); got != want {
				t.Errorf("%s has %s, want %s", table+format, got, want)
			}
		}
	}

	if got := export(s.url, "owned"); got != "id,_user\n2,ann\n" {
		t.Errorf("the export of a view is %q", got)
	}
	if got := export(s.as("ann:correct%20horse"), "notes"); !strings.HasPrefix(got, "id,body\n") || strings.Count(got, "\n") != 3 {
		t.Errorf("the export of a user's own rows is %q", got)
	}

	// Elsewhere in a file, as in the documents of other databases, the name is an ordinary one.
	s.load(fileOf(t, "documents.csv", []byte("id,_user\n1,ann\n")))
	s.want(s.cell(`SELECT "user" FROM documents`), "ann")
}
