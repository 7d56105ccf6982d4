package loader

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/xuri/excelize/v2"

	"kalamlog.dev/kalam/internal/format/tabular"
)

// maxWorkbook is the most bytes that a workbook may decompress to. A sheet is held in memory.
const maxWorkbook = 1 << 30

// sheet reads the stored values of a worksheet, not what their formats round them to.
type sheet struct {
	book     *excelize.File
	name     string
	from1904 bool
	formats  map[int][]section // by style

	arrays map[string]string // by address: the array formula that covers a cell of the current sheet

	recalculates bool // the workbook asks for recalculation when it is opened

	uncomputed map[string]string // by sheet: a cell with a formula that has no stored result
	zeros      map[string]string // by sheet: a cell with a formula whose 0 may be a placeholder
	masked     map[string]string // by sheet: a cell with a number that is shown as 123-456
	undated    map[string]string // by sheet: a cell with a date that Excel cannot show
	unknown    map[string]string // by sheet: a cell with a format that is not understood
}

// readSheet returns the rows of the named sheet, or of the first one that holds a table, and its name.
func readSheet(f *file, name string, notes *notes) (lines []record, chosen string, err error) {
	defer func() {
		if recover() != nil { // excelize trusts the indexes in a file
			err = errors.New("the workbook is damaged")
		}
	}()
	book, err := excelize.OpenReader(io.NewSectionReader(f.data, 0, f.size), excelize.Options{UnzipSizeLimit: maxWorkbook})
	if err != nil {
		return nil, "", fmt.Errorf("the workbook cannot be read: %w", err)
	}
	defer func() { _ = book.Close() }()
	properties, err := book.GetWorkbookProps()
	if err != nil {
		return nil, "", err
	}
	s := &sheet{book: book, from1904: properties.Date1904 != nil && *properties.Date1904, formats: make(map[int][]section)}
	s.uncomputed, s.undated = make(map[string]string), make(map[string]string)
	s.zeros, s.masked, s.unknown = make(map[string]string), make(map[string]string), make(map[string]string)
	calculation, err := book.GetCalcProps()
	if err != nil {
		return nil, "", err
	}
	s.recalculates = calculation.FullCalcOnLoad != nil && *calculation.FullCalcOnLoad
	defer s.report(notes)
	all := book.GetSheetList()
	if name == "" {
		lines, err = s.firstTable(all)
		if err == nil && len(all) > 1 {
			notes.add("only the sheet %q is loaded; --sheet chooses one of %s", s.name, strings.Join(all, ", "))
		}
		return lines, s.name, err
	}
	at := slices.IndexFunc(all, func(s string) bool { return strings.EqualFold(s, name) })
	if at < 0 {
		return nil, "", fmt.Errorf("the workbook has no sheet %q: there are %s", name, strings.Join(all, ", "))
	}
	s.name = all[at]
	lines, err = s.records()
	return lines, s.name, err
}

// report notes the cells of the chosen sheet that a spreadsheet would show otherwise.
func (s *sheet) report(notes *notes) {
	if address := s.uncomputed[s.name]; address != "" {
		notes.add("formulas without a stored result, as in %s, are loaded as text; a spreadsheet stores the results when it saves the file", address)
	}
	if address := s.zeros[s.name]; address != "" {
		notes.add("formulas with the stored result 0, as in %s, are loaded as 0, although the workbook asks for recalculation; a spreadsheet stores the results when it saves the file", address)
	}
	if address := s.masked[s.name]; address != "" {
		notes.add("numbers with a format such as 000-000, as in %s, are loaded as the text that is shown; format them as numbers for a numeric column", address)
	}
	if address := s.undated[s.name]; address != "" {
		notes.add("dates outside the years 1900 to 9999, as in %s, are loaded as the stored number of days", address)
	}
	if address := s.unknown[s.name]; address != "" {
		notes.add("cells with an unknown number format, such as %s, are loaded as the stored number; if they are dates, give them a format such as yyyy-mm-dd", address)
	}
	if merged, _ := s.book.GetMergeCells(s.name, true); len(merged) > 0 {
		notes.add("of merged cells, such as %s:%s, only the first has the value", merged[0].GetStartAxis(), merged[0].GetEndAxis())
	}
}

