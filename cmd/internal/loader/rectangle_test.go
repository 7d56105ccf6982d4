package loader

import (
	"encoding/csv"
	"errors"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/xuri/excelize/v2"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestLinesWithAllCellsAreRows(t *testing.T) {
	t.Parallel()
	checkConversions(t, []conversion{
		{name: "last key", text: "sku,n\n1001,2\n1002,3\nA-1003,\n", table: "sku TEXT, n BIGINT", rows: `"1001" 2 / "1002" 3 / "A-1003" null`},
		{name: "last code", text: "zip,city\n10115,Berlin\nSW1A 1AA,\n", rows: `"10115" "Berlin" / "SW1A 1AA" null`, note: "may be a footer: line 3"},
		{name: "total", text: "id,n\n1,2\n,\nTotal,2\n", rows: `"1" 2 / "Total" 2`, note: "may be a footer: line 4"},
		{name: "comment", text: "id,n\n1,2\n# x,\n3,4\n", rows: `"1" 2 / "# x" null / "3" 4`, note: "may be a comment: line 3"},
		{name: "like the header", text: "a,b\nx,y\na,b\n", rows: `"x" "y" / "a" "b"`, note: "may be a repeated header: line 3"},
		{name: "one name", text: "name,\nAnn,\nBob,vip\nCid,\n", columns: "name TEXT, column2 TEXT", rows: `"Ann" null / "Bob" "vip" / "Cid" null`},
		{name: "list", text: "name,\n" + strings.Repeat("Ann,\nBob,\n", 200), columns: "name TEXT", rows: strings.Repeat(` / "Ann" / "Bob"`, 200)[3:]},
		{name: "all lines", text: "a,\nx,y\nz,1\n", options: Options{AllLines: true}, rows: `"x" "y" / "z" "1"`},
		{name: "typing error", text: "day,n\n2024-01-01,2\n2024-01-0x,\n", table: "day DATE, n BIGINT", rows: `"2024-01-01" 2 / "2024-01-0x" null`},
		{name: "no header", text: "Ann,,\nCid,4,x\nDan,5,y\n", table: "a TEXT, b BIGINT, c TEXT", refusal: "--header false"},
		{name: "a header after all", text: "sku,10\nA,11\n", query: "header=true", table: "column1 TEXT, column2 BIGINT", refusal: "drop it"},
		{name: "last name", text: ",,value\na,b,x\nc,d,1\n", rows: `"a" "b" "x" / "c" "d" "1"`},
		{name: "empty columns", text: "email,,\nann@x.de,,\nbob@x.de,,\n", columns: "email TEXT", rows: `"ann@x.de" / "bob@x.de"`},
		{name: "gap in the header", text: "name,,city\nAnn,x,Kiel\nBob,5,Rome\n", rows: `"Ann" "x" "Kiel" / "Bob" "5" "Rome"`},
		{name: "other separator", text: "1,a;b\n# x,y\n2,c;d\n", query: "header=false", rows: `"1" "a;b" / "# x" "y" / "2" "c;d"`},
		{name: "the table's name", text: "a,\nx,y\nz,1\n", table: "a TEXT, column2 TEXT", rows: `"x" "y" / "z" "1"`},
		{name: "title, texts", text: "Staff,,\n,,\na,b,c\nx,y,z\n", columns: "a TEXT, b TEXT, c TEXT", rows: `"x" "y" "z"`},
		{name: "title, a table", text: "Staff,\na,b\nx,y\n", table: "a TEXT, b TEXT", rows: `"x" "y"`},
	})
}

var (
	randomTexts  = []string{"Ann", "x", "Total", "Sum:", "#1", "# a remark", "#", "Source: a survey", "(2 rows)", "---", "a,b", "say \"hi\"", "two\nlines", "'tis"}
	ambiguous    = regexp.MustCompile(`may be (a title or belong to the table|the header or a row|a second header)`)
	randomValues = []string{"1", "25", "2019", "2020", "1.5", "2024-01-31", "true", "a@x.de"}
)

// randomLines returns lines with equally many cells. Each column prefers texts or values.
func randomLines(r *rand.Rand) [][]string {
	pools := [][]string{randomTexts, randomValues, {"", "", "", "NA"}}
	kinds := make([]int, 1+r.IntN(4))
	for i := range kinds {
		kinds[i] = r.IntN(len(pools))
	}
	lines := make([][]string, 2+r.IntN(6))
	for n := range lines {
		for _, kind := range kinds {
			if n == 0 && r.IntN(4) > 0 {
				kind = 0
			}
			pool := pools[[]int{kind, kind, kind, 0, 1, 2, 2}[r.IntN(7)]]
			lines[n] = append(lines[n], pool[r.IntN(len(pool))])
		}
	}
	return lines
}

