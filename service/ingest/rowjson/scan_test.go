package rowjson

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
)

// plainRows are rows that scan can decode, with values in many notations.
var plainRows = []string{
	quakeRow(7),
	`{"id":"a","felt":0,"magnitude":0,"station":-5}`,
	`{"id":"a","magnitude":-0.0,"felt":-0}`,
	`{"id":"a","magnitude":0.1,"felt":2147483647,"station":999999999999999}`,
	`{"id":"a","magnitude":123456789.123456789,"felt":-2147483648,"station":-9223372036854775808}`,
	`{"id":"a","magnitude":-0.5,"station":9223372036854775807}`,
	`{"id":"a","magnitude":-12,"station":-9223372036854775807,"felt":-7}`,
	`{"id":"a","magnitude":1e300,"depth":-1.5,"felt":null,"station":null,"detail":null,"tags":null}`,
	`{ "id" : "a" , "reviewed" : false , "felt" : 5 }`,
	"{\n\t\"id\":\t\"a\",\r\n\"reviewed\":true\n}",
	`{"id":"Größe","place":"\u00fc \"quoted\" \\ \n","detail":"x","tags":[]}`,
	`{"id":"","place":"true","at":"2026-01-02","depth":"7"}`,
	`{"id":5,"place":true}`,
	`{"ID":"a","Felt":5,"_version":"*"}`,
}

// TestScanLeavesNumbersOutOfRange checks that scan leaves out-of-range numbers to examine, which
// reports the error.
func TestScanLeavesNumbersOutOfRange(t *testing.T) {
	t.Parallel()
	d := newDecoder(quakes(t), false)
	for _, member := range []string{
		`"station":9223372036854775808`, `"station":18446744073709551617`, `"station":100000000000000000000`, `"felt":2147483648`, `"felt":01`, `"felt":-`,
		`"felt":1.5`, `"magnitude":1.`, `"magnitude":.5`,
	} {
		if n := d.scan([]byte(`{"id":"a",` + member + `}`)); n != 0 {
			t.Errorf("%s is taken", member)
		}
	}
}

func TestScanReadsWhatExamineReads(t *testing.T) {
	t.Parallel()
	table := quakes(t)
	scanner := newDecoder(table, false)
	for _, row := range plainRows {
		if n := scanner.scan([]byte(row + "\n{")); n != len(row) {
			t.Errorf("%s: scan gives %d, want %d", row, n, len(row))
		}
		for end := range len(row) {
			if n := scanner.scan([]byte(row)[:end]); n != 0 {
				t.Errorf("%s: scan gives %d although the row is cut off", row[:end], n)
			}
		}
		checkScan(t, []byte(row), scanner)
	}
}

// someCells are sample CSV values.
var someCells = []string{
	"", " ", "5", " 5", "5 ", "-5", "-0", "007", "1.5", "0.1", "1e3", "2147483647", "true", " true", "t", "NaN", "2026-01-02", "2026-01-02 03:04:05",
	"2026-01-02T03:04:05Z", "[1 2]", " x ", "\u00a05", "Größe", `a \ b`, "\xff", "a\tb\x00",
}

// TestScanReadsCells scans cells, which are strings regardless of the column type.
func TestScanReadsCells(t *testing.T) {
	t.Parallel()
	scanner, other := newCells(t), newCells(t)
	for _, cell := range someCells {
		for _, c := range scanner.columns {
			row := append(jsontext.AppendString([]byte(`{"`+c.Name+`":`), []byte(cell)), '}')
			if err := other.examine(row); err == nil && scanner.scan(row) != len(row) {
				t.Errorf("%s is not read", row)
			}
			checkScan(t, row, scanner)
		}
	}
}