// firstTable reads the first visible sheet with several rows and columns, so that a cover sheet is
// passed over. If there is none, it reads the first that is not empty.
func (s *sheet) firstTable(all []string) (first []record, err error) {
	firstName := ""
	for _, s.name = range all {
		if visible, _ := s.book.GetSheetVisible(s.name); !visible {
			continue
		}
		lines, err := s.records()
		if err != nil || len(lines) > 1 && slices.ContainsFunc(lines, func(r record) bool { return r.filled() > 1 }) {
			return lines, err
		}
		if first == nil {
			first, firstName = lines, s.name
		}
	}
	s.name = firstName
	return first, nil
}

// values returns the stored values of the sheet, by row and column.
func (s *sheet) values() ([][]string, error) {
	s.book.Sheet.Clear() // only the current sheet stays parsed
	raw := excelize.Options{RawCellValue: true}
	streamed, err := s.book.GetRows(s.name, raw)
	if err != nil {
		return nil, err
	}
	// This builds the model from which types and styles are read. GetRows ends silently at a damage.
	if _, err := s.book.GetCellType(s.name, "A1"); err != nil {
		return nil, fmt.Errorf("the sheet %q cannot be read: %w", s.name, err)
	}
	// The model misplaces a cell without an address that follows one with an address.
	modelled, err := s.book.GetRows(s.name, raw)
	if err == nil && !slices.EqualFunc(streamed, modelled, slices.Equal) {
		err = fmt.Errorf("only some cells of the sheet %q have an address: open it in a spreadsheet and save it again", s.name)
	}
	return modelled, err
}

// records returns the rows that are not empty, all with the same columns.
func (s *sheet) records() ([]record, error) {
	stored, err := s.values()
	if err != nil {
		return nil, err
	}
	s.arrays = s.arrayFormulas(stored)
	if s.recalculates {
		s.clearPlaceholders(stored)
	}
	width := 0
	for _, texts := range stored {
		width = max(width, len(texts))
	}
	var lines []record
	for y, texts := range stored {
		if len(texts) == 0 {
			continue
		}
		r := record{line: int64(y + 1), cells: make([]tabular.Cell, width), gap: y > 0 && len(stored[y-1]) == 0}
		for x, text := range texts {
			address, _ := excelize.CoordinatesToCellName(x+1, y+1)
			if r.cells[x], err = s.cell(address, text); err != nil {
				return nil, fmt.Errorf("cell %s: %w", address, err)
			}
		}
		lines = append(lines, r)
	}
	return lines, nil
}

// clearPlaceholders removes the 0 that XlsxWriter stores as the result of every formula. If another
// formula of the sheet has a result, the zeros may be results too, so they stay and get a note.
func (s *sheet) clearPlaceholders(stored [][]string) {
	var first string
	var zeros []*string
	for address, text := range s.formulas(stored, func(text string) bool { return text == "0" }) {
		if kind, _ := s.book.GetCellType(s.name, address); kind == excelize.CellTypeUnset {
			first, zeros = cmp.Or(first, address), append(zeros, text)
		}
	}
	if len(zeros) == 0 {
		return
	}
	for address := range s.formulas(stored, func(text string) bool { return text != "0" && text != "" }) {
		if own, _ := s.book.GetCellFormula(s.name, address); own != "" {
			s.zeros[s.name] = first
			return
		}
	}
	for _, text := range zeros {
		*text = ""
	}
}

// formulas yields the address and the stored result of each formula whose result is wanted.
func (s *sheet) formulas(stored [][]string, wanted func(string) bool) iter.Seq2[string, *string] {
	return func(yield func(string, *string) bool) {
		for y, texts := range stored {
			for x, text := range texts {
				if !wanted(text) {
					continue
				}
				address, _ := excelize.CoordinatesToCellName(x+1, y+1)
				if s.formula(address) != "" && !yield(address, &texts[x]) {
					return
				}
			}
		}
	}
}

