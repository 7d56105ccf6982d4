package datafile

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/row"
)

// Row is one change, read from a file. Values has the values of the table's columns, in the order
// of the layout.
type Row struct {
	Meta
	Values []datum.Value
}

// Reader reads a file's rows. It is not safe for concurrent use.
type Reader struct {
	// Skip, if set, selects changes whose Values the caller does not need. They remain nil.
	Skip func(log.PartitionID, log.Offset) bool

	layout *Layout
	source io.ReaderAt
	file   *parquet.File
}

// NewReader reads the footer of a file that was written with l. It returns an error if the file has
// other columns.
func NewReader(l *Layout, r io.ReaderAt, size int64) (*Reader, error) {
	f, err := parquet.OpenFile(r, size, parquet.SkipBloomFilters(true), parquet.SkipPageIndex(true))
	if err != nil {
		objstore.Distrust(r)
		return nil, fmt.Errorf("read Parquet footer: %w", err)
	}
	got := f.Schema().Fields()
	l = l.withDigits(func(c *column) bool {
		return c.typ.MayHaveDigits() && slices.ContainsFunc(got, func(g parquet.Field) bool { return g.ID() == digitsFieldIDs+int(c.id) })
	})
	want := l.parquet.Fields()
	if len(want) != len(got) {
		return nil, fmt.Errorf("read Parquet footer: %d columns instead of %d", len(got), len(want))
	}
	for i, w := range want {
		if w.Name() != got[i].Name() || w.ID() != got[i].ID() {
			return nil, fmt.Errorf("read Parquet footer: column %q (id %d) instead of %q (id %d)", got[i].Name(), got[i].ID(), w.Name(), w.ID())
		}
	}
	return &Reader{layout: l, source: r, file: f}, nil
}

// failed returns err, and has the file verified again if it is a cached copy.
func (r *Reader) failed(err error) error {
	objstore.Distrust(r.source)
	return err
}

// HasElementIDs reports whether all list elements have field IDs. Earlier releases wrote none.
func (r *Reader) HasElementIDs() bool {
	return !slices.ContainsFunc(r.file.Metadata().Schema, func(e format.SchemaElement) bool { return e.Name == "element" && e.FieldID == 0 })
}

// readRows is how many rows are decoded at a time.
const readRows = 256

// Rows yields the rows of partition p in the order of their offsets. A row stays valid after the
// next one is read.
func (r *Reader) Rows(p log.PartitionID) iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for _, group := range r.file.RowGroups() {
			first, end, err := r.extent(group, p)
			if err != nil {
				yield(Row{}, err)
				return
			}
			if first < end && !r.groupRows(group, first, end, yield) {
				return
			}
		}
	}
}

// groupRows yields the rows [first, end) of a row group. It returns false if the caller should
// stop.
func (r *Reader) groupRows(group parquet.RowGroup, first, end int64, yield func(Row, error) bool) bool {
	rows := group.Rows()
	defer rows.Close()
	if err := rows.SeekToRow(first); err != nil {
		yield(Row{}, r.failed(fmt.Errorf("read Parquet rows: %w", err)))
		return false
	}
	buf := make([]parquet.Row, readRows)
	for first < end {
		n, err := rows.ReadRows(buf[:min(int64(len(buf)), end-first)])
		if n == 0 {
			if err == nil || errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			yield(Row{}, r.failed(fmt.Errorf("read Parquet rows: %w", err)))
			return false
		}
		for _, raw := range buf[:n] {
			row, err := r.decode(raw)
			if !yield(row, err) || err != nil {
				return false
			}
		}
		first += int64(n)
	}
	return true
}

// extent returns which rows of a row group belong to partition p: those from first up to, but not
// including, end. The rows are sorted by partition.
func (r *Reader) extent(group parquet.RowGroup, p log.PartitionID) (first, end int64, err error) {
	partitions, err := r.integers(group, partitionPlace)
	from, _ := slices.BinarySearch(partitions, int64(p))
	to, _ := slices.BinarySearch(partitions, int64(p)+1)
	return int64(from), int64(to), err
}

// decode converts a Parquet row, whose values are in the order of the columns, to a Row.
func (r *Reader) decode(raw parquet.Row) (row Row, err error) {
	l, system := r.layout, len(raw)-systemColumns-len(r.layout.digits)
	ok := system >= len(l.columns)
	for place := 0; ok && place < systemColumns; place++ {
		ok = raw[system+place].Column() == l.system(place) && l.decodeMeta(place, raw[system+place], &row.Meta)
	}
	if ok && (r.Skip == nil || !r.Skip(row.Partition, row.Offset)) {
		row.Values = make([]datum.Value, len(l.columns))
		raw[:system].Range(func(leaf int, values []parquet.Value) bool {
			if ok = len(values) > 0 && leaf < len(l.columns); ok {
				row.Values[leaf] = l.columns[leaf].decode(values)
			}
			return ok
		})
		err = l.decodeDigits(raw[system+systemColumns:], row.Values)
	}
	if !ok {
		return Row{}, errors.New("read Parquet rows: a row lacks columns")
	}
	return row, err
}

func (l *Layout) decodeMeta(place int, v parquet.Value, m *Meta) bool {
	switch place {
	case partitionPlace:
		m.Partition = log.PartitionID(v.Int32())
	case offsetPlace:
		m.Offset = log.Offset(v.Int64())
	case timestampPlace:
		m.Timestamp = v.Int64()
	case previousPlace:
		m.HasPrevious = !v.IsNull()
		if m.HasPrevious {
			m.Previous = log.Offset(v.Int64())
		}
	case opPlace:
		for op := row.Inserted; op <= row.Deleted; op++ {
			if string(v.ByteArray()) == string(l.ops[op].ByteArray()) {
				m.Op = op
			}
		}
		return m.Op != 0
	}
	return true
}

