package datafile

import (
	"encoding/binary"
	"slices"
	"unsafe"

	"github.com/parquet-go/parquet-go"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// Meta has the values of the system columns for one change.
type Meta struct {
	Op          row.ChangeOp
	Partition   log.PartitionID
	Offset      log.Offset
	Timestamp   int64 // microseconds UTC
	Previous    log.Offset
	HasPrevious bool
}

// Batch collects rows, column by column, for a Writer. It is not safe for concurrent use.
type Batch struct {
	layout  *Layout
	columns [][]parquet.Value
	rows    int
	arena   arena
	err     error // why the rows cannot be written
}

// NewBatch returns an empty batch.
func (l *Layout) NewBatch() *Batch {
	return &Batch{layout: l, columns: make([][]parquet.Value, len(l.columns)+systemColumns+len(l.digits))}
}

// Rows returns the number of rows in the batch.
func (b *Batch) Rows() int { return b.rows }

// Reset removes all rows, so that the batch can be used again.
func (b *Batch) Reset() {
	for i := range b.columns {
		clear(b.columns[i])
		b.columns[i] = b.columns[i][:0]
	}
	b.rows, b.err = 0, nil
	b.arena.reset()
}

// Append adds changes. rows[i] is the new row of the change metas[i]; for a delete it is a row with
// the old key columns. The batch may refer to the memory of the rows until Reset.
//
// Append works column by column. That way it looks at a column's type once for many rows, and the
// values of one column stay in the CPU's cache.
func (b *Batch) Append(metas []Meta, rows []row.Row) {
	for i := range b.layout.columns {
		c := &b.layout.columns[i]
		if c.typ.Kind == datum.List {
			b.appendLists(i, c, metas, rows)
		} else {
			b.appendScalars(i, c, metas, rows)
		}
	}
	b.appendMetas(metas)
	b.appendDigits(metas, rows)
	b.rows += len(rows)
}

// appendScalars adds the values of a column that is not a list. It sets only the definition level:
// the repetition level is 0, and a ColumnWriter ignores the column index.
func (b *Batch) appendScalars(i int, c *column, metas []Meta, rows []row.Row) {
	level := c.level()
	out := b.extend(i, len(rows))
	for j := range rows {
		if metas[j].Op == row.Deleted && !c.key || !b.scalar(&out[j], c, &rows[j], i) {
			out[j] = parquet.Value{}
			continue
		}
		out[j].SetDefinitionLevel(level)
	}
}

// level returns the definition level of values that are not NULL.
func (c *column) level() int {
	if c.required {
		return 0
	}
	return 1
}

// scalar sets out to the value of column i of a row, or returns false if that is NULL. It reads the
// frequent types directly from the row's bytes.
func (b *Batch) scalar(out *parquet.Value, c *column, row *row.Row, i int) bool {
	switch c.leaf {
	case leafInt32:
		n, ok := row.Int(i)
		*out = parquet.Int32Value(int32(n))
		return ok
	case leafInt64:
		n, ok := row.Int(i)
		*out = parquet.Int64Value(n)
		return ok
	case leafBytes:
		text, ok := row.Bytes(i)
		*out = parquet.ByteArrayValue(text)
		return ok
	case leafBool, leafFloat, leafDouble, leafUUID, leafDecimal32, leafDecimal64, leafDecimal128:
	}
	v := row.Column(i)
	if v.IsNull() {
		return false
	}
	*out = b.value(c.leaf, &c.typ, &v)
	return true
}

// extend adds n values to column i and returns them. The caller must set them.
func (b *Batch) extend(i, n int) []parquet.Value {
	old := len(b.columns[i])
	b.columns[i] = slices.Grow(b.columns[i], n)[:old+n]
	return b.columns[i][old:]
}

func (b *Batch) appendLists(i int, c *column, metas []Meta, rows []row.Row) {
	for j := range rows {
		var v datum.Value
		if metas[j].Op != row.Deleted {
			v = rows[j].Column(i)
		}
		b.appendList(i, c.leaf, &c.typ, v, 0, 0, 0)
	}
}

func (b *Batch) appendMetas(metas []Meta) {
	n, first := len(metas), len(b.layout.columns)
	partitions, offsets, timestamps := b.extend(first+partitionPlace, n), b.extend(first+offsetPlace, n), b.extend(first+timestampPlace, n)
	ops, previous := b.extend(first+opPlace, n), b.extend(first+previousPlace, n)
	for j := range metas {
		m := &metas[j]
		partitions[j] = parquet.Int32Value(int32(m.Partition))
		offsets[j] = parquet.Int64Value(int64(m.Offset))
		timestamps[j] = parquet.Int64Value(m.Timestamp)
		ops[j] = b.layout.ops[m.Op]
		if m.HasPrevious {
			previous[j] = parquet.Int64Value(int64(m.Previous))
			previous[j].SetDefinitionLevel(1)
		} else {
			previous[j] = parquet.Value{}
		}
	}
}

// appendList appends v, which has type t. If v is NULL its definition level is def. Each list adds
// two definition levels (it is not NULL, it is not empty), and a value that is not NULL adds one.
// repetition is the repetition level of the first value in v. depth is the number of lists around
// v.
func (b *Batch) appendList(leaf int, lt leafType, t *datum.Type, v datum.Value, repetition, depth, def int) {
	if v.IsNull() {
		b.pushAt(leaf, parquet.Value{}, repetition, def)
		return
	}
	if t.Kind != datum.List {
		b.pushAt(leaf, b.value(lt, t, &v), repetition, def+1)
		return
	}
	elements := v.List()
	if len(elements) == 0 {
		b.pushAt(leaf, parquet.Value{}, repetition, def+1)
		return
	}
	for i, e := range elements {
		if i > 0 {
			repetition = depth + 1
		}
		b.appendList(leaf, lt, t.Elem, e, repetition, depth+1, def+2)
	}
}

func (b *Batch) pushAt(leaf int, v parquet.Value, repetition, definition int) {
	b.columns[leaf] = append(b.columns[leaf], v.Level(repetition, definition, leaf))
}

// value returns v as a Parquet value, whose bytes are those of v or are in the arena.
func (b *Batch) value(lt leafType, t *datum.Type, v *datum.Value) parquet.Value {
	switch lt {
	case leafBool:
		return parquet.BooleanValue(v.Bool())
	case leafInt32:
		return parquet.Int32Value(int32(v.Int()))
	case leafInt64:
		return parquet.Int64Value(v.Int())
	case leafFloat:
		return parquet.FloatValue(float32(v.Float()))
	case leafDouble:
		return parquet.DoubleValue(v.Float())
	case leafBytes:
		s := v.Str()
		return parquet.ByteArrayValue(unsafe.Slice(unsafe.StringData(s), len(s)))
	case leafUUID:
		u := v.UUIDBytes()
		return parquet.FixedLenByteArrayValue(b.arena.keep(u[:]))
	case leafDecimal32, leafDecimal64, leafDecimal128:
	}
	return b.decimal(lt, t, v)
}

func (b *Batch) decimal(lt leafType, t *datum.Type, v *datum.Value) parquet.Value {
	hi, lo, _ := v.DecimalParts()
	if lt == leafDecimal32 {
		return parquet.Int32Value(int32(lo))
	}
	if lt == leafDecimal64 {
		return parquet.Int64Value(int64(lo))
	}
	var buf [16]byte
	binary.BigEndian.PutUint64(buf[:8], hi)
	binary.BigEndian.PutUint64(buf[8:], lo)
	return parquet.FixedLenByteArrayValue(b.arena.keep(buf[16-decimalBytes(t.Precision):]))
}

// arena holds the bytes of fixed-length values, so that they need no allocation each. It allocates
// blocks, which never move because values point into them.
type arena struct {
	free  []byte // rest of the current block
	first []byte // used again after reset
}

const arenaBlock = 16 << 10

func (a *arena) keep(p []byte) []byte {
	if len(p) > len(a.free) {
		a.free = make([]byte, arenaBlock)
		if a.first == nil {
			a.first = a.free
		}
	}
	q := a.free[:len(p):len(p)]
	copy(q, p)
	a.free = a.free[len(p):]
	return q
}

func (a *arena) reset() { a.free = a.first }
