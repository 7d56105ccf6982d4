package vector

import (
	"encoding/binary"
	"math"

	capi "github.com/duckdb/duckdb-go-bindings"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// ArgumentReader returns the reader for an argument of a function or cast with the given result.
func ArgumentReader(v capi.Vector, result datum.Type) *Reader {
	appendJSON := datum.AppendWithScales
	if result.Kind == datum.JSONB {
		appendJSON = datum.AppendToJSONB
	}
	r := (&Reader{room: new(Room(math.MaxInt64)), appendJSON: appendJSON}).child(capi.VectorGetColumnType(v))
	r.Load(v)
	return r
}

// Inspect returns the type of a vector's values, and the value if it is the same string in all rows.
func (r *Reader) Inspect(rows int) (t datum.Type, constant datum.Value) {
	same := r.Name == "TEXT" && r.EnumName == "" || r.Name == "JSON" || r.Name == "JSONB"
	for row := 0; row < rows && same; row++ {
		same = r.Valid(row) && *At[[16]byte](r.data, row) == *At[[16]byte](r.data, 0)
	}
	for row := 0; row < rows && constant.IsNull(); row++ {
		constant = r.Value(row)
	}
	if t = datum.TypeOf(constant); same {
		return t, constant
	}
	return t, datum.Value{}
}

// Results fills a vector of scalars without allocating in DuckDB.
type Results struct {
	Type    datum.Type
	writer  *Writer
	Strings []byte // for the caller to assign: the row, the length and the bytes of each string
}

// NewResults returns a Results that fills v.
func NewResults(v capi.Vector) *Results {
	t, _ := datum.ParseType(ArgumentReader(v, datum.Type{}).Name) // only column types are registered
	r := &Results{Type: t, writer: NewWriter(t)}
	r.writer.Load(v)
	return r
}

// Put stores v as element row. It fails if the type is JSONB and v is a text that is not JSON.
func (r *Results) Put(row int, v datum.Value) (err error) {
	switch {
	case v.Kind().Physical() != datum.PhysicalBytes:
		r.writer.Put(row, v)
		return nil
	case r.Type.Kind == datum.Interval:
		i := At[interval](r.writer.data, row)
		i.months, i.days, i.micros = v.IntervalParts()
		return nil
	}
	out := append(binary.NativeEndian.AppendUint32(r.Strings, uint32(row)), 0, 0, 0, 0)
	start := len(out)
	if r.Type.Kind != datum.JSONB || v.Kind() == datum.Blob { // a BLOB holds the finished bits
		out = append(out, v.Str()...)
	} else if out, err = datum.PackJSONB(append(out, NoPadding), v.Str()); out == nil || err != nil && v.Kind() == datum.Text {
		return err
	}
	binary.NativeEndian.PutUint32(out[start-4:], uint32(len(out)-start))
	r.Strings = out
	return nil
}

// NoPadding is the first byte of a BIT that consists of whole bytes.
const NoPadding = 0

// PackedIn returns the packed document in the bytes of a JSONB element.
func PackedIn(bits []byte) []byte { return bits[min(1, len(bits)):] }
