package datafile

import (
	"fmt"
	"io"

	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// ResultColumn is a column of a query's result.
type ResultColumn struct {
	Name string
	Type datum.Type
}

// A row group of a result ends at so many rows or encoded bytes. It is what is held in memory.
const (
	resultGroupRows  = 122_880
	resultGroupBytes = 8 << 20
	resultBatch      = 1024 // rows that are encoded together
)

// ResultWriter writes the result of a query as a Parquet file, with the types that data files have.
// It is not safe for concurrent use.
type ResultWriter struct {
	batch   *Batch
	out     *parquet.GenericWriter[any]
	columns []*parquet.ColumnWriter
	rows    int   // of the row group
	flushed int64 // bytes before the row group
}

// NewResultWriter returns a writer to out. The names of the columns are different. The file is
// complete after Close.
func NewResultWriter(columns []ResultColumn, out io.Writer) *ResultWriter {
	l := &Layout{columns: make([]column, len(columns))}
	fields := make([]parquet.Field, len(columns))
	for i, c := range columns {
		l.columns[i] = column{name: c.Name, typ: c.Type, leaf: leafTypeOf(c.Type)}
		fields[i] = field{name: c.Name, Node: parquet.Optional(typeNode(c.Type))}
	}
	w := parquet.NewGenericWriter[any](out, parquet.NewSchema("kalam", group{fields: fields}),
		parquet.CreatedBy("kalam", "1", ""), parquet.Compression(&quickSnappy{}), parquet.DataPageStatistics(false))
	return &ResultWriter{batch: &Batch{layout: l, columns: make([][]parquet.Value, len(columns))}, out: w, columns: w.ColumnWriters()}
}

// Write adds a row. The values may not change before Close.
func (w *ResultWriter) Write(values []datum.Value) error {
	for i := range values {
		c := &w.batch.layout.columns[i]
		w.batch.appendList(i, c.leaf, &c.typ, values[i], 0, 0, 0)
	}
	if w.batch.rows++; w.batch.rows < resultBatch {
		return nil
	}
	return w.encode()
}

// encode gives the batch to the columns, and ends the row group if it is full.
func (w *ResultWriter) encode() error {
	for i, c := range w.columns {
		if _, err := c.WriteRowValues(w.batch.columns[i]); err != nil {
			return fmt.Errorf("write column %d: %w", i, err)
		}
	}
	w.rows += w.batch.rows
	w.batch.Reset()
	if w.rows < resultGroupRows && w.out.Size()-w.flushed < resultGroupBytes {
		return nil
	}
	if err := w.out.Flush(); err != nil {
		return fmt.Errorf("write row group: %w", err)
	}
	w.rows, w.flushed = 0, w.out.Size()
	return nil
}

// Close completes the file.
func (w *ResultWriter) Close() error {
	if err := w.encode(); err != nil {
		return err
	}
	if err := w.out.Close(); err != nil {
		return fmt.Errorf("write footer: %w", err)
	}
	return nil
}
