package loader

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
)

// record is a line of a CSV or of a sheet. It may be a title, the header, a row or a footer.
type record struct {
	line  int64 // from 1
	cells []tabular.Cell
	text  []byte // as the file has it; nil for a sheet
	gap   bool   // an empty line precedes it
	fault error  // why it cannot be split into cells; cells is then the whole line
}

// records returns the next record, valid until the next call, and io.EOF after the last.
type records func() (*record, error)

// csvRecords splits a text into records.
func csvRecords(text io.Reader, o tabular.CSVOptions) records {
	csv := tabular.NewCSV(text, make([]byte, 0, 256<<10), maxRow, o)
	var r record
	var following int64 // the line after the previous record
	return func() (*record, error) {
		cells, err := csv.Cells()
		r = record{line: csv.Line(), cells: cells, gap: following > 0 && csv.Line() > following}
		if err == nil {
			r.text = csv.Record()
		} else if r.fault = err; problem.As(err) == nil {
			return nil, err
		} else if line, ok := csv.Rejected(); ok {
			r.text, r.cells = line, []tabular.Cell{{Text: line}}
		} else {
			return nil, err
		}
		following = r.line + 1 + int64(bytes.Count(r.text, []byte("\n")))
		return &r, nil
	}
}

// sampleRecords and sampleBytes bound how much of a file decides on its separator and its header.
const (
	sampleRecords = 300
	sampleBytes   = 2 << 20
)

// sample returns copies of the first records after line skip that are not blank.
func (next records) sample(skip int64) (sample []*record, err error) {
	for size, gap := 0, false; len(sample) < sampleRecords && size < sampleBytes; {
		r, err := next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if r.line <= skip || tabular.Blank(r.cells...) {
			gap = true
			continue
		}
		r = r.clone()
		r.gap, gap = r.gap || gap, false
		sample, size = append(sample, r), size+len(r.text)
	}
	return sample, nil
}

func (r *record) clone() *record {
	c := *r
	c.text, c.cells = bytes.Clone(r.text), slices.Clone(r.cells)
	for i := range c.cells {
		c.cells[i].Text = bytes.Clone(c.cells[i].Text)
	}
	return &c
}

// cell returns the text of cell i without the spaces around it; it is empty if there is no such cell.
func (r *record) cell(i int) []byte {
	if i >= len(r.cells) {
		return nil
	}
	return bytes.TrimSpace(r.cells[i].Text)
}

// filled counts the cells that are not empty.
func (r *record) filled() int {
	n := 0
	for i := range r.cells {
		if len(r.cell(i)) > 0 {
			n++
		}
	}
	return n
}

// firstFilled returns the place of the first cell that is not empty, or the number of cells.
func (r *record) firstFilled() int {
	i := 0
	for i < len(r.cells) && len(r.cell(i)) == 0 {
		i++
	}
	return i
}

// extent is the number of cells without the empty ones at the end.
func (r *record) extent() int {
	n := len(r.cells)
	for n > 0 && len(r.cell(n-1)) == 0 {
		n--
	}
	return n
}

// commented reports whether the record begins with #, and whether a space or another # follows.
func (r *record) commented() (marked, spaced bool) {
	rest, marked := bytes.CutPrefix(r.cell(0), []byte("#"))
	if !marked || len(rest) == 0 && r.filled() > 1 { // # is a usual name for a column of numbers
		return false, false
	}
	return true, len(rest) == 0 || rest[0] == ' ' || rest[0] == '#'
}

// joinedValues matches a separator that is not the punctuation of a sentence.
var joinedValues = regexp.MustCompile(`[` + separators + `]\S`)

// singleText reports whether the record is one text rather than several values. A sentence may have
// commas, unless spaces follow the separators in header too. header may be nil.
func (r *record) singleText(header *record) bool {
	if r.filled() > 1 {
		return r.spacedCells() && header != nil && !header.spacedCells()
	}
	return r.text == nil || len(r.cells) > 1 || !joinedValues.Match(r.cell(0))
}

// spacedCells reports whether each cell after the first is empty or begins with a space.
func (r *record) spacedCells() bool {
	return !slices.ContainsFunc(r.cells[1:], func(c tabular.Cell) bool { return len(c.Text) > 0 && c.Text[0] != ' ' && c.Indent == 0 })
}

// repeats reports whether the record is a copy of header, as in files that were concatenated.
func (r *record) repeats(header *record) bool {
	for i := range max(len(r.cells), len(header.cells)) {
		if !bytes.Equal(bytes.TrimPrefix(r.cell(i), []byte("\uFEFF")), header.cell(i)) {
			return false
		}
	}
	return true
}

// String implements fmt.Stringer.
func (r *record) String() string {
	if r.text != nil {
		return string(r.text)
	}
	return strings.Join(r.names(), ",")
}

// names returns the cells as names of columns.
func (r *record) names() []string {
	names := make([]string, len(r.cells))
	for i := range names {
		names[i] = string(r.cell(i))
	}
	return names
}
