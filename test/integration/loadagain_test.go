package integration

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/cmd/cli"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// numberedRows returns a CSV of n rows without a key.
func numberedRows(n int) string {
	var lines strings.Builder
	lines.WriteString("name,n\n")
	for i := range n {
		fmt.Fprintf(&lines, "row %d,%d\n", i, i)
	}
	return lines.String()
}

func rewrite(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// loadFails runs kalam load, which must fail, and returns what it printed.
func (s *served) loadFails(args ...string) string {
	s.t.Helper()
	out, errs, code := command(s.t, "", append([]string{"load", "--url", s.url}, args...)...)
	if code != 1 {
		s.t.Fatalf("load %v: exit code %d\n%s%s", args, code, out, errs)
	}
	return out + errs
}

// wantRows fails unless a table has n rows, all with different names.
func (s *served) wantRows(table string, n int) {
	s.t.Helper()
	if got, want := s.cell(`SELECT count(*) || ' ' || count(DISTINCT name) FROM `+table), fmt.Sprint(n, n); got != want {
		s.t.Errorf("%s has %s rows and names, want %s", table, got, want)
	}
}

// A load can be run again with other options, a corrected file or a longer one. Rows with a
// generated key would show a duplicate.
func TestLoadAgainWritesWhatIsMissing(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE numbers (row_id BIGINT PRIMARY KEY DEFAULT snowflake_id(), name TEXT, n BIGINT CHECK (n <> 7000))`)
	path := fileOf(t, "numbers.csv", []byte(strings.NewReplacer(",1500\n", ",many\n", ",2100\n", ",7000\n").Replace(numberedRows(3200))))
	said := s.loadFails(path)
	s.want(said, `row 1501: column "n": "many" is not a valid BIGINT (line 1502)`)
	s.want(strings.ReplaceAll(said, ",", ""), "numbers: "+s.cell(`SELECT count(*) FROM numbers`)+" rows")
	for range 2 {
		s.want(s.load(path, "--rejects", "bad", "--null", "NA", "--decimal", "point"), "2 rows left out")
		s.wantRows("numbers", 3198)
	}
	if got := s.cell(`SELECT string_agg(row::TEXT, ' ' ORDER BY row) FROM bad`); got != "1501 2101" {
		t.Errorf("the rejected rows are %s", got)
	}
	rewrite(t, path, numberedRows(3200))
	s.want(s.load(path), "3,198 of them were there from an earlier run")
	s.wantRows("numbers", 3200)
	s.load(fileOf(t, "copy.csv", []byte(numberedRows(3300))), "--table", "numbers")
	s.wantRows("numbers", 3300)
	s.load(path, "--again")
	if got := s.cell(`SELECT count(*) FROM numbers`); got != "6500" {
		t.Errorf("after --again there are %s rows", got)
	}
}

func TestLoadAgainAfterTheTableHasChanged(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	path, other := fileOf(t, "t.csv", []byte(numberedRows(3))), fileOf(t, "other.csv", []byte("name,n\nx,10\ny,11\n"))
	elsewhere := func() { // another machine has no journal
		machine := cli.Program{Journals: t.TempDir()}
		if code := machine.Run(t.Context(), []string{"load", "--url", s.url, path}, strings.NewReader(""), t.Output(), t.Output()); code != 0 {
			t.Fatalf("exit code %d", code)
		}
	}
	for _, load := range []func(){func() { s.load(path) }, elsewhere} {
		for range 2 {
			load()
			s.wantRows("t", 3)
			elsewhere()
			s.wantRows("t", 3)
			s.sql(`TRUNCATE t`)
		}
	}
	s.load(path, other, "--table", "t")
	s.sql(`DELETE FROM t WHERE n < 10`)
	s.load(path, other, "--table", "t")
	s.wantRows("t", 5)
	s.sql(`UPDATE t SET n = n + 100`)
	s.want(s.load(path), "changed or deleted in the table since an earlier run, and not restored: 3 rows")
	s.wantRows("t", 5)
}

func TestLoadAgainInOtherModes(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	for _, price := range []string{"20", "30", "20"} {
		s.load(fileOf(t, "prices.csv", []byte("id,price\n1,"+price+"\n")), "--mode", "upsert")
		if got := s.cell(`SELECT price FROM prices`); got != price {
			t.Errorf("the price is %s, want %s", got, price)
		}
	}
	keys := fileOf(t, "prices.csv", []byte("id\n1\n"))
	for range 2 {
		s.load(keys, "--mode", "delete")
		s.load(keys, "--mode", "delete")
		s.sql(`INSERT INTO prices VALUES (1, 5)`) // fails if the row is still there
	}
	for name, c := range map[string]struct {
		text, columns, want string
		flags               []string
	}{
		"headless.csv": {"a,b\nc,d\n", "column1, column2", "a,b c,d", []string{"--header", "false"}},
		"renamed.csv":  {"_id,Unit.Price,\n1,2.5,x\n", "*", "1,2.5,x", nil},
		"members.json": {`{"_id":1,"Unit.Price":2.5,"":"x"}`, "*", "1,2.5,x", nil},
	} {
		table, _, _ := strings.Cut(name, ".")
		args := append([]string{fileOf(t, name, []byte(c.text))}, c.flags...)
		s.load(args...)
		s.sql(`TRUNCATE ` + table)
		s.load(args...)
		s.load(args...)
		if _, got, _ := strings.Cut(s.sql(`SELECT `+c.columns+` FROM `+table+` ORDER BY 1`, "--format", "csv"), "\n"); strings.Join(strings.Fields(got), " ") != c.want {
			t.Errorf("%s became\n%s", name, got)
		}
	}
}

func TestRefusedLoadLeavesNoTable(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	path := fileOf(t, "t.csv", []byte("name,n\na,1\nb,2,3\n"))
	s.want(s.loadFails(path), "line 3 has 3 cells")
	rewrite(t, path, "name,n\na,1\nb,x\n")
	s.want(s.loadFails(path, "--type", "n=BIGINT"), "the new table t is dropped")
	s.want(s.load(path), "n TEXT")
	s.want(s.loadFails(path, "--type", "n=BIGINT"), `its column "n" is a TEXT, not a BIGINT`)
	s.wantRows("t", 2)
}

// All of a pipe decides on the columns, not its beginning.
func TestLoadOfAPipe(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	text := `{"_id":1}` + strings.Repeat(" ", 5<<20) + `{"_id":2,"late":"x"}`
	if out, errs, code := command(t, text, "load", "--url", s.url, "-", "--table", "t"); code != 0 || s.cell(`SELECT late FROM t WHERE id = 2`) != "x" {
		t.Errorf("exit code %d\n%s%s", code, out, errs)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	w.WriteString(numberedRows(2))
	w.Close()
	s.load(fmt.Sprint("/dev/fd/", r.Fd()), "--table", "substituted")
	s.wantRows("substituted", 2)
}

func TestLoadOfDifferentFilesWithEqualRows(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	const rows = "name,qty\nA,1\nB,2\n"
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		rewrite(t, path, text)
		return path
	}
	mon, tue, wed := write("mon.csv", rows), write("tue.csv", rows), write("wed.csv", rows+"C,5\n")
	for _, files := range [][]string{{mon, tue, wed}, {tue}, {wed, tue, mon}, {mon, mon}} {
		s.load(append(files, "--table", "days")...)
		s.want(s.cell("SELECT count(*) = 7 FROM days"), "true")
	}
	s.want(s.load(write("copy.csv", rows), "--table", "days"), "continues the load of")
	for range 2 {
		s.load(write("y=2020/p.csv", rows), "--table", "years")
		s.load(write("y=2021/p.csv", rows), "--table", "years")
	}
	s.want(s.cell("SELECT count(*) = 4 FROM years"), "true")
}

func TestLoadOfRotatedFiles(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	dir := t.TempDir()
	paths := []string{filepath.Join(dir, "f0.csv"), filepath.Join(dir, "f1.csv"), filepath.Join(dir, "f2.csv")}
	for day := range 3 {
		for age := range day + 1 {
			rewrite(t, paths[age], fmt.Sprintf("name,n\na%d,1\nb%[1]d,2\nc%[1]d,3\n", day-age))
		}
		s.load(append([]string{"--table", "up"}, paths[:day+1]...)...)
		reversed := slices.Clone(paths[:day+1])
		slices.Reverse(reversed)
		s.load(append(reversed, "--table", "down")...)
		s.wantRows("up", 3*(day+1))
		s.wantRows("down", 3*(day+1))
	}
}

func TestLaterFileDoesNotChangeWithTheTypesOfTheFirst(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	first, second := fileOf(t, "a.csv", []byte("id,zip\n1,12345\n")), fileOf(t, "b.csv", []byte("id,zip\n2,00501\n"))
	s.load(first, second, "--table", "zips")
	s.want(s.cell("SELECT min(zip) FROM zips"), "00501")
	s.load(fileOf(t, "a.csv", []byte("id,v\n1,1.5\n")), fileOf(t, "b.csv", []byte("id,v\n2,1.1\n3,1.10\n")), "--table", "versions")
	s.want(s.cell("SELECT v FROM versions WHERE id = 3"), "1.10")
	s.load(first, second, "--table", "numbers", "--type", "zip=INTEGER")
	s.load(first, fileOf(t, "b.csv", []byte("id,ZIP\n2,3:45\n")), "--table", "capitals")
	s.want(s.cell("SELECT zip FROM capitals WHERE id = 2"), "3:45")
	s.load(fileOf(t, "a.csv", []byte("id,v\n1,true\n")), fileOf(t, "b.csv", []byte("id,v\n2,yes\n")), "--table", "flags")
	s.want(s.cell("SELECT v FROM flags WHERE id = 2"), "yes")
	for i, values := range []string{"1 AS id, 12345 AS zip", "2 AS id, '00501' AS zip"} {
		path := filepath.Join(t.TempDir(), "zips.parquet")
		if _, said, code := command(t, "", "export", "--url", s.url, "SELECT "+values, path); code != 0 {
			t.Fatal(said)
		}
		first, second = []string{path, first}[i], path
	}
	s.load(first, second, "--table", "typed")
	s.want(s.cell("SELECT min(zip) FROM typed"), "00501")
	first, second = fileOf(t, "a.csv", []byte("id,zip\n1,12345\n")), fileOf(t, "b.csv", []byte("2,00501\n3,00502\n"))
	for range 2 {
		s.want(s.loadFails(first, second, "--table", "headless"), "--type zip=TEXT")
	}
	first, second = fileOf(t, "a.csv", []byte("id;v\n1;1.234,50\n")), fileOf(t, "b.csv", []byte("id,v\n2,1.250\n"))
	s.want(s.loadFails(first, second, "--table", "amounts"), "--decimal comma")
}

func TestLaterFileKeepsTypesThatItDoesNotContradict(t *testing.T) {
	t.Parallel()
	s := startWith(t, nil)
	parquet := func(values string) string {
		path := filepath.Join(t.TempDir(), "part.parquet")
		if _, said, code := command(t, "", "export", "--url", s.url, "SELECT "+values, path); code != 0 {
			t.Fatal(said)
		}
		return path
	}
	s.load(parquet("1 AS id, 10 AS v"), parquet("2 AS id, NULL::TEXT AS v"), "--table", "nulls")
	s.want(s.cell("SELECT typeof(v) FROM nulls WHERE id = 1"), "INTEGER")
	s.load(parquet("1 AS id, 'abcd'::BYTEA AS v"), parquet("2 AS id, 'YWJjZA==' AS v"), "--table", "blobs")
	s.want(s.cell("SELECT typeof(v) FROM blobs WHERE id = 1"), "BLOB")
	s.want(s.load(fileOf(t, "more.csv", []byte("id,v\n3,Anna\n")), "--table", "blobs"), "decoded from Base64")
	if said := s.load(parquet("4 AS id, 'abcd'::BYTEA AS v"), "--table", "blobs"); strings.Contains(said, "Base64") {
		t.Errorf("binary values are not decoded: %s", said)
	}
	for table, empty := range map[string]string{"typed": parquet("1 AS id, NULL::TEXT AS v"), "plain": fileOf(t, "a.csv", []byte("id,v\n1,\n"))} {
		s.want(s.load(empty, parquet("2 AS id, 10 AS v"), "--table", table), "stays TEXT, because the file has no values there")
	}
	s.sql("CREATE TABLE prices (id BIGINT PRIMARY KEY, v DECIMAL(6,2))")
	s.load(fileOf(t, "a.csv", []byte("id,v\n1,2.25\n")), fileOf(t, "b.csv", []byte("id,v\n2,1.1\n3,1.10\n")), "--table", "prices")
}
