package loader

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/ulikunitz/xz"
	"github.com/xuri/excelize/v2"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

func TestEncodings(t *testing.T) {
	t.Parallel()
	const russian = "a\n\xcc\xee\xf1\xea\xe2\xe0\n"
	checkConversions(t, []conversion{
		{name: "Western", text: "a\nM\xfcller\n", rows: `"Müller"`, note: `read as windows-1252, which gives "Müller"`},
		{name: "a stray byte", text: "a\nMüller\nx\xa0\n", refusal: "line 3 has the byte 0xA0"},
		{name: "a late stray byte", text: "a\nü\n" + strings.Repeat("abcdefg\n", 40_000) + "\xa0\n", refusal: "line 40003"},
		{name: "a stray byte, said", text: "a\nMüller\nx\xa0\n", options: Options{Encoding: "utf-8"}, refusal: "is not UTF-8"},
		{name: "another script", text: russian, refusal: "--encoding"},
		{name: "said", text: russian, options: Options{Encoding: "cp1251"}, rows: `"Москва"`},
		{name: "said wrongly", text: "a\n\x81\n", options: Options{Encoding: "shift_jis"}, refusal: "not characters in its encoding"},
		{name: "DOS", text: "id,v\n1,M\x81ller\n", refusal: "line 2: the text has bytes that are not characters in its encoding\nhint: --encoding"},
		{name: "DOS, late", text: "v\n" + strings.Repeat("abc\r\n", 5000) + "M\x81ller\n", refusal: "line 5002: "},
		{name: "DOS, said", text: "v\nM\x81ller\n", options: Options{Encoding: "cp850"}, rows: `"Müller"`},
		{name: "converted wrongly", text: "a\n£1\u00962\n", rows: "\"£1\u00962\"", note: "control characters are kept"},
		{name: "unknown", text: "a\n", options: Options{Encoding: "morse"}, refusal: "--encoding morse"},
	})
}

func packed(t *testing.T, text string, open func(io.Writer) (io.WriteCloser, error)) string {
	t.Helper()
	var out bytes.Buffer
	w, err := open(&out)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(w, text); errors.Join(err, w.Close()) != nil {
		t.Fatal(err)
	}
	return out.String()
}

func zipped(t *testing.T, text string, names ...string) string {
	t.Helper()
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, name := range names {
		w, err := archive.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(w, text)
	}
	archive.Close()
	return out.String()
}

func TestCompressedAndForeignFiles(t *testing.T) {
	t.Parallel()
	const text = "a,b\n1,2\n"
	gz := packed(t, text, func(w io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(w), nil })
	bz2, _ := hex.DecodeString("425a6839314159265359bf87407f00000359000010000430003000200030c00869b28823278bb9229c28485fc3a03f80") // Go has no writer for it
	checkConversions(t, []conversion{
		{name: "gzip", file: "a.csv.gz", text: gz, rows: "1 2"},
		{name: "gzip, padded", file: "a.csv.gz", text: gz + strings.Repeat("\x00", 10_000), rows: "1 2"},
		{name: "gzip, two members", file: "a.csv.gz", text: gz + gz + "\x00", rows: "1 2 / 1 2"},
		{name: "gzip, padding between members", file: "a.csv.gz", text: gz + "\x00\x00" + gz, rows: "1 2 / 1 2"},
		{name: "gzip, text after the padding", file: "a.csv.gz", text: gz + "\x00\x003,4\n", refusal: "gzip data is damaged"},
		{name: "gzip, second member cut off", file: "a.csv.gz", text: gz + gz[:10], refusal: "gzip data is damaged"},
		{name: "gzip, zeros for the end", file: "a.csv.gz", text: gz[:len(gz)-8] + strings.Repeat("\x00", 512), refusal: "gzip data is damaged"},
		{name: "bzip2", file: "a.csv.bz2", text: string(bz2), rows: "1 2"},
		{name: "xz", file: "a.csv.xz", text: packed(t, text, func(w io.Writer) (io.WriteCloser, error) { return xz.NewWriter(w) }), rows: "1 2"},
		{name: "zip", file: "a.zip", text: zipped(t, text, "x/a.csv", "__MACOSX/._a.csv"), rows: "1 2", note: "member x/a.csv"},
		{name: "zip of two", file: "a.zip", text: zipped(t, text, "a.csv", "b.csv"), refusal: "2 files (a.csv, b.csv)"},
		{name: "cut off", file: "a.csv.gz", text: gz[:len(gz)-5], refusal: "gzip data is damaged or incomplete"},
		{name: "xls", file: "a.xls", text: "\xD0\xCF\x11\xE0\x00\x00", refusal: "Excel 97"},
		{name: "binary", text: "\x01\x02\x03\x00\x00", refusal: "binary file"},
		{name: "NUL", text: "id,v\n1,\"a\x00\"\n", refusal: "line 2 has a NUL character"},
		{name: "empty", refusal: "no rows"},
	})
}

