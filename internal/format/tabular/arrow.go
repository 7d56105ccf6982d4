package tabular

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// arrowMagic begins an Arrow file. What follows is a stream, and then an index that is not needed
// here.
const arrowMagic = "ARROW1\x00\x00"

// Arrow reads the rows of an Arrow stream or file, with memory for one record batch.
type Arrow struct {
	fitting
	reader *ipc.Reader
	in     *messages
	names  [][]byte // of the columns, as JSON strings
	types  []datum.Type
	batch  arrow.RecordBatch
	next   int64 // row of the batch
	rows   int64
	row    []byte
}

// messages is the input of the library, which takes the end of the input for the end of the stream
// wherever it comes. A stream may end between two messages, a file only with its marker.
type messages struct {
	in     io.Reader
	isFile bool
	read   int64
	ended  bool
}

func (m *messages) Read(p []byte) (int, error) {
	n, err := m.in.Read(p)
	m.read, m.ended = m.read+int64(n), n == 0 && errors.Is(err, io.EOF)
	return n, err
}

// arrowBatch is the most memory that a record batch may take.
const arrowBatch = 256 << 20

// NewArrow reads from r.
func NewArrow(r io.Reader) (a *Arrow, err error) {
	defer func() {
		if damage := recover(); damage != nil {
			err = problem.New(problem.InvalidValue, "the Arrow data cannot be read: %v", damage)
		}
	}()
	buffered := bufio.NewReader(r)
	head, _ := buffered.Peek(len(arrowMagic))
	if bytes.HasPrefix(head, []byte("FEA1")) {
		return nil, problem.New(problem.Unsupported, "version 1 of Feather is not supported").WithHint("write the file with version=2")
	}
	in := &messages{in: buffered, isFile: string(head) == arrowMagic}
	if in.isFile {
		_, _ = buffered.Discard(len(arrowMagic))
	}
	reader, err := ipc.NewReader(in, ipc.WithAllocator(&allocator{limit: arrowBatch}))
	if err != nil {
		return nil, problem.New(problem.InvalidValue, "this is not an Arrow stream, or it is damaged: %s", err)
	}
	a = &Arrow{reader: reader, in: in}
	for _, f := range reader.Schema().Fields() {
		a.names = append(a.names, jsontext.AppendString(nil, []byte(f.Name)))
		a.types = append(a.types, ArrowFieldType(f))
	}
	return a, checkNames(a.Columns())
}

// Columns returns those of the stream.
func (a *Arrow) Columns() []Column {
	var columns []Column
	for _, f := range a.reader.Schema().Fields() {
		columns = append(columns, Column{Name: f.Name, Type: ArrowFieldType(f), Note: arrowNote(f.Type), wide: isWideDecimal(f.Type)})
	}
	return columns
}

// Fit implements Typed.
func (a *Arrow) Fit(isText func(string) bool) { a.fit(a.Columns(), isText) }

// Rows implements Reader.
func (a *Arrow) Rows() int64 { return a.rows }

// Rejected implements Reader. What follows a damage cannot be read.
func (a *Arrow) Rejected() (text []byte, ok bool) { return nil, false }

// Next implements Reader.
func (a *Arrow) Next() (row []byte, err error) {
	defer func() {
		if damage := recover(); damage != nil {
			row, err = nil, a.damaged(damage)
		}
	}()
	for a.batch == nil || a.next == a.batch.NumRows() {
		a.next = 0
		before := a.in.read
		if !a.reader.Next() {
			a.batch = nil
			if err := a.reader.Err(); err != nil && !errors.Is(err, io.EOF) {
				return nil, a.damaged(err)
			}
			if a.in.ended && (a.in.isFile || a.in.read > before) {
				return nil, a.damaged(io.ErrUnexpectedEOF)
			}
			return nil, a.end()
		}
		a.batch = a.reader.RecordBatch()
	}
	a.rows++
	a.row = append(a.row[:0], '{')
	for i, name := range a.names {
		if i > 0 {
			a.row = append(a.row, ',')
		}
		a.row = append(append(a.row, name...), ':')
		start, column := len(a.row), a.batch.Column(i)
		a.row = AppendArrowField(a.row, &a.types[i], column, int(a.next))
		a.row = a.finish(a.row, start, i, a.types[i].Kind == datum.JSON && column.IsValid(int(a.next)))
	}
	a.next++
	a.row = append(a.row, '}')
	return a.row, nil
}

// end returns io.EOF, unless a stream is followed by more than padding.
func (a *Arrow) end() error {
	if a.in.isFile {
		return io.EOF
	}
	rest, err := io.ReadAll(io.LimitReader(a.in.in, 4096))
	if err != nil {
		return a.damaged(err)
	}
	if len(bytes.Trim(rest, "\x00 \r\n")) > 0 {
		return problem.New(problem.InvalidValue, "more data follow the end of the Arrow stream, after row %d", a.rows).WithHint("load each stream separately")
	}
	return io.EOF
}

func (a *Arrow) damaged(cause any) error {
	if bad, ok := cause.(badValue); ok {
		return bad.at(a.rows)
	}
	return problem.New(problem.InvalidValue, "the Arrow data are damaged after row %d: %v", a.rows, cause)
}

// Close frees what reading holds.
func (a *Arrow) Close() error {
	a.reader.Release()
	return nil
}

// allocator gives a record batch its memory, up to a limit: the sizes in a stream are the word of
// whoever sent it.
type allocator struct {
	memory.GoAllocator
	limit int64
	used  atomic.Int64
}

// Allocate implements memory.Allocator. Beyond the limit it panics, which ends the reading.
func (a *allocator) Allocate(size int) []byte {
	a.take(size)
	return a.GoAllocator.Allocate(size)
}

// Reallocate implements memory.Allocator.
func (a *allocator) Reallocate(size int, b []byte) []byte {
	a.take(size - len(b))
	return a.GoAllocator.Reallocate(size, b)
}

// Free implements memory.Allocator.
func (a *allocator) Free(b []byte) { a.used.Add(-int64(len(b))) }

func (a *allocator) take(size int) {
	if used := a.used.Add(int64(size)); used > a.limit {
		a.used.Add(-int64(size))
		panic(fmt.Sprintf("a record batch takes more than %d MiB", a.limit>>20))
	}
}
