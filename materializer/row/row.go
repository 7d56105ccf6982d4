package row

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Format is the first byte of an encoded row, unless it HasOwnDigits.
const Format = 1

// ErrDamaged reports that bytes are not a valid row, key, change or batch.
var ErrDamaged = errors.New("materializer: damaged encoding")

// Encode appends the encoded row to dst. The values must be in column order and have the types of
// their columns. Equal values produce equal bytes. The error is a *problem.Error: NotNull,
// TypeMismatch or OutOfRange.
func Encode(dst []byte, s *Schema, values []datum.Value) ([]byte, error) {
	if len(values) != len(s.Columns) {
		return nil, problem.New(problem.TypeMismatch, "a row of %d values for %d columns", len(values), len(s.Columns))
	}
	l := layoutOf(s)
	start := len(dst)
	dst = slices.Grow(dst, l.variable+l.textBytes(values))[:start+l.variable]
	clear(dst[start:])
	copy(dst[start:], l.header)
	for i := range l.slots {
		v, sl := &values[i], &l.slots[i]
		var err error
		switch {
		case v.IsNull():
			if s.Columns[i].NotNull {
				return nil, problem.New(problem.NotNull, "column %q must not be NULL", s.Columns[i].Name)
			}
			dst[start+l.bitmap+i/8] |= 1 << (i % 8)
		case v.Kind() != sl.kind:
			err = wrongKind(sl.kind, *v)
		case sl.width != 0:
			err = sl.putFixed(dst[start+sl.at:start+sl.at+int(sl.width)], v)
		case sl.kind == datum.List:
			dst = datum.AppendValue(dst, *v)
		default:
			dst = append(dst, v.Str()...)
		}
		if err == nil && sl.width == 0 {
			err = l.putEnd(dst, start, sl)
		}
		if err != nil {
			return nil, datum.InColumn(s.Columns[i].Name, err)
		}
	}
	return l.appendDigits(dst, start, values)
}

// textBytes returns the total size of the string values.
func (l *layout) textBytes(values []datum.Value) int {
	n := 0
	for i := range l.slots {
		if v := &values[i]; l.slots[i].width == 0 && v.Kind().Physical() == datum.PhysicalBytes {
			n += len(v.Str())
		}
	}
	return n
}

// putEnd records the current end of dst as the end of the variable-length column sl. The row begins
// at start.
func (l *layout) putEnd(dst []byte, start int, sl *slot) error {
	end := len(dst) - start - l.variable
	if end > math.MaxUint32 {
		return problem.New(problem.BodyTooLarge, "a row of %d bytes", end)
	}
	binary.LittleEndian.PutUint32(dst[start+l.ends+4*sl.at:], uint32(end))
	return nil
}

func wrongKind(want datum.Kind, v datum.Value) error {
	return problem.New(problem.TypeMismatch, "a value of type %s where %s is due", datum.Type{Kind: v.Kind()}, datum.Type{Kind: want})
}

// putFixed writes a value of the column's kind.
func (sl *slot) putFixed(b []byte, v *datum.Value) error {
	switch sl.physical {
	case datum.PhysicalBool:
		if v.Bool() {
			b[0] = 1
		}
	case datum.PhysicalInt16:
		binary.LittleEndian.PutUint16(b, uint16(v.Int()))
	case datum.PhysicalInt32:
		if int64(int32(v.Int())) != v.Int() {
			return problem.New(problem.OutOfRange, "%d does not fit", v.Int())
		}
		binary.LittleEndian.PutUint32(b, uint32(v.Int()))
	case datum.PhysicalInt64:
		binary.LittleEndian.PutUint64(b, uint64(v.Int()))
	case datum.PhysicalFloat32:
		binary.LittleEndian.PutUint32(b, math.Float32bits(float32(canonicalNaN(v.Float()))))
	case datum.PhysicalFloat64:
		binary.LittleEndian.PutUint64(b, math.Float64bits(canonicalNaN(v.Float())))
	case datum.PhysicalDecimal:
		return sl.putDecimal(b, v)
	case datum.PhysicalUUID:
		u := v.UUIDBytes()
		copy(b, u[:])
	case datum.PhysicalNull, datum.PhysicalBytes, datum.PhysicalList: // have no fixed width
	}
	return nil
}

// canonicalNaN maps every NaN to the same bit pattern.
func canonicalNaN(f float64) float64 {
	if f != f {
		return math.NaN()
	}
	return f
}

func (sl *slot) putDecimal(b []byte, v *datum.Value) error {
	hi, lo, scale := v.DecimalParts()
	if scale != sl.scale {
		return problem.New(problem.TypeMismatch, "a decimal of scale %d where %d is due", scale, sl.scale)
	}
	binary.LittleEndian.PutUint64(b, lo)
	if sl.width == 16 {
		binary.LittleEndian.PutUint64(b[8:], hi)
	} else if hi != uint64(int64(lo)>>63) {
		return problem.New(problem.OutOfRange, "%s does not fit", v)
	}
	return nil
}

