package integration

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// fileOf writes a file into a folder of the test.
func fileOf(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// load runs kalam load and returns what it printed.
func (s *served) load(args ...string) string {
	s.t.Helper()
	out, errs, code := command(s.t, "", append([]string{"load", "--url", s.url}, args...)...)
	if code != 0 {
		s.t.Fatalf("load %v: exit code %d\n%s%s", args, code, out, errs)
	}
	return out + errs
}

func loadFlagCases(t *testing.T, s *served) map[string]flagCase {
	t.Helper()
	s.sql(`CREATE TABLE events (id BIGINT PRIMARY KEY, at TIMESTAMPTZ, doc JSON);
		CREATE TABLE taken (id BIGINT PRIMARY KEY); INSERT INTO taken VALUES (1)`)
	people := fileOf(t, "people.csv", []byte("id,zip,born,n\n1,00501,1/2/1990,\"1,5\"\n2,NA,3/4/1991,7\n"))
	events := fileOf(t, "stripe.json", []byte(`{"data":{"id":7},"created":1700000000,"more":1}`))
	misnamed := fileOf(t, "rows.csv", []byte(`{"x":1}`))
	nested := fileOf(t, "nested.json", []byte(`{"meta":[{},{}],"found":{"hits":[{"id":1},{"id":2},{"id":3}]}}`))
	quotes := fileOf(t, "quotes.csv", []byte("\"a\",b\nx,1\n# the end\n"))
	russian := fileOf(t, "russian.csv", []byte("\xe4\xe0\n1\n"))
	workbook := filepath.Join(t.TempDir(), "book.xlsx")
	if err := excelize.NewFile().SaveAs(workbook); err != nil {
		t.Fatal(err)
	}
	load := func(file, table string, more ...string) []string {
		return append([]string{"load", "--url", s.url, file, "--table", table}, more...)
	}
	return map[string]flagCase{
		"kalam load --url":            {load(people, "a1"), "a1: 2 rows"},
		"kalam load --user":           {[]string{"load", people, "--url", s.as("ann:x"), "--user", "eve"}, "the password is wrong"},
		"kalam load --table":          {load(people, "app.a2"), "CREATE TABLE app.a2 ("},
		"kalam load --format":         {load(misnamed, "a3", "--format", "json"), "x BIGINT"},
		"kalam load --ca":             {load(people, "a3", "--ca", "none.pem"), "none.pem: no such file"},
		"kalam load --mode":           {load(people, "events", "--mode", "insrt"), "did you mean insert?"},
		"kalam load --key":            {load(people, "a4", "--key", "zip,id"), "PRIMARY KEY (zip, id)"},
		"kalam load --type":           {load(people, "a5", "--type", "zip=VARCHAR(9)"), "zip VARCHAR(9)"},
		"kalam load --stream":         {load(people, "a6", "--stream"), "WITH (type = 'stream')"},
		"kalam load --rejects":        {load(people, "taken", "--rejects", "bad", "--ignore-unknown"), "1 row left out"},
		"kalam load --again":          {load(people, "a14", "--again"), "a14: 2 rows in"},
		"kalam load --dry-run":        {load(people, "a7", "--dry-run"), "CREATE TABLE a7 ("},
		"kalam load --separator":      {load(people, "a8", "--separator", "semicolon"), `"id,zip,born,n" TEXT`},
		"kalam load --quote":          {load(quotes, "a15", "--quote", "none"), `"""a""" TEXT`},
		"kalam load --spaces":         {load(fileOf(t, "spaces.csv", []byte("a,b\n1, \"2\"\n")), "a_spaces", "--spaces", "skip"), "b BIGINT"},
		"kalam load --encoding":       {load(russian, "a16", "--encoding", "windows-1251"), `"да" BIGINT`},
		"kalam load --sheet":          {load(workbook, "a17", "--sheet", "none"), `no sheet "none"`},
		"kalam load --skip":           {load(people, "a18", "--skip", "2"), "a18: 1 row"},
		"kalam load --all-lines":      {load(quotes, "a19", "--all-lines"), "a19: 2 rows"},
		"kalam load --header":         {load(people, "a9", "--header", "false"), "column4 TEXT"},
		"kalam load --null":           {load(people, "a10", "--null", "NA", "--null", "00501"), "a10: 2 rows"},
		"kalam load --decimal":        {load(people, "a11", "--decimal", "comma"), "n DOUBLE"},
		"kalam load --dates":          {load(people, "a12", "--dates", "dmy"), "born DATE"},
		"kalam load --epoch":          {load(events, "events", "--epoch", "s", "--path", "at=created", "--path", "id=data.id"), "events: 1 row"},
		"kalam load --into":           {load(events, "events", "--into", "doc", "--path", "id=created"), "events: 1 row"},
		"kalam load --path":           {load(events, "events", "--path", "id=more"), "events: "},
		"kalam load --rows":           {load(nested, "a13", "--rows", "found.hits"), "a13: 3 rows"},
		"kalam load --ignore-unknown": {load(people, "events", "--ignore-unknown", "--mode", "upsert"), "events: 2 rows"},
	}
}

// The same rows arrive, however the file was saved.
func TestLoadOfFilesAsTheyAreSaved(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	text := "Name;Größe;Datum\r\nZoë;1,75;31.12.2024\r\n\"Müller; Ann\";;1.2.2024\r\n"
	windows, err := charmap.Windows1252.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if _, err := w.Write([]byte(text)); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string]string{
		"plain.csv": text, "marked.csv": "\ufeff" + text, "windows.csv": windows, "wide.txt": wide, "packed.csv.gz": packed.String(), "old.csv": strings.ReplaceAll(text, "\r\n", "\r"),
	} {
		table, _, _ := strings.Cut(name, ".")
		s.load(fileOf(t, name, []byte(content)))
		got := s.sql(`SELECT name, "Größe", datum FROM `+table+` ORDER BY name`, "--format", "csv")
		if got != "Name,Größe,Datum\nMüller; Ann,,2024-02-01\nZoë,1.75,2024-12-31\n" {
			t.Errorf("%s became\n%s", name, got)
		}
	}
	out, errs, code := command(t, text, "load", "--url", s.url, "-", "--table", "piped")
	if code != 0 || s.cell(`SELECT count(*) FROM piped`) != "2" {
		t.Errorf("standard input: exit code %d\n%s%s", code, out, errs)
	}
}