func TestCompressedParquetHasALimit(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	frame := func(text string) string {
		return packed(t, text, func(w io.Writer) (io.WriteCloser, error) { return zstd.NewWriter(w) })
	}
	huge := frame("PAR1") + strings.Repeat(frame(strings.Repeat("\x00", 1<<20)), 4096)
	checkConversions(t, []conversion{{name: "4 GiB", file: "a.parquet.zst", text: huge, refusal: "decompresses to more than 256 MiB"}})
}

func TestJSONDocuments(t *testing.T) {
	t.Parallel()
	large := `{"type":"FeatureCollection","bbox":[1,2],"features":[{"id":1},` + strings.Repeat(" ", maxRow) + `{"id":2}]}`
	const event = `{"id":1,"items":[{"id":7},{"id":8}]}`
	checkConversions(t, []conversion{
		{name: "one line", file: "a.ndjson", text: event, rows: `1 [{"id":7},{"id":8}]`},
		{name: "one line, said", file: "a.json", text: event, options: Options{Lines: true}, rows: `1 [{"id":7},{"id":8}]`},
		{name: "one row of the table", file: "a.json", text: event, query: "ignore_unknown=true", table: "id BIGINT", rows: "1"},
		{name: "one document", file: "a.json", text: event, rows: "7 / 8", note: "taken from items, without id"},
		{name: "larger than a row", file: "a.geojson", text: large, rows: "1 / 2", note: "taken from features"},
		{name: "a row with a list", file: "a.json", text: `{"id":1,"items":[{},{}]}`, table: "id BIGINT, items JSON", rows: "1 [{},{}]"},
		{name: "named as CSV", text: `{"a":1}`, refusal: "--format json"},
		{name: "deep", file: "a.json", text: `{"a":` + strings.Repeat("[", 600) + strings.Repeat("]", 600) + "}", refusal: "nest deeper"},
		{name: "wrong path", file: "a.json", text: `{"a":[{"b":1}]}`, query: "rows=b", refusal: "no rows at --rows b"},
	})
	if f, err := ParseFormat("ndjson"); f != "json" || err != nil {
		t.Errorf("ndjson is %q, %v", f, err)
	}
	if _, err := ParseFormat("xml"); err == nil {
		t.Error("xml is accepted")
	}
}

func TestSheetWithSomeAddressesIsRefused(t *testing.T) {
	t.Parallel()
	withRow := func(cells string) string { return sheetWith(t, "<row>"+cells+"</row>") }
	checkConversions(t, []conversion{
		{name: "some", file: "a.xlsx", text: withRow(`<c><v>1</v></c><c r="C1"><v>3</v></c><c><v>4</v></c>`), refusal: "only some cells"},
		{name: "none", file: "a.xlsx", text: withRow(`<c><v>1</v></c><c><v>3</v></c>`), rows: "1 3"},
	})
}