// SchemaVersion returns the schema version in the header of the encoded row raw.
func SchemaVersion(raw []byte) (uint32, error) {
	if len(raw) < 2 || raw[0] != Format && raw[0] != formatWithDigits {
		return 0, fmt.Errorf("row: %w", ErrDamaged)
	}
	if v := raw[1]; v > 0 && v < 0x80 { // fast path for small versions
		return uint32(v), nil
	}
	v, n := binary.Uvarint(raw[1:])
	if n <= 0 || v == 0 || v > math.MaxUint32 {
		return 0, fmt.Errorf("row: %w", ErrDamaged)
	}
	return uint32(v), nil
}

// Row presents an encoded row in the newest schema of its table. Columns that were added later read
// as their default or NULL, widened types are cast, and conversions are applied. Row implements
// expr.Row. It is immutable, and valid as long as the bytes from which it was decoded.
type Row struct {
	raw  []byte
	view *projection
}

// Table identifies the table of a row in error messages.
type Table interface {
	QualifiedName() string
}

// Decoder decodes rows of any schema version of one table, and presents them in the newest version.
// It is immutable.
type Decoder struct {
	projections []*projection // by schema version - 1
}

// NewDecoder returns a Decoder for the given schema versions, which are in ascending order.
func NewDecoder(versions []*Schema) Decoder {
	var d Decoder
	all, last := newConverters(versions), len(versions)-1
	for i, s := range versions {
		p := all.project(layoutOf(s), versions[i:], versions[last].Columns)
		p.isNewest = i == last
		d.projections = append(d.projections, p)
	}
	return d
}

// Decode validates the structure of raw, a row of t. Values are decoded on access and share raw's
// memory. Decode returns ErrDamaged if raw is not a row of one of the schema versions.
func (d *Decoder) Decode(t Table, raw []byte) (Row, error) {
	version, err := SchemaVersion(raw)
	if err != nil {
		return Row{}, err
	}
	if uint64(version) > uint64(len(d.projections)) {
		return Row{}, fmt.Errorf("row of %s in schema version %d of %d: %w", t.QualifiedName(), version, len(d.projections), ErrDamaged)
	}
	p := d.projections[version-1]
	if err := p.from.check(raw); err != nil {
		return Row{}, fmt.Errorf("row of %s: %w", t.QualifiedName(), err)
	}
	return Row{raw: raw, view: p}, nil
}

// check verifies that every column can be read.
func (l *layout) check(raw []byte) error {
	if len(raw) < l.variable || !bytes.Equal(raw[1:l.bitmap], l.header[1:]) {
		return ErrDamaged
	}
	last, size := uint32(0), uint32(len(raw)-l.variable)
	for at := l.ends; at < l.variable; at += 4 {
		end := binary.LittleEndian.Uint32(raw[at:])
		if end < last || end > size {
			return ErrDamaged
		}
		last = end
	}
	if last != size && (!HasOwnDigits(raw) || !l.hasValidDigits(raw)) {
		return ErrDamaged
	}
	for _, i := range l.lists {
		if l.isNull(raw, i) {
			continue
		}
		b := l.bytes(raw, l.slots[i].at)
		if v, n, err := datum.DecodeValue(b); err != nil || n != len(b) || v.Kind() != datum.List {
			return ErrDamaged
		}
	}
	return nil
}

func (l *layout) isNull(raw []byte, i int) bool {
	return raw[l.bitmap+i/8]&(1<<(i%8)) != 0
}

// bytes returns the nth variable-length column.
func (l *layout) bytes(raw []byte, n int) []byte {
	start := uint32(0)
	if n > 0 {
		start = binary.LittleEndian.Uint32(raw[l.ends+4*(n-1):])
	}
	end := binary.LittleEndian.Uint32(raw[l.ends+4*n:])
	return raw[l.variable+int(start) : l.variable+int(end)]
}

// value reads column i of a row that check has accepted.
func (l *layout) value(raw []byte, i int) datum.Value {
	if l.isNull(raw, i) {
		return datum.Value{}
	}
	sl := &l.slots[i]
	switch sl.physical {
	case datum.PhysicalBool:
		return datum.BoolOf(raw[sl.at] != 0)
	case datum.PhysicalInt16:
		return datum.IntOf(sl.kind, int64(int16(binary.LittleEndian.Uint16(raw[sl.at:]))))
	case datum.PhysicalInt32:
		return datum.IntOf(sl.kind, int64(int32(binary.LittleEndian.Uint32(raw[sl.at:]))))
	case datum.PhysicalInt64:
		return datum.IntOf(sl.kind, int64(binary.LittleEndian.Uint64(raw[sl.at:])))
	case datum.PhysicalFloat32:
		return datum.FloatOf(sl.kind, float64(math.Float32frombits(binary.LittleEndian.Uint32(raw[sl.at:]))))
	case datum.PhysicalFloat64:
		return datum.FloatOf(sl.kind, math.Float64frombits(binary.LittleEndian.Uint64(raw[sl.at:])))
	case datum.PhysicalDecimal:
		if raw[0] == formatWithDigits {
			return l.withDigits(raw, i, sl.decimal(raw))
		}
		return sl.decimal(raw)
	case datum.PhysicalUUID:
		return datum.UUIDOf([16]byte(raw[sl.at : sl.at+16]))
	case datum.PhysicalBytes, datum.PhysicalList:
		return sl.variable(l.bytes(raw, sl.at))
	case datum.PhysicalNull:
	}
	return datum.Value{}
}