func valuesIn(line []string) int {
	return len(slices.DeleteFunc(slices.Clone(line), func(cell string) bool { return cell == "" }))
}

// textAboveValues reports whether a text of lines[0] stands above values, and above no other text.
func textAboveValues(lines [][]string) bool {
	for i, name := range lines[0] {
		below := func(pool []string) bool {
			return slices.ContainsFunc(lines[1:], func(l []string) bool { return slices.Contains(pool, l[i]) && !slices.Equal(l, lines[0]) })
		}
		if slices.Contains(randomTexts, name) && below(randomValues) && !below(randomTexts) {
			return true
		}
	}
	return false
}

// mayBeSkipped reports whether line n is one of the exceptions that the manual states.
func mayBeSkipped(lines [][]string, n, header int, named bool) bool {
	if header < 0 {
		return false
	}
	names, distinct := valuesIn(lines[header]), textAboveValues(lines[header:])
	if n > header {
		return slices.Equal(lines[n], lines[header]) && names > 1 && distinct
	}
	gap, first := valuesIn(lines[header-1]) == 0, strings.Join(lines[n], "")
	title := valuesIn(lines[n]) == 1 && slices.Contains(randomTexts, first) || strings.HasPrefix(first, "# ") || gap && 2*valuesIn(lines[n]) <= names
	return title && (distinct || named || gap && names > 2)
}

func TestRectangularFilesLoseNoLine(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	r := seed.Rand(t)
	for range seed.Count(t, 600) {
		lines := randomLines(r)
		var existing *table
		if r.IntN(2) == 0 {
			existing = &table{namespace: "default", name: "t", kind: "shared"}
			for _, name := range columnNames(lines[0]) {
				existing.columns = append(existing.columns, tableColumn{name: name, typ: textType})
			}
		}
		if slices.ContainsFunc(lines, func(line []string) bool { return valuesIn(line) > 0 }) {
			checkRectangle(t, lines, existing)
		}
	}
}

func checkRectangle(t *testing.T, lines [][]string, existing *table) {
	t.Helper()
	var text strings.Builder
	var starts []int64
	for _, line := range lines {
		starts = append(starts, int64(1+strings.Count(text.String(), "\n")))
		if err := csv.NewWriter(&text).WriteAll([][]string{line}); err != nil {
			t.Fatal(err)
		}
	}
	l, rows, err := rowLines(t, text.String(), existing)
	if err != nil && ambiguous.MatchString(err.Error()) {
		return // a refusal loses no line
	}
	if err != nil {
		t.Fatalf("%q: %v", text.String(), err)
	}
	header, named := -1, false
	if l.header != nil {
		header, named = slices.Index(starts, l.header.line), existing.namedBy(l.header)
	}
	for n, line := range lines {
		if valuesIn(line) > 0 && n != header && !slices.Contains(rows, starts[n]) && !mayBeSkipped(lines, n, header, named) {
			t.Fatalf("line %d is lost (existing table: %t):\n%s", starts[n], existing != nil, text.String())
		}
	}
}

// rowLines returns the layout of a CSV, and the numbers of the lines that are read as rows.
func rowLines(t *testing.T, text string, existing *table) (*layout, []int64, error) {
	t.Helper()
	j := &job{Loader: &Loader{}}
	f, err := openFile("-", strings.NewReader(text))
	if err = errors.Join(err, j.parseOptions()); err != nil {
		t.Fatal(err)
	}
	defer f.close()
	f.format = tabular.FormatCSV
	s := &source{file: f, options: &j.Options, written: &j.written, table: existing}
	if _, err := s.survey(t.Context()); err != nil {
		return nil, nil, err
	}
	r, err := s.open()
	if err != nil {
		return nil, nil, err
	}
	defer r.close()
	var rows []int64
	for {
		next, err := r.next()
		if errors.Is(err, io.EOF) {
			return s.layout, rows, nil
		}
		if err != nil {
			return nil, nil, err
		}
		rows = append(rows, next.line)
	}
}

func TestFooterOfASheetStandsApart(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	book.SetSheetRow("Sheet1", "A1", &[]any{"sku", "n"})
	book.SetSheetCol("Sheet1", "A2", &[]any{1001, 1002, "A-1", nil, "Source: a survey"})
	book.NewSheet("Apart")
	book.SetSheetRow("Apart", "A1", &[]any{"sku", "n"})
	book.SetSheetCol("Apart", "A2", &[]any{1001, 1002, nil, "A-1", "Source: a survey"})
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	for _, sheet := range book.GetSheetList() {
		checkConversions(t, []conversion{{
			name: sheet, file: "a.xlsx", text: saved.String(), options: Options{Sheet: sheet},
			rows: `1001 null / 1002 null / "A-1" null`, note: "skipped as a footer (--all-lines loads it): line 6",
		}})
	}
}