// cell returns a text, a date or a time as a quoted cell, and a number or boolean as JSON.
func (s *sheet) cell(address, stored string) (tabular.Cell, error) {
	kind, err := s.book.GetCellType(s.name, address)
	if err != nil {
		return tabular.Cell{}, err
	}
	if stored == "" {
		if formula := s.formula(address); formula != "" && kind == excelize.CellTypeUnset {
			stored, s.uncomputed[s.name] = "="+formula, address
		}
		return tabular.Cell{Text: []byte(stored), Quoted: stored != ""}, nil
	}
	if kind == excelize.CellTypeBool {
		return tabular.Cell{Text: strconv.AppendBool(nil, stored == "1" || strings.EqualFold(stored, "true"))}, nil
	}
	if _, ok := tabular.Point.Scan([]byte(stored)); !ok || kind != excelize.CellTypeUnset && kind != excelize.CellTypeNumber {
		return tabular.Cell{Text: []byte(stored), Quoted: true}, nil
	}
	return s.number(address, stored)
}

func (s *sheet) number(address, stored string) (tabular.Cell, error) {
	n, err := strconv.ParseFloat(stored, 64)
	if err != nil {
		return tabular.Cell{}, err
	}
	sec, err := s.formatOf(address, n)
	if err != nil {
		return tabular.Cell{}, err
	}
	format := sec.format
	if format == formatTime && n < 1 && math.Round(n*86_400_000) == 86_400_000 {
		n = 1 // 24:00, not midnight at the start of the day
	}
	dated := (format == formatDate || format == formatTime) && n >= 1 && n < lastDay+1
	switch {
	case format == formatDuration && math.Abs(n) <= lastDay,
		format == formatTime && n >= 1 && n <= firstYear:
		stored = duration(n)
	case format == formatTime && n >= 0 && n < 1:
		stored = s.instant(n).Format("15:04:05.999")
	case dated && (s.from1904 || int(n) != leapDay):
		stored = strings.TrimSuffix(s.instant(n).Format("2006-01-02 15:04:05.999"), " 00:00:00")
	case dated:
		stored, err = s.book.GetCellValue(s.name, address)
	case format == formatCode && n == math.Trunc(n) && n >= 0 && n < 1e15 && !isOtherNumber(sec.show(int64(n)), n):
		if stored = sec.show(int64(n)); strings.Trim(stored, "0123456789") != "" {
			s.masked[s.name] = address
		}
	default:
		if format == formatDate {
			s.undated[s.name] = address
		}
		if format == formatUnknown {
			s.unknown[s.name] = address
		}
		if _, err := strconv.ParseInt(stored, 10, 64); err != nil {
			stored = strconv.FormatFloat(n, 'f', -1, 64)
		}
		if len(stored) > decimalDigits {
			stored = strconv.FormatFloat(n, 'e', -1, 64)
		}
		return tabular.Cell{Text: []byte(stored)}, nil
	}
	return tabular.Cell{Text: []byte(stored), Quoted: true}, err
}

// duration writes a number of days as hours, minutes and seconds, to the millisecond.
func duration(days float64) string {
	millis := int64(math.Round(math.Abs(days) * 86_400_000))
	return fmt.Sprintf("%s%d:%s", choice(days < 0, "-"), millis/3_600_000, time.UnixMilli(millis).UTC().Format("04:05.999"))
}

// Days as Excel counts them.
const (
	firstYear = 366     // days; a time within them is a duration, not a date
	leapDay   = 60      // 1900-02-29, which did not exist
	lastDay   = 2958465 // 9999-12-31
)

// instant converts a number of days to a time, to the millisecond as Excel does.
func (s *sheet) instant(days float64) time.Time {
	epoch := time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
	if s.from1904 {
		epoch = time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	} else if days < leapDay {
		days++
	}
	return time.UnixMilli(epoch.UnixMilli() + int64(math.Round(days*86_400_000))).UTC()
}

// replay returns the records of a sheet one by one.
func replay(lines []record) records {
	return func() (*record, error) {
		if len(lines) == 0 {
			return nil, io.EOF
		}
		r := lines[0]
		lines = lines[1:]
		return &r, nil
	}
}