func TestLoadSetsBadRowsAside(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE prices (id BIGINT PRIMARY KEY, price DECIMAL(6,2) CHECK (price > 0))`)
	path := fileOf(t, "prices.csv", []byte("id,price\n1,10\n2,much\n3\n1,12\n4,-1\n5,20\n"))
	said := s.load(path, "--rejects", "bad")
	s.want(said, "4 rows left out: SELECT row, reason, text FROM default.bad")
	s.want(said, `row 2: column "price": "much" is not a valid DECIMAL(6,2)`)
	if got := s.sql(`SELECT row, text FROM bad ORDER BY row`, "--format", "csv"); !strings.HasPrefix(got, "row,text\n2,") || strings.Count(got, "\n") != 5 {
		t.Errorf("bad rows are\n%s", got)
	}
	if got := s.cell(`SELECT string_agg(id::TEXT, ' ' ORDER BY id) FROM prices`); got != "1 5" {
		t.Errorf("good rows are %s", got)
	}
	long := "id,price\n" + strings.Repeat("1,1\n", 3000) // rows have the number that they have in the file
	s.load(fileOf(t, "long.csv", []byte(long)), "--table", "prices", "--rejects", "repeated")
	if got := s.cell(`SELECT count(*) || ' ' || min(row) || ' ' || max(row) FROM repeated`); got != "3000 1 3000" {
		t.Errorf("the rows left out are %s", got)
	}
}

// Values that are easily taken for others come back from an export, also in renamed columns.
func TestLoadOfLookalikes(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	const query = `SELECT 1 AS _id, 1.234::DECIMAL(8,3) AS d, ''::BLOB AS b, '\N' AS t`
	for _, name := range []string{"a.parquet", "a.csv", "a.tsv"} { // the first creates the table
		file := filepath.Join(t.TempDir(), name)
		if _, errs, code := command(t, "", "export", "--url", s.url, query, file); code != 0 {
			t.Fatalf("%s: %s", name, errs)
		}
		s.load(file)
		if got := s.cell(`SELECT count(*) FROM a WHERE id = 1 AND d = 1.234 AND b = ''::BLOB AND t = '\N'`); got != "1" {
			t.Errorf("%s became\n%s", name, s.sql(`SELECT * FROM a`))
		}
		s.sql(`TRUNCATE a`)
	}
}

func TestLoadIntoASchemaOfTheUser(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	path := fileOf(t, "f.csv", []byte("m,b\n01,x\n"))
	s.load(path, "--table", "sh.first")
	s.sql(`CREATE USER ann PASSWORD 'pw-ann-123456'; GRANT CREATE ON SCHEMA sh TO ann`)
	s.load(path, "--url", s.as("ann:pw-ann-123456"), "--table", "SH.t", "--rejects", "sh.bad", "--type", "m=INT")
	if got := s.cell(`SELECT m FROM sh.t`); got != "1" {
		t.Errorf("m is %s", got)
	}
}

func TestLoadFindsATableAsSQLDoes(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE SCHEMA Shop; CREATE TABLE Shop.Stock (id INT PRIMARY KEY, v TEXT)`)
	path := fileOf(t, "f.csv", []byte("id,v\n1,new\n"))
	for given, table := range map[string]string{"Shop.Stock": "shop.stock", `SHOP."STOCK"`: `shop."STOCK"`, "Other": `"Other"`} {
		s.load(path, "--table", given)
		if got := s.cell(`SELECT v FROM ` + table); got != "new" {
			t.Errorf("%s: %s has %q", given, table, got)
		}
	}
}

func TestLoadChecksAllFileNamesFirst(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	_, errs, code := command(t, "", "load", "--url", s.url, fileOf(t, "s.csv", []byte("a\n1\n")), "people")
	if code == 0 || !strings.Contains(errs, "people: no such file or directory\nhint: --table") || strings.Contains(errs, "CREATE TABLE") {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

func TestDryRunPrintsAScript(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	script, notes, _ := command(t, "", "load", fileOf(t, "heights.csv", []byte("id;m\n1;1,75\n")), "--url", s.url, "--dry-run")
	if !strings.HasPrefix(script, "CREATE TABLE heights (") || !strings.Contains(notes, "decimal comma") || strings.Contains(notes, "CREATE") {
		t.Fatalf("the output is %q, and the notes are %q", script, notes)
	}
	s.sql(script)
}