func (sl *slot) decimal(raw []byte) datum.Value {
	lo := binary.LittleEndian.Uint64(raw[sl.at:])
	hi := uint64(int64(lo) >> 63)
	if sl.width == 16 {
		hi = binary.LittleEndian.Uint64(raw[sl.at+8:])
	}
	return datum.DecimalOf(hi, lo, sl.scale)
}

// variable decodes a variable-length value. A string shares b's memory, because rows are immutable,
// and copying every string that a filter reads would cost more than the filter.
func (sl *slot) variable(b []byte) datum.Value {
	switch {
	case sl.kind == datum.Blob:
		return datum.BlobOf(b)
	case sl.physical == datum.PhysicalBytes:
		return datum.StringOf(sl.kind, sharedText(b))
	}
	v, _, err := datum.DecodeValue(b)
	if err != nil {
		return datum.Value{} // unreachable: check has already decoded the value
	}
	return v
}

// Size returns the size of the encoded row in bytes.
func (r Row) Size() int { return len(r.raw) }

// Column returns the value of column i of the newest schema. Without a conversion, it takes constant
// time and does not allocate for scalars. A text value shares the row's memory; use Values to retain it
// longer.
func (r Row) Column(i int) datum.Value {
	c := &r.view.columns[i]
	if c.from < 0 {
		if c.converter == nil {
			return c.missing
		}
		v, _ := c.convert(r.raw) // see Unknown
		return v
	}
	v := r.view.from.value(r.raw, c.from)
	if !c.cast || v.IsNull() {
		return v
	}
	return Widen(v, c.casts)
}

// Int returns column i, which must be an integer, a date or a time. Unlike Column, it does not
// construct an expr.Value. ok is false for NULL.
func (r *Row) Int(i int) (n int64, ok bool) {
	c := &r.view.columns[i]
	if c.from < 0 || c.cast {
		v := r.Column(i)
		if v.IsNull() {
			return 0, false
		}
		return v.Int(), true
	}
	l := r.view.from
	if l.isNull(r.raw, c.from) {
		return 0, false
	}
	sl := &l.slots[c.from]
	if sl.physical == datum.PhysicalInt64 {
		return int64(binary.LittleEndian.Uint64(r.raw[sl.at:])), true
	}
	if sl.physical == datum.PhysicalInt32 {
		return int64(int32(binary.LittleEndian.Uint32(r.raw[sl.at:]))), true
	}
	if sl.physical == datum.PhysicalInt16 {
		return int64(int16(binary.LittleEndian.Uint16(r.raw[sl.at:]))), true
	}
	return r.Column(i).Int(), true
}

// Float is like Int for a DOUBLE PRECISION column.
func (r *Row) Float(i int) (f float64, ok bool) {
	c := &r.view.columns[i]
	if c.from < 0 || c.cast {
		v := r.Column(i)
		if v.IsNull() {
			return 0, false
		}
		return v.Float(), true
	}
	l := r.view.from
	if l.isNull(r.raw, c.from) {
		return 0, false
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(r.raw[l.slots[c.from].at:])), true
}

// Bytes is like Int for a text, JSON or blob column. The result shares the row's memory.
func (r *Row) Bytes(i int) (b []byte, ok bool) {
	c := &r.view.columns[i]
	if c.from < 0 || c.cast {
		v := r.Column(i)
		if v.IsNull() {
			return nil, false
		}
		return []byte(v.Str()), true
	}
	l := r.view.from
	if l.isNull(r.raw, c.from) {
		return nil, false
	}
	return l.bytes(r.raw, l.slots[c.from].at), true
}

// Values returns all columns of the newest schema. They share no memory with the row.
func (r Row) Values() []datum.Value {
	own := Row{raw: bytes.Clone(r.raw), view: r.view}
	values := make([]datum.Value, len(r.view.columns))
	for i := range values {
		values[i] = own.Column(i)
	}
	return values
}

// Overflows reports whether a value does not fit the type that its column has now.
func (r Row) Overflows() bool {
	for i, c := range r.view.columns {
		if c.cast && c.from >= 0 && !r.view.from.isNull(r.raw, c.from) && r.Column(i).IsNull() {
			return true
		}
	}
	return false
}

// IsNewest reports whether the row was written in the newest schema version.
func (r Row) IsNewest() bool { return r.view.isNewest }

// Raw returns the encoded row.
func (r Row) Raw() []byte { return r.raw }