func TestWorkbooks(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	at := time.Date(1965, 12, 25, 10, 30, 0, 0, time.UTC)
	book.SetSheetRow("Sheet1", "B1", &[]any{"Report"})
	book.SetSheetRow("Sheet1", "B3", &[]any{"id", "code", "share", "at", "ok", "zip", "clock"})
	book.SetSheetRow("Sheet1", "B4", &[]any{1, "123", 0.12345, at, true, 501, 0.4375})
	book.SetSheetRow("Sheet1", "B5", &[]any{9007199254740993, "1.5", 2, at.Truncate(24 * time.Hour), false})
	for cell, format := range map[string]string{"D4": "0%", "G4": "00000", "H4": "hh:mm"} {
		style, _ := book.NewStyle(&excelize.Style{CustomNumFmt: &format})
		book.SetCellStyle("Sheet1", cell, cell, style)
	}
	book.NewSheet("Other")
	book.SetSheetCol("Other", "A1", &[]any{"n", 7})
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	text := saved.String()
	book.MoveSheet("Other", "Sheet1")
	book.SetSheetCol("Sheet1", "B3", &[]any{"n", 8, 9})
	for range 6 {
		book.RemoveCol("Sheet1", "D")
	}
	covered, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	checkConversions(t, []conversion{
		{name: "cover sheet", file: "a.xlsx", text: covered.String(), rows: `8 "123" / 9 "1.5"`, note: `only the sheet "Sheet1"`},
		{
			name: "first sheet", file: "a.xlsx", text: text, note: "--sheet chooses one of Sheet1, Other",
			columns: "id BIGINT, code TEXT, share DOUBLE, at TIMESTAMP, ok BOOLEAN, zip TEXT, clock TIME",
			rows:    `1 "123" 0.12345 "1965-12-25 10:30:00" true "00501" "10:30:00" / 9007199254740993 "1.5" 2 "1965-12-25" false null null`,
		},
		{name: "named sheet", file: "a.xlsx", text: text, options: Options{Sheet: "other"}, rows: "7"},
		{name: "no such sheet", file: "a.xlsx", text: text, options: Options{Sheet: "x"}, refusal: "there are Sheet1, Other"},
		{name: "cut off", file: "a.xlsx", text: text[:len(text)/2], refusal: "damaged"},
	})
}

func TestDateInACellFormattedAsATime(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	book.SetSheetCol("Sheet1", "A1", &[]any{"t", time.Date(2024, 3, 1, 15, 30, 0, 0, time.UTC)})
	style, _ := book.NewStyle(&excelize.Style{NumFmt: 20}) // h:mm
	book.SetCellStyle("Sheet1", "A2", "A2", style)
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	checkConversions(t, []conversion{{name: "h:mm", file: "a.xlsx", text: saved.String(), columns: "t TIMESTAMP", rows: `"2024-03-01 15:30:00"`}})
}

func TestFormatsOfCellsKeepTheValue(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	book.SetSheetRow("Sheet1", "A1", &[]any{"a", "b", "c", "d", "e", "f"})
	book.SetSheetRow("Sheet1", "A2", &[]any{12.5, 1.5 + 29.0/86400, -0.25, -3.5, 2, 1})
	for i, format := range []string{"00000", "[h]:mm", "[mm]:ss", "yyyy-mm-dd", "mm:ss"} {
		style, _ := book.NewStyle(&excelize.Style{CustomNumFmt: &format})
		cell, _ := excelize.CoordinatesToCellName(i+1, 2)
		book.SetCellStyle("Sheet1", cell, cell, style)
	}
	book.MergeCell("Sheet1", "F2", "F3")
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	checkConversions(t, []conversion{{
		name: "formats", file: "a.xlsx", text: saved.String(), rows: `12.5 "36:00:29" "-6:00:00" -3.5 "48:00:00" 1`,
		note: "as in D2, are loaded as the stored number of days\nof merged cells, such as F2:F3",
	}})
}

