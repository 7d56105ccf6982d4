package tabular

import (
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Column is one that a file declares.
type Column struct {
	Name string
	Type datum.Type
	Note string // what a person should know about its conversion; empty: nothing

	wide bool // it has decimals, although its Type is TEXT
}

// checkNames refuses columns with the same name, of which a row could keep only one.
func checkNames(columns []Column) error {
	seen := make(map[string]bool)
	for _, c := range columns {
		if seen[c.Name] {
			return problem.New(problem.InvalidValue, "the file has two columns named %q", c.Name).WithHint("rename one of them and write the file again")
		}
		seen[c.Name] = true
	}
	return nil
}

// parquetBatch is how many rows of a Parquet file are decoded at once.
const parquetBatch = 64

// Parquet reads the rows of a Parquet file, whoever wrote it. Groups of columns and maps become JSON
// objects, repeated ones arrays.
type Parquet struct {
	fitting
	groups  []parquet.RowGroup // that follow
	reader  parquet.Rows       // of the current group, nil before the first
	batch   [parquetBatch]parquet.Row
	pending []parquet.Row // of the batch
	fields  []*field
	values  [][]parquet.Value // of the current row, by leaf
	rows    int64
	end     int64 // the value of rows after the current group, according to the file's metadata
	failed  error // what the reader returned with the pending rows
	row     []byte
}

// NewParquet reads a file of size bytes.
func NewParquet(file io.ReaderAt, size int64) (p *Parquet, err error) {
	defer func() {
		if damage := recover(); damage != nil { // the library's answer to some files
			err = problem.New(problem.InvalidValue, "the Parquet file cannot be read: %v", damage)
		}
	}()
	f, err := parquet.OpenFile(file, size, parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.FileCompressionCodecs(boundedCodecs...))
	if isEncrypted(file, err) {
		return nil, problem.New(problem.Unsupported, "the Parquet file is encrypted").WithHint("decrypt it with the program that wrote it")
	}
	if err != nil {
		return nil, problem.New(problem.InvalidValue, "this is not a Parquet file, or it is damaged: %s", err)
	}
	p = &Parquet{groups: f.RowGroups()}
	if err := errors.Join(checkTypes(f), checkDictionaries(f)); err != nil {
		return nil, p.damaged(err)
	}
	for _, c := range f.Root().Columns() {
		p.fields = append(p.fields, newField(c))
	}
	for _, c := range p.fields {
		p.values = append(p.values, make([][]parquet.Value, c.leaves)...)
	}
	schema, _ := f.Lookup("ARROW:schema")
	p.findDurations(schema)
	return p, checkNames(p.Columns())
}

// findDurations marks the fields that are durations. Parquet stores them as integers, and only the
// schema that Arrow adds to the metadata, in Base64, has their unit.
func (p *Parquet) findDurations(schema string) {
	stream, err := NewArrow(base64.NewDecoder(base64.StdEncoding, strings.NewReader(schema)))
	if err != nil {
		return // there is none
	}
	defer func() { _ = stream.Close() }()
	for i, f := range stream.reader.Schema().Fields() {
		if d, ok := f.Type.(*arrow.DurationType); ok && i < len(p.fields) {
			p.fields[i].unit = d.Unit.String()
		}
	}
}

// Columns returns those of the file.
func (p *Parquet) Columns() []Column {
	columns := make([]Column, len(p.fields))
	for i, f := range p.fields {
		columns[i] = Column{Name: f.name, Type: f.columnType(), Note: f.note(), wide: f.wide && !f.repeated}
	}
	return columns
}

// Fit implements Typed.
func (p *Parquet) Fit(isText func(string) bool) { p.fit(p.Columns(), isText) }

// Rows implements Reader.
func (p *Parquet) Rows() int64 { return p.rows }

// Rejected implements Reader. What follows a damage cannot be read.
func (p *Parquet) Rejected() (text []byte, ok bool) { return nil, false }

// Next implements Reader.
func (p *Parquet) Next() (row []byte, err error) {
	defer func() {
		if damage := recover(); damage != nil {
			row, err = nil, p.damaged(damage)
		}
	}()
	for len(p.pending) == 0 {
		if err := p.fill(); err != nil {
			return nil, err
		}
	}
	p.rows++
	clear(p.values)
	p.pending[0].Range(func(leaf int, values []parquet.Value) bool {
		p.values[leaf] = values
		return true
	})
	p.pending = p.pending[1:]
	p.row = append(p.row[:0], '{')
	for i, f := range p.fields {
		if i > 0 {
			p.row = append(p.row, ',')
		}
		p.row = append(jsontext.AppendString(p.row, []byte(f.name)), ':')
		start, document := len(p.row), f.leaf.typ.Kind == datum.JSON && f.exists(p.values)
		p.row = p.finish(f.append(p.row, p.values), start, i, document)
	}
	if slices.ContainsFunc(p.values, func(left []parquet.Value) bool { return len(left) > 0 }) {
		return nil, p.damaged("the columns of a nested value disagree")
	}
	p.row = append(p.row, '}')
	return p.row, nil
}

// fill reads the next batch of rows, of the next group if the current one has no more.
func (p *Parquet) fill() error {
	switch {
	case p.failed != nil && !errors.Is(p.failed, io.EOF):
		return p.damaged(p.failed)
	case p.failed != nil && p.rows != p.end:
		return p.damaged(fmt.Sprintf("its metadata count %d rows", p.end))
	case p.failed != nil:
		_ = p.reader.Close()
		p.reader, p.failed = nil, nil
	}
	if p.reader == nil {
		if len(p.groups) == 0 {
			return io.EOF
		}
		p.end += p.groups[0].NumRows()
		p.reader, p.groups = p.groups[0].Rows(), p.groups[1:]
	}
	n, err := p.reader.ReadRows(p.batch[:])
	if n == 0 && err == nil {
		err = io.ErrNoProgress
	}
	if err != nil && !errors.Is(err, io.EOF) {
		n = 0 // the columns of these rows may be incomplete
	}
	p.pending, p.failed = p.batch[:n], err
	return nil
}

// damaged returns the error for what the library has returned or panicked with.
func (p *Parquet) damaged(cause any) error {
	if bad, ok := cause.(badValue); ok {
		return bad.at(p.rows)
	}
	if err, ok := cause.(error); ok && errors.Is(err, errLargePage) {
		return problem.New(problem.InvalidValue, "the Parquet file cannot be read after row %d: %v", p.rows, errLargePage).
			WithHint("write it with smaller pages")
	}
	return problem.New(problem.InvalidValue, "the Parquet file is damaged after row %d: %v", p.rows, cause)
}

// Close frees what reading holds.
func (p *Parquet) Close() error {
	if p.reader == nil {
		return nil
	}
	return p.reader.Close()
}
