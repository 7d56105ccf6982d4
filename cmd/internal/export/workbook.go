package export

import (
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/xuri/excelize/v2"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// mostDigits is the number of significant digits that a spreadsheet keeps of a number.
const mostDigits = 15

// sheet writes rows to the only worksheet of a workbook. A value that a spreadsheet cannot hold
// exactly as a number or a date is written as text. Texts are never formulas.
type sheet struct {
	writer          *excelize.StreamWriter
	date, timestamp int // ids of styles
	rows            int
	empty           int // texts and BLOBs
	types           []datum.Type
}

// writeWorkbook converts an Arrow stream to an xlsx workbook.
func writeWorkbook(out io.Writer, reply io.Reader, notes io.Writer) (err error) {
	in, err := ipc.NewReader(reply)
	if err != nil {
		return endedEarly(err)
	}
	defer in.Release()
	book := excelize.NewFile()
	defer func() { err = errors.Join(err, book.Close()) }()
	s, err := newSheet(book, in.Schema())
	for err == nil && in.Next() {
		err = s.addBatch(in.RecordBatch())
	}
	if err != nil {
		return err
	}
	if err := errors.Join(checkComplete(in, reply), s.writer.Flush()); err != nil {
		return err
	}
	if s.empty > 0 {
		fmt.Fprintf(notes, "note: empty texts and BLOBs become empty cells, as NULL does: %d\n", s.empty)
	}
	return book.Write(out)
}

// newSheet starts a worksheet with the names of the columns.
func newSheet(book *excelize.File, schema *arrow.Schema) (*sheet, error) {
	writer, err1 := book.NewStreamWriter(book.GetSheetName(0))
	date, err2 := book.NewStyle(&excelize.Style{CustomNumFmt: new("yyyy-mm-dd")})
	timestamp, err3 := book.NewStyle(&excelize.Style{CustomNumFmt: new("yyyy-mm-dd hh:mm:ss")})
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, fmt.Errorf("create the workbook: %w", err)
	}
	s := &sheet{writer: writer, date: date, timestamp: timestamp}
	names := make([]any, schema.NumFields())
	for i, f := range schema.Fields() {
		names[i], s.types = f.Name, append(s.types, tabular.ArrowFieldType(f))
		if id := f.Type.ID(); id != arrow.DATE32 && id != arrow.TIMESTAMP {
			continue
		}
		const width = 20 // a date that does not fit its column is shown as ###
		if err := writer.SetColWidth(i+1, i+1, width); err != nil {
			return nil, fmt.Errorf("create the workbook: %w", err)
		}
	}
	return s, s.addRow(names)
}

func (s *sheet) addBatch(batch arrow.RecordBatch) error {
	cells := make([]any, batch.NumCols())
	for row := range int(batch.NumRows()) {
		for i, column := range batch.Columns() {
			cells[i] = s.cell(&s.types[i], column, row)
		}
		if err := s.addRow(cells); err != nil {
			return err
		}
	}
	return nil
}

func (s *sheet) addRow(cells []any) error {
	if s.rows++; s.rows > excelize.TotalRows {
		return fmt.Errorf("a worksheet holds at most %d rows: export fewer, or use CSV or Parquet", excelize.TotalRows-1)
	}
	for i, cell := range cells {
		text, _ := cell.(string)
		if err := checkText(text); err != nil {
			return fmt.Errorf("row %d, column %d: %w: use CSV or Parquet", s.rows-1, i+1, err)
		}
	}
	return s.writer.SetRow("A"+strconv.Itoa(s.rows), cells)
}

// checkText refuses the texts that excelize would shorten or change.
func checkText(text string) error {
	length := 0
	for _, r := range text {
		if r < ' ' && r != '\t' && r != '\n' && r != '\r' || r == 0xFFFE || r == 0xFFFF {
			return fmt.Errorf("a cell cannot hold the character %U", r)
		}
		length += utf16.RuneLen(r)
	}
	if length > excelize.TotalCellChars {
		return fmt.Errorf("a cell holds at most %d characters", excelize.TotalCellChars)
	}
	return nil
}

// cell returns a value in the form that excelize takes.
func (s *sheet) cell(t *datum.Type, column arrow.Array, row int) any {
	if column.IsNull(row) {
		return nil
	}
	text := textOf(t, column, row)
	switch c := column.(type) {
	case *array.Boolean:
		return c.Value(row)
	case *array.Int16, *array.Int32, *array.Int64, *array.Decimal128:
		return exactNumber(text)
	case *array.Float32:
		shortest, _ := strconv.ParseFloat(text, 64) // 0.1, not 0.10000000149
		return float(shortest, text)
	case *array.Float64:
		return float(c.Value(row), text)
	case *array.Date32:
		return moment(c.Value(row).ToTime(), s.date, text)
	case *array.Timestamp:
		if t.Kind == datum.Timestamp {
			return moment(c.Value(row).ToTime(arrow.Microsecond), s.timestamp, text)
		}
	}
	if text == "" {
		s.empty++
	}
	return text
}

// exactNumber returns a decimal as a number, or as text if it has too many digits.
func exactNumber(text string) any {
	whole, fraction, _ := strings.Cut(text, ".")
	if len(strings.TrimLeft(whole+strings.TrimRight(fraction, "0"), "-0")) > mostDigits {
		return text
	}
	number, _ := strconv.ParseFloat(text, 64) // it is a decimal
	return number
}

// float returns a number with all its digits, or text if it is not finite.
func float(f float64, text string) any {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return text
	}
	return f
}

// moment returns a date cell, or text if t has a fraction of a second or is out of range.
// Spreadsheets disagree about the days before March 1900.
func moment(t time.Time, style int, text string) any {
	if t.Year() <= 1900 || t.Year() > 9999 || t.Nanosecond() != 0 {
		return text
	}
	const unixEpoch, day = 25569, 24 * 60 * 60 // the serial number of 1970-01-01; seconds
	return excelize.Cell{StyleID: style, Value: unixEpoch + float64(t.Unix())/day}
}

// textOf returns a value as it is written in CSV.
func textOf(t *datum.Type, column arrow.Array, row int) string {
	value := tabular.AppendArrowField(nil, t, column, row)
	if value[0] == '"' && t.Kind != datum.JSON {
		return jsontext.Unquote(value)
	}
	return string(value)
}