func TestPlaceholdersOfFormulas(t *testing.T) {
	t.Parallel()
	workbook := func(recalculates bool, result int) string {
		book := excelize.NewFile()
		defer book.Close()
		book.SetCalcProps(&excelize.CalcPropsOptions{FullCalcOnLoad: &recalculates})
		stream, err := book.NewStreamWriter("Sheet1")
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(
			stream.SetRow("A1", []any{"n", "total"}),
			stream.SetRow("A2", []any{0, excelize.Cell{Formula: "A2+1", Value: 0}}),
			stream.SetRow("A3", []any{2, excelize.Cell{Formula: "A3+1", Value: result}}),
			stream.Flush(),
		)
		saved, failure := book.WriteToBuffer()
		if err := errors.Join(err, failure); err != nil {
			t.Fatal(err)
		}
		return saved.String()
	}
	checkConversions(t, []conversion{
		{name: "placeholders", file: "a.xlsx", text: workbook(true, 0), rows: `0 "=A2+1" / 2 "=A3+1"`, note: "without a stored result"},
		{name: "some results", file: "a.xlsx", text: workbook(true, 3), rows: "0 0 / 2 3", note: "as in B2, are loaded as 0"},
		{name: "results", file: "a.xlsx", text: workbook(false, 0), rows: "0 0 / 2 0"},
	})
}

func TestNumberWithAMask(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	book.SetSheetCol("Sheet1", "A1", &[]any{"nr", 1234})
	style, _ := book.NewStyle(&excelize.Style{CustomNumFmt: new("000-000")})
	book.SetCellStyle("Sheet1", "A2", "A2", style)
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	checkConversions(t, []conversion{{name: "mask", file: "a.xlsx", text: saved.String(), rows: `"001-234"`, note: "as in A2, are loaded as the text"}})
}

func TestXZFileCutOffAnywhere(t *testing.T) {
	t.Parallel()
	whole := packed(t, "a,b\n1,2\n3,4\n", func(w io.Writer) (io.WriteCloser, error) {
		return xz.WriterConfig{BlockSize: 8, DictCap: 4096}.NewWriter(w)
	})
	cases := []conversion{{name: "padded", file: "a.csv.xz", text: whole + strings.Repeat("\x00", 40_000), rows: "1 2 / 3 4"}}
	for n := 6; n < len(whole); n++ {
		cases = append(cases, conversion{name: "cut off", file: "a.csv.xz", text: whole[:n], refusal: "xz data is damaged or incomplete"})
	}
	checkConversions(t, cases)
}

func TestWideDecimalsIgnoreTheDecimalOption(t *testing.T) {
	t.Parallel()
	schema := arrow.NewSchema([]arrow.Field{{Name: "v", Type: &arrow.Decimal256Type{Precision: 50, Scale: 3}}}, nil)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(`[{"v":"1.250"}]`))
	if err != nil {
		t.Fatal(err)
	}
	defer batch.Release()
	var stream, file bytes.Buffer
	a := ipc.NewWriter(&stream, ipc.WithSchema(schema))
	p := parquet.NewWriter(&file, parquet.NewSchema("", parquet.Group{"v": parquet.Decimal(3, 50, parquet.FixedLenByteArrayType(21))}))
	_, err = p.WriteRows([]parquet.Row{{parquet.FixedLenByteArrayValue(big.NewInt(1250).FillBytes(make([]byte, 21))).Level(0, 0, 0)}})
	if err := errors.Join(err, p.Close(), a.Write(batch), a.Close()); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"a.arrows": stream.String(), "a.parquet": file.String()} {
		checkConversions(t, []conversion{
			{name: name, file: name, text: text, query: "decimal=comma", table: "v DOUBLE", rows: "1.250"},
			{name: name, file: name, text: text, query: "decimal=comma", columns: "v TEXT", rows: `"1.250"`},
		})
	}
}