func (c *column) decode(values []parquet.Value) datum.Value {
	if c.typ.Kind != datum.List {
		return c.scalar(&c.typ, values[0])
	}
	v, _ := c.list(&c.typ, values, 0, 0)
	return v
}

// list decodes a value of type t from the beginning of values and returns it with the remaining
// values. The value is NULL if the definition level is not above def. depth is the number of lists
// around it.
func (c *column) list(t *datum.Type, values []parquet.Value, depth, def int) (datum.Value, []parquet.Value) {
	first := values[0]
	if first.DefinitionLevel() <= def {
		return datum.Value{}, values[1:]
	}
	if t.Kind != datum.List {
		return c.scalar(t, first), values[1:]
	}
	if first.DefinitionLevel() == def+1 {
		return datum.ListOf([]datum.Value{}), values[1:]
	}
	var elements []datum.Value
	for {
		var e datum.Value
		e, values = c.list(t.Elem, values, depth+1, def+2)
		elements = append(elements, e)
		if len(values) == 0 || values[0].RepetitionLevel() != depth+1 {
			return datum.ListOf(elements), values
		}
	}
}

func (c *column) scalar(t *datum.Type, v parquet.Value) datum.Value {
	if v.IsNull() {
		return datum.Value{}
	}
	switch c.leaf {
	case leafBool:
		return datum.BoolOf(v.Boolean())
	case leafInt32:
		return datum.IntOf(t.Kind, int64(v.Int32()))
	case leafInt64:
		return datum.IntOf(t.Kind, v.Int64())
	case leafFloat:
		return datum.FloatOf(t.Kind, float64(v.Float()))
	case leafDouble:
		return datum.FloatOf(t.Kind, v.Double())
	case leafUUID:
		var u [16]byte
		copy(u[:], v.ByteArray())
		return datum.UUIDOf(u)
	case leafBytes:
		return datum.StringOf(t.Kind, string(v.ByteArray()))
	case leafDecimal32:
		return smallDecimal(int64(v.Int32()), t.Scale)
	case leafDecimal64:
		return smallDecimal(v.Int64(), t.Scale)
	case leafDecimal128:
	}
	return decimalOfBytes(v.ByteArray(), t.Scale)
}

func smallDecimal(unscaled int64, scale uint8) datum.Value {
	return datum.DecimalOf(uint64(unscaled>>63), uint64(unscaled), scale)
}

// decimalOfBytes decodes a big-endian two's complement number of up to 16 bytes.
func decimalOfBytes(b []byte, scale uint8) datum.Value {
	var hi, lo uint64
	if len(b) > 0 && b[0]&0x80 != 0 {
		hi, lo = ^uint64(0), ^uint64(0)
	}
	for _, c := range b {
		hi, lo = hi<<8|lo>>56, lo<<8|uint64(c)
	}
	return datum.DecimalOf(hi, lo, scale)
}

// Address identifies a change of a table.
type Address struct {
	Partition log.PartitionID
	Offset    log.Offset
}

// Offsets yields the address of each row in file order. It reads no other columns.
func (r *Reader) Offsets() iter.Seq2[Address, error] {
	return func(yield func(Address, error) bool) {
		for _, group := range r.file.RowGroups() {
			partitions, err := r.integers(group, partitionPlace)
			offsets, failed := r.integers(group, offsetPlace)
			if err = errors.Join(err, failed); err != nil {
				yield(Address{}, err)
				return
			}
			for i, offset := range offsets {
				if !yield(Address{Partition: log.PartitionID(partitions[i]), Offset: log.Offset(offset)}, nil) {
					return
				}
			}
		}
	}
}

// integers reads a system column of a row group whose values are neither negative nor NULL.
func (r *Reader) integers(group parquet.RowGroup, place int) ([]int64, error) {
	all := make([]int64, group.NumRows())
	return all, r.eachValue(group, place, func(i int, v parquet.Value) { all[i] = v.Int64() })
}

// Superseded calls each for the changes that the rows of the file replace, and for its deletes. It
// reads only system columns.
func (r *Reader) Superseded(each func(Address)) error {
	deleted := string(r.layout.ops[row.Deleted].ByteArray())
	for _, group := range r.file.RowGroups() {
		partitions, err := r.integers(group, partitionPlace)
		offsets, failed := r.integers(group, offsetPlace)
		if err = errors.Join(err, failed); err != nil {
			return err
		}
		err = r.eachValue(group, previousPlace, func(i int, v parquet.Value) {
			if !v.IsNull() {
				each(Address{Partition: log.PartitionID(partitions[i]), Offset: log.Offset(v.Int64())})
			}
		})
		failed = r.eachValue(group, opPlace, func(i int, v parquet.Value) {
			if string(v.ByteArray()) == deleted {
				each(Address{Partition: log.PartitionID(partitions[i]), Offset: log.Offset(offsets[i])})
			}
		})
		if err = errors.Join(err, failed); err != nil {
			return err
		}
	}
	return nil
}

// eachValue calls each with the value of a system column in every row of a row group.
func (r *Reader) eachValue(group parquet.RowGroup, place int, each func(int, parquet.Value)) error {
	in := parquet.NewColumnChunkValueReader(group.ColumnChunks()[r.layout.system(place)])
	defer in.Close()
	buf := make([]parquet.Value, readRows)
	for read, rows := 0, int(group.NumRows()); read < rows; {
		n, err := in.ReadValues(buf[:min(len(buf), rows-read)])
		if err != nil && (n == 0 || !errors.Is(err, io.EOF)) {
			return r.failed(fmt.Errorf("read Parquet system column: %w", err))
		}
		for i, v := range buf[:n] {
			each(read+i, v)
		}
		read += n
	}
	return nil
}
