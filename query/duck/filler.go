package duck

import (
	"encoding/binary"
	"fmt"
	"slices"
	"unsafe"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/duck/internal/vector"
)

// systemColumns is the number of a batch's columns before those of the schema. The first one is
// _partition: DuckDB reads it when it only counts rows.
const systemColumns = 4

// batchColumns returns the names and types of a batch's columns: the system columns, those of the
// schema, and their digits.
func batchColumns(s *row.Schema) (names []string, types []datum.Type) {
	all := tailTypes(s)
	n := len(all) - systemColumns
	return slices.Concat(SystemColumns(), s.ColumnNames(), DigitsColumns(s)), slices.Concat(all[n:], all[:n])
}

// columnType returns DuckDB's type for a column of a batch. JSON is a text with another name to DuckDB.
func columnType(t datum.Type) capi.LogicalType {
	if t.Kind == datum.List {
		elem := columnType(*t.Elem)
		defer capi.DestroyLogicalType(&elem)
		return capi.CreateListType(elem)
	}
	logical := vector.LogicalType(t)
	if t.Kind == datum.JSON {
		capi.LogicalTypeSetAlias(logical, "JSON")
	}
	return logical
}

// filler turns changes into vectors of DuckDB's, column by column.
type filler struct {
	table     *catalog.Table
	partition log.Partition
	columns   []filled
	rows      []changedRow // that are in no vector yet, up to fillRows
	at        int          // rows in the last vector of each column
	total     int          // rows so far
	different dictionary   // of one column after the other
}

// fillRows is how many rows are decoded before their columns are filled, one after the other. So many
// stay in the processor's cache meanwhile.
const fillRows = 256

// filled is a column that a filler fills.
type filled struct {
	column
	logical capi.LogicalType
	fill    func(c *filled, rows []changedRow, at int) // adds rows to the last vector, from an element on

	texts  bool           // it has an element of the type text for each row
	varied bool           // its texts are too many for a dictionary
	chunk  capi.DataChunk // has one column like this; nil until it is needed

	// These are of the last vector.
	data  unsafe.Pointer
	nulls nulls
	long  []byte // texts that do not fit an element
	done  int    // elements whose texts are placed
}

// column is a column of a batch in memory.
type column struct {
	vectors []capi.Vector // nil if it is not in memory
	bytes   int64
	spare   bool // it was read ahead, and no query has asked for it yet
}

func (c *column) drop() {
	for i := range c.vectors {
		capi.DestroyVector(&c.vectors[i])
	}
	*c = column{}
}

// changedRow is a row with what system columns tell of its change.
type changedRow struct {
	row.Row
	partition log.PartitionID
	op        row.ChangeOp
	offset    log.Offset
	timestamp int64
}

// newFiller returns a filler for some of the columns that batchColumns lists.
func newFiller(t *catalog.Table, p log.Partition, columns []int) *filler {
	f := &filler{table: t, partition: p, columns: make([]filled, len(columns)), rows: make([]changedRow, 0, fillRows)}
	_, types := batchColumns(t.Schema())
	for i, c := range columns {
		f.columns[i] = filled{logical: columnType(types[c]), fill: fillSystem(c), texts: types[c].Kind.Physical() == datum.PhysicalBytes}
		if n := c - systemColumns - len(t.Schema().Columns); n >= 0 {
			f.columns[i].fill = fillDigits(digitsPlaces(t.Schema())[n])
		} else if c >= systemColumns {
			f.columns[i].fill = fillColumn(c-systemColumns, types[c])
		}
	}
	return f
}

// add adds the rows of changes, except those of deletes, and to replaced the offsets that the changes
// have replaced. It keeps nothing of the records.
func (f *filler) add(records []log.Record, replaced offsets) error {
	for some := range slices.Chunk(records, fillRows) {
		if err := f.decode(some, replaced); err != nil {
			return err
		}
		f.fill(f.rows)
	}
	return nil
}