func TestPlaceholdersOfAnArrayFormula(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	err := errors.Join(
		book.SetCalcProps(&excelize.CalcPropsOptions{FullCalcOnLoad: new(true)}),
		book.SetSheetCol("Sheet1", "A1", &[]any{"n", 0, 2, 3}),
		book.SetSheetCol("Sheet1", "B1", &[]any{"f", nil, 0, 0}),
		book.SetCellFormula("Sheet1", "B2", "A2:A3+1", excelize.FormulaOpts{Type: new(excelize.STCellFormulaTypeArray), Ref: new("B2:B3")}),
	)
	saved, failure := book.WriteToBuffer()
	if err := errors.Join(err, failure); err != nil {
		t.Fatal(err)
	}
	checkConversions(t, []conversion{{
		name: "array", file: "a.xlsx", text: saved.String(), rows: `0 null / 2 "=A2:A3+1" / 3 0`, note: "without a stored result",
	}})
}

func TestOmittedCellsOfAnArrayFormula(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	book.SetSheetRow("Sheet1", "A1", &[]any{"a", "f"})
	book.SetSheetCol("Sheet1", "A2", &[]any{1, 2})
	book.SetCellFormula("Sheet1", "B2", "A2:A3+1", excelize.FormulaOpts{Type: new(excelize.STCellFormulaTypeArray), Ref: new("B2:B3")})
	book.SetCellValue("Sheet1", "B3", nil)
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	// excelize gives the first cell the empty text as its result.
	checkConversions(t, []conversion{{file: "a.xlsx", text: saved.String(), rows: `1 null / 2 "=A2:A3+1"`, note: "without a stored result"}})
}

func TestRangesOfFormulas(t *testing.T) {
	t.Parallel()
	workbook := func(formula string) string {
		return sheetWith(t, `<row r="1"><c r="A1" t="str"><v>a</v></c><c r="B1" t="str"><v>f</v></c></row>`+
			`<row r="2"><c r="A2"><v>1</v></c><c r="B2">`+formula+`<v/></c></row><row r="3"><c r="A3"><v>2</v></c></row>`)
	}
	checkConversions(t, []conversion{
		{name: "absolute", file: "a.xlsx", text: workbook(`<f t="array" ref="$B$2:$B$3">A2:A3</f>`), rows: `1 "=A2:A3" / 2 "=A2:A3"`, note: "without a stored result"},
		{name: "data table", file: "a.xlsx", text: workbook(`<f t="dataTable" ref="B2:B3" r1="A2"/>`), rows: `1 "=TABLE(A2,)" / 2 "=TABLE(A2,)"`, note: "without a stored result"},
		{name: "one cell", file: "a.xlsx", text: workbook(`<f t="dataTable" ref="B2" r1="A2"/>`), rows: `1 "=TABLE(A2,)" / 2 null`, note: "without a stored result"},
	})
}

func TestTimeThatRoundsToAWholeDay(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	style, _ := book.NewStyle(&excelize.Style{NumFmt: 20}) // h:mm
	book.SetSheetCol("Sheet1", "A1", &[]any{"t", 0.9999999999999996, 1})
	book.SetCellStyle("Sheet1", "A2", "A3", style)
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	checkConversions(t, []conversion{{file: "a.xlsx", text: saved.String(), rows: `"24:00:00" / "24:00:00"`}})
}

// sheetWith returns a workbook whose only sheet has rows, which are XML.
func sheetWith(t *testing.T, rows string) string {
	t.Helper()
	plain, err := excelize.NewFile().WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	parts, _ := zip.NewReader(bytes.NewReader(plain.Bytes()), int64(plain.Len()))
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, part := range parts.File {
		if part.Name != "xl/worksheets/sheet1.xml" {
			archive.Copy(part)
			continue
		}
		w, _ := archive.Create(part.Name)
		io.WriteString(w, `<worksheet xmlns="http://schemas.openxmlformats.org/spreadsheetml/2006/main"><sheetData>`+rows+`</sheetData></worksheet>`)
	}
	archive.Close()
	return out.String()
}

func TestLoadStopsWaitingForAPipe(t *testing.T) {
	t.Parallel()
	in, out := io.Pipe()
	defer out.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := (&Loader{Stdin: in, Now: time.Now}).File(ctx, "-"); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