// TestCellsAreReadAsJSONIs compares cells that are decoded in place with the JSON form of their
// row.
func TestCellsAreReadAsJSONIs(t *testing.T) {
	t.Parallel()
	for _, cell := range append(someCells, `""`, `" 5 "`, `"5"`, `"a ""b"""`) {
		for _, c := range newCells(t).columns {
			direct, other, taken := newCells(t), newCells(t), false
			rows := tabular.NewCSV(strings.NewReader(cell+",1\n"), nil, 1<<10, tabular.CSVOptions{Separator: ',', Names: []string{c.Name, "station"}})
			rows.Take = func(record []byte, names [][]byte, cells []tabular.Cell) bool {
				taken = direct.readCells(record, names, cells)
				return false
			}
			row, err := rows.Next()
			if err != nil {
				t.Fatal(err)
			}
			err = other.examine(row)
			if taken {
				if err != nil {
					t.Fatalf("%s takes the cell %q, as JSON it is refused: %v", c.Name, cell, err)
				}
				checkSame(t, row, direct, other)
			} else if value := strings.Trim(cell, `"`); err == nil && value == strings.TrimSpace(value) && !c.Type.Kind.IsJSON() && c.Type.Kind != datum.List {
				t.Errorf("%s does not take the cell %q", c.Name, cell)
			}
		}
	}
}

func newCells(t *testing.T) *decoder {
	t.Helper()
	d := newDecoder(quakes(t), false)
	d.spell(tabular.Spelling{Cells: true})
	return d
}

// checkScan compares the result of scan with that of examine, which can decode any row.
func checkScan(t *testing.T, text []byte, scanner *decoder) {
	t.Helper()
	n := scanner.scan(text)
	if n == 0 {
		return
	}
	other := newDecoder(scanner.table, false)
	other.spell(scanner.spelling)
	if err := other.examine(text[:n]); err != nil {
		t.Fatalf("scan takes %q, examine says %v", text[:n], err)
	}
	checkSame(t, text, scanner, other)
}

// checkSame compares what two decoders have read.
func checkSame(t *testing.T, text []byte, scanner, other *decoder) {
	t.Helper()
	if string(scanner.version) != string(other.version) {
		t.Fatalf("%q: scan has the version %s, examine %s", text, scanner.version, other.version)
	}
	for i, given := range other.set {
		have, want := scanner.values[i], other.values[i]
		if scanner.set[i] != given || given && string(datum.AppendValue(nil, have)) != string(datum.AppendValue(nil, want)) {
			t.Fatalf("%q: column %d is %v, %s and has to be %v, %s", text, i, scanner.set[i], have, given, want)
		}
	}
}

// TestDraftAfterEnd reads rows as from a request body, where decoding a row determines its end.
func TestDraftAfterEnd(t *testing.T) {
	t.Parallel()
	body := strings.Join(plainRows[:len(plainRows)-1], "\n")
	for _, mode := range []Mode{Insert, Patch} {
		want, have := draftAll(t, body, mode, false), draftAll(t, body, mode, true)
		if !slices.Equal(have, want) {
			t.Errorf("%s:\n%q\nwant\n%q", mode, have, want)
		}
	}
}

// draftAll returns the mutations of all rows, encoded after the last row has been read. No mutation
// may alias the reader's buffer, whose contents shift during most rows.
func draftAll(t *testing.T, body string, mode Mode, ahead bool) []string {
	t.Helper()
	rows := tabular.NewJSON(iotest.HalfReader(strings.NewReader(body)), make([]byte, 64), 1<<20)
	d := NewDrafter(quakes(t), identity.Root, 0, drafting.NewIDs(1), mode, AnyRow())
	if ahead {
		rows.End = d.End
	}
	var all []mutation.Mutation
	for {
		row, err := rows.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		m, _, err := d.Draft(row)
		if err != nil {
			t.Fatalf("%s: %v", row, err)
		}
		all = append(all, m)
	}
	var encoded []string
	for i := range all {
		encoded = append(encoded, string(mutation.EncodeBatch(&mutation.Batch{Mutations: all[i : i+1]})))
	}
	return encoded
}