// decode sets f.rows to the rows of changes.
func (f *filler) decode(records []log.Record, replaced offsets) error {
	f.rows = f.rows[:0]
	var c row.Change
	for i := range records {
		if err := c.Decode(&records[i]); err != nil {
			return fmt.Errorf("decode change: %w", err)
		}
		if c.HasPrevious && replaced != nil {
			replaced.add(c.Partition.ID, c.Previous)
		}
		if c.Op == row.Deleted {
			continue
		}
		f.total++
		if len(f.columns) == 0 {
			continue
		}
		row, err := f.table.DecodeRow(c.New)
		if err != nil {
			return fmt.Errorf("decode row at offset %d: %w", c.Offset, err)
		}
		f.rows = append(f.rows, changedRow{row, c.Partition.ID, c.Op, c.Offset, c.Timestamp})
	}
	return nil
}

// fill adds rows to the last vector of each column, and to new ones.
func (f *filler) fill(rows []changedRow) {
	for size := int(capi.VectorSize()); len(rows) > 0; {
		n := min(len(rows), size-f.at)
		for i := range f.columns {
			c := &f.columns[i]
			if f.at == 0 {
				v := capi.CreateVector(c.logical, capi.VectorSize())
				c.vectors, c.data, c.nulls = append(c.vectors, v), capi.VectorGetData(v), nulls{of: v}
			}
			if c.fill(c, rows[:n], f.at); len(c.long) > longMost {
				c.placeTexts(f.at + n)
			}
		}
		rows, f.at = rows[n:], f.at+n
		if f.at == size {
			f.complete()
		}
	}
}

// complete ends the last vector of each column.
func (f *filler) complete() {
	for i := range f.columns {
		c := &f.columns[i]
		if c.texts && !c.pack(f.at, &f.different) {
			c.placeTexts(f.at)
			c.bytes += int64(capi.VectorSize()) * int64(len(text{}))
		}
		c.done = 0
	}
	f.at = 0
}

// finish completes the vectors.
func (f *filler) finish() {
	if f.at > 0 {
		f.complete()
	}
	for i := range f.columns {
		capi.DestroyLogicalType(&f.columns[i].logical)
		capi.DestroyDataChunk(&f.columns[i].chunk)
	}
}

// drop frees everything after a failure.
func (f *filler) drop() {
	f.finish()
	for i := range f.columns {
		f.columns[i].drop()
	}
}

// fillSystem returns a function that fills vectors with a system column.
func fillSystem(column int) func(*filled, []changedRow, int) {
	switch column {
	case 0:
		return fillNumbers(func(r *changedRow) (int32, bool) { return int32(r.partition), true })
	case 1:
		return fillNumbers(func(r *changedRow) (int64, bool) { return int64(r.offset), true })
	case 2:
		return fillNumbers(func(r *changedRow) (int64, bool) { return r.timestamp, true })
	}
	names := make([][]byte, row.Deleted+1)
	for op := range names {
		names[op] = []byte(OpName(row.ChangeOp(op)))
	}
	return fillTexts(func(r *changedRow) ([]byte, bool) { return names[r.op], true })
}

// fillColumn returns a function that fills vectors with column i of the schema.
func fillColumn(i int, t datum.Type) func(*filled, []changedRow, int) {
	switch t.Kind.Physical() {
	case datum.PhysicalInt16:
		return fillNumbers(func(r *changedRow) (int16, bool) { n, ok := r.Int(i); return int16(n), ok })
	case datum.PhysicalInt32:
		return fillNumbers(func(r *changedRow) (int32, bool) { n, ok := r.Int(i); return int32(n), ok })
	case datum.PhysicalInt64:
		return fillNumbers(func(r *changedRow) (int64, bool) { return r.Int(i) })
	case datum.PhysicalFloat64:
		return fillNumbers(func(r *changedRow) (float64, bool) { return r.Float(i) })
	case datum.PhysicalBytes:
		return fillTexts(func(r *changedRow) ([]byte, bool) { return r.Bytes(i) })
	case datum.PhysicalBool, datum.PhysicalFloat32, datum.PhysicalDecimal, datum.PhysicalUUID, datum.PhysicalList, datum.PhysicalNull:
	}
	return fillValues(i, t)
}

