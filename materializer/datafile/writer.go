package datafile

import (
	"cmp"
	"fmt"
	"io"
	"unsafe"

	"github.com/parquet-go/parquet-go"
)

// WriterOptions configures a Writer. Zero means default.
type WriterOptions struct {
	RowGroupRows  int64 // rows of a row group, default 122,880 as in DuckDB
	RowGroupBytes int64 // encoded bytes at which a row group ends early, default 32 MiB
	PageBytes     int   // size of a page before compression, default 128 KiB
}

func (o *WriterOptions) setDefaults() {
	o.RowGroupRows = cmp.Or(o.RowGroupRows, 122_880)
	o.RowGroupBytes = cmp.Or(o.RowGroupBytes, 32<<20)
	o.PageBytes = cmp.Or(o.PageBytes, 128<<10)
}

// dictionaryBytes is the size at which a column's dictionary is full. The rest of the row group is
// then written without it. parquet-go cannot do that for a nanFloat, so maxGroupRows prevents it.
const (
	dictionaryBytes = 2 << 20
	maxGroupRows    = dictionaryBytes/8 - 1
)

// Writer writes one file. It is not safe for concurrent use.
type Writer struct {
	options   WriterOptions
	layout    *Layout
	file      footerHolder
	sample    *Batch // the rows so far; nil once the encodings are chosen
	out       *parquet.GenericWriter[any]
	columns   []*parquet.ColumnWriter
	rows      int64
	groupRows int64
	flushed   int64 // bytes written to out
	buffered  int64
}

// NewWriter returns a Writer that writes to out. The file is complete after Close.
func NewWriter(l *Layout, out io.Writer, o WriterOptions) *Writer {
	o.setDefaults()
	return &Writer{options: o, layout: l, file: footerHolder{Writer: out}, sample: l.NewBatch()}
}

// endSample chooses the encodings and encodes the sample, unless that has been done.
func (w *Writer) endSample() error {
	sample, o := w.sample, w.options
	if sample == nil {
		return nil
	}
	w.out = parquet.NewGenericWriter[any](&w.file, sample.layout.schema(sample),
		parquet.CreatedBy("kalam", "1", ""),
		parquet.Compression(&quickSnappy{}),
		parquet.PageBufferSize(o.PageBytes),
		parquet.DataPageStatistics(false), // the column index has statistics of the pages
		parquet.DictionaryMaxBytes(dictionaryBytes),
		parquet.SortingWriterConfig(parquet.SortingColumns(parquet.Ascending(PartitionColumn), parquet.Ascending(OffsetColumn))),
	)
	w.sample, w.columns = nil, w.out.ColumnWriters()
	return w.encode(sample)
}

// addToSample copies the rows of b.
func (w *Writer) addToSample(b *Batch) error {
	for i, values := range b.columns {
		for _, v := range values {
			w.sample.columns[i] = append(w.sample.columns[i], v.Clone())
			w.buffered += int64(unsafe.Sizeof(v))
			if kind := v.Kind(); kind == parquet.ByteArray || kind == parquet.FixedLenByteArray {
				w.buffered += int64(len(v.ByteArray()))
			}
		}
	}
	if w.rows < sampleRows && w.buffered < sampleBytes {
		return nil
	}
	return w.endSample()
}

func (w *Writer) encode(b *Batch) error {
	for i, c := range w.columns {
		if err := writeValues(c, b.columns[i]); err != nil {
			return fmt.Errorf("write column %d: %w", i, err)
		}
	}
	w.buffered = w.out.Size() - w.flushed
	return nil
}

// writeValues writes a few whole rows at a time, because a page can end only between two calls.
func writeValues(c *parquet.ColumnWriter, values []parquet.Value) error {
	for len(values) > 0 {
		n := min(len(values), 256)
		for n < len(values) && values[n].RepetitionLevel() > 0 {
			n++
		}
		if _, err := c.WriteRowValues(values[:n]); err != nil {
			return err
		}
		values = values[n:]
	}
	return nil
}

// Write adds the rows of b to the file. It does not change or keep b.
func (w *Writer) Write(b *Batch) error {
	if b.err != nil {
		return b.err
	}
	w.rows += int64(b.rows)
	if w.groupRows += int64(b.rows); w.groupRows > maxGroupRows {
		return fmt.Errorf("a row group cannot have %d rows", w.groupRows)
	}
	add := w.encode
	if w.sample != nil {
		add = w.addToSample
	}
	if err := add(b); err != nil {
		return err
	}
	if w.groupRows >= w.options.RowGroupRows || w.buffered >= w.options.RowGroupBytes {
		return w.EndRowGroup()
	}
	return nil
}

// Rows returns how many rows were written.
func (w *Writer) Rows() int64 { return w.rows }

// Buffered returns approximately how many bytes of the current row group are held in memory.
func (w *Writer) Buffered() int64 { return w.buffered }

// Shrink reduces Buffered. It ends the row group only if the rows are already encoded.
func (w *Writer) Shrink() error {
	if w.sample != nil {
		return w.endSample()
	}
	return w.EndRowGroup()
}

// EndRowGroup writes the buffered rows as a row group.
func (w *Writer) EndRowGroup() error {
	if err := w.endSample(); err != nil {
		return err
	}
	if err := w.out.Flush(); err != nil {
		return fmt.Errorf("write row group: %w", err)
	}
	w.groupRows, w.buffered, w.flushed = 0, 0, w.out.Size()
	return nil
}

// Close completes the file. It does not close the io.Writer that NewWriter was given.
func (w *Writer) Close() error {
	if err := w.EndRowGroup(); err != nil {
		return err
	}
	w.file.hold()
	err := w.out.Close()
	if err == nil {
		err = w.file.release(withoutHighUUIDs(w.layout, w.out.File().Metadata()))
	}
	if err != nil {
		return fmt.Errorf("write footer: %w", err)
	}
	return nil
}