// fillDigits returns a function that fills vectors with the own digits of column i of the schema.
func fillDigits(i int) func(*filled, []changedRow, int) {
	return fillTexts(func(r *changedRow) ([]byte, bool) {
		digits := digitsOf(r.Column(i))
		return []byte(digits.RawString()), !digits.IsNull()
	})
}

// fillNumbers returns a function that fills vectors of numbers. value returns false for NULL.
func fillNumbers[T int16 | int32 | int64 | float64](value func(*changedRow) (T, bool)) func(*filled, []changedRow, int) {
	return func(c *filled, rows []changedRow, at int) {
		to := unsafe.Slice((*T)(c.data), at+len(rows))[at:]
		for i := range rows {
			n, ok := value(&rows[i])
			if to[i] = n; !ok {
				c.nulls.set(at + i)
			}
		}
		if at == 0 {
			c.bytes += int64(capi.VectorSize()) * int64(unsafe.Sizeof(to[0]))
		}
	}
}

// text is an element of a vector of texts: the length, then up to shortText bytes, or the first four
// bytes and a pointer to all of them.
type text [16]byte

const shortText = 12

// longMost is how many bytes of long texts wait until DuckDB gets them. It has to be less than what
// rows of a few KiB come to in a vector.
const longMost = 1 << 20

// fillTexts returns a function that fills vectors of texts. value returns false for NULL.
func fillTexts(value func(*changedRow) ([]byte, bool)) func(*filled, []changedRow, int) {
	return func(c *filled, rows []changedRow, at int) {
		to := unsafe.Slice((*text)(c.data), at+len(rows))[at:]
		for i := range rows {
			b, ok := value(&rows[i])
			if !ok {
				c.nulls.set(at + i)
			}
			var t text
			binary.LittleEndian.PutUint32(t[:], uint32(len(b)))
			if copy(t[4:], b); len(b) > shortText {
				binary.LittleEndian.PutUint64(t[8:], uint64(len(c.long)))
				c.long = append(c.long, b...)
			}
			to[i] = t
		}
	}
}

// placeTexts gives the last vector, which has n elements, the bytes of its long texts. Until then the
// elements hold places in them. DuckDB copies one text at a time, so it gets all of them as one.
func (c *filled) placeTexts(n int) {
	if len(c.long) == 0 {
		return
	}
	to := unsafe.Slice((*text)(c.data), n)
	first := to[0]
	capi.UnsafeVectorAssignStringElementLen(c.nulls.of, 0, c.long)
	start := binary.LittleEndian.Uint64(to[0][8:])
	to[0] = first
	for i := c.done; i < n; i++ {
		if t := &to[i]; binary.LittleEndian.Uint32(t[:]) > shortText {
			binary.LittleEndian.PutUint64(t[8:], start+binary.LittleEndian.Uint64(t[8:]))
		}
	}
	c.done = n
	c.bytes += int64(len(c.long))
	c.long = c.long[:0]
}

// fillValues returns a function that fills vectors of any type.
func fillValues(i int, t datum.Type) func(*filled, []changedRow, int) {
	w := vector.NewWriter(t)
	return func(c *filled, rows []changedRow, at int) {
		if at == 0 {
			w.Load(c.nulls.of)
			c.bytes += int64(capi.VectorSize()) * int64(len(text{}))
		}
		for n := range rows {
			r := &rows[n]
			if w.Put(at+n, r.Column(i)); t.Kind.Physical() == datum.PhysicalList {
				c.bytes += int64(r.Size()) // at most
			}
		}
	}
}

// nulls marks elements of a vector as NULL.
type nulls struct {
	of       capi.Vector
	validity unsafe.Pointer // nil until the first NULL
}

func (n *nulls) has(row int) bool {
	return n.validity != nil && *vector.At[uint64](n.validity, row/64)>>(row%64)&1 == 0
}

func (n *nulls) set(row int) {
	if n.validity == nil {
		capi.VectorEnsureValidityWritable(n.of)
		n.validity = capi.VectorGetValidity(n.of)
	}
	*vector.At[uint64](n.validity, row/64) &^= 1 << (row % 64)
}
