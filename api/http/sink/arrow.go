package sink

import (
	"fmt"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
)

// A record batch ends at this many rows or bytes of values. The server buffers one batch of a
// result at a time.
const (
	arrowRows  = 8192
	arrowBytes = 1 << 20
)

// arrowSink writes an Arrow IPC stream. The format cannot carry an error, so a response that fails
// midway is aborted, as with CSV.
type arrowSink struct {
	singleResult
	rows   *array.RecordBuilder // nil until a statement returns rows
	writer *ipc.Writer
	held   int // number of buffered rows
	bytes  int
}

// Begin implements query.Sink.
func (s *arrowSink) Begin(columns []query.Column) error {
	if len(columns) == 0 {
		return nil
	}
	if err := s.next(); err != nil {
		return err
	}
	s.open(columns)
	return nil
}

func (s *arrowSink) open(columns []query.Column) {
	fields := make([]arrow.Field, len(columns))
	for i, c := range columns {
		fields[i] = arrowField(c.Name, c.Type)
	}
	schema := arrow.NewSchema(fields, nil)
	s.rows = array.NewRecordBuilder(memory.DefaultAllocator, schema)
	s.writer = ipc.NewWriter(s.out, ipc.WithSchema(schema))
}

// Row implements query.Sink.
func (s *arrowSink) Row(values []datum.Value) error {
	for i, v := range values {
		if err := appendArrow(s.rows.Field(i), v); err != nil {
			return err
		}
		s.bytes += v.Size()
	}
	if s.held++; s.held < arrowRows && s.bytes < arrowBytes {
		return nil
	}
	return s.endBatch()
}

func (s *arrowSink) endBatch() error {
	if s.held == 0 {
		return nil
	}
	s.held, s.bytes = 0, 0
	batch := s.rows.NewRecordBatch()
	defer batch.Release()
	return s.writer.Write(batch)
}

// End implements query.Sink.
func (s *arrowSink) End(sum query.Summary) error {
	s.summarize(sum)
	if s.rows == nil {
		return nil
	}
	return s.endBatch()
}

func (s *arrowSink) Finish() error {
	if s.writer == nil {
		s.open(nil) // a stream without columns is still valid
	}
	defer s.rows.Release()
	if err := s.writer.Close(); err != nil {
		return fmt.Errorf("end Arrow stream: %w", err)
	}
	return s.singleResult.Finish()
}

func (s *arrowSink) Fail(err error) error {
	if s.rows != nil {
		s.rows.Release()
	}
	return s.out.Abort(err)
}

// arrowField returns the Arrow field for an SQL type. Types without an Arrow equivalent become
// text, as in JSON.
func arrowField(name, sqlType string) arrow.Field {
	f := arrow.Field{Name: name, Nullable: true}
	t := resultType(sqlType)
	f.Type = arrowType(t)
	if t.Kind == datum.UUID || t.Kind == datum.JSON { // Arrow has extension types for these
		name := "arrow." + strings.ToLower(t.Kind.String())
		f.Metadata = arrow.MetadataFrom(map[string]string{ipc.ExtensionTypeKeyName: name, ipc.ExtensionMetadataKeyName: ""})
	}
	if t.Elem != nil && (t.Elem.Kind == datum.UUID || t.Elem.Kind == datum.JSON) {
		f.Metadata = arrow.MetadataFrom(map[string]string{tabular.ArrowElementKey: t.Elem.Kind.String()})
	}
	return f
}

func arrowType(t datum.Type) arrow.DataType {
	switch t.Kind {
	case datum.Bool:
		return arrow.FixedWidthTypes.Boolean
	case datum.SmallInt:
		return arrow.PrimitiveTypes.Int16
	case datum.Integer:
		return arrow.PrimitiveTypes.Int32
	case datum.BigInt:
		return arrow.PrimitiveTypes.Int64
	case datum.Real:
		return arrow.PrimitiveTypes.Float32
	case datum.Double:
		return arrow.PrimitiveTypes.Float64
	case datum.Decimal:
		return &arrow.Decimal128Type{Precision: int32(t.Precision), Scale: int32(t.Scale)}
	case datum.Blob:
		return arrow.BinaryTypes.Binary
	case datum.Date:
		return arrow.FixedWidthTypes.Date32
	case datum.Time:
		return arrow.FixedWidthTypes.Time64us
	case datum.Timestamp:
		return &arrow.TimestampType{Unit: arrow.Microsecond}
	case datum.TimestampTZ:
		return arrow.FixedWidthTypes.Timestamp_us
	case datum.UUID:
		return &arrow.FixedSizeBinaryType{ByteWidth: 16}
	case datum.List:
		if t.Elem != nil {
			return arrow.ListOf(arrowType(*t.Elem))
		}
		return arrow.ListOf(arrow.BinaryTypes.String)
	case datum.Null, datum.Text, datum.JSON, datum.JSONB, datum.Interval:
	}
	return arrow.BinaryTypes.String
}

// appendArrow appends a value to a column.
func appendArrow(to array.Builder, v datum.Value) error {
	if v.IsNull() {
		to.AppendNull()
		return nil
	}
	switch b := to.(type) {
	case *array.BooleanBuilder:
		b.Append(v.Bool())
	case *array.Int16Builder:
		b.Append(int16(v.Int()))
	case *array.Int32Builder:
		b.Append(int32(v.Int()))
	case *array.Int64Builder:
		b.Append(v.Int())
	case *array.Float32Builder:
		b.Append(float32(v.Float()))
	case *array.Float64Builder:
		b.Append(v.Float())
	case *array.StringBuilder:
		b.Append(csvText(v))
	case *array.BinaryBuilder:
		b.AppendString(v.Str())
	default:
		return appendArrowWide(to, v)
	}
	return nil
}

func appendArrowWide(to array.Builder, v datum.Value) error {
	switch b := to.(type) {
	case *array.Date32Builder:
		b.Append(arrow.Date32(v.Int()))
	case *array.Time64Builder:
		b.Append(arrow.Time64(v.Int()))
	case *array.TimestampBuilder:
		b.Append(arrow.Timestamp(v.Int()))
	case *array.FixedSizeBinaryBuilder:
		u := v.UUIDBytes()
		b.Append(u[:])
	case *array.Decimal128Builder:
		return appendArrowDecimal(b, v)
	case *array.ListBuilder:
		b.Append(true)
		for _, e := range v.List() {
			if err := appendArrow(b.ValueBuilder(), e); err != nil {
				return err
			}
		}
	default:
		return fmt.Errorf("write %s as Arrow %s", v.Kind(), to.Type())
	}
	return nil
}

// appendArrowDecimal also accepts the values of integer columns wider than 64 bits. Each value
// arrives in the smallest type that holds it.
func appendArrowDecimal(b *array.Decimal128Builder, v datum.Value) error {
	t, _ := b.Type().(*arrow.Decimal128Type)
	switch k := v.Kind(); {
	case k == datum.Decimal, k == datum.Text && t.Scale > 0:
		if int32(v.Scale()) != t.Scale { // a numeric of PostgreSQL's dialect, which has its own scale
			var err error
			if v, err = datum.CastValue(v, datum.DecimalType(uint8(t.Precision), uint8(t.Scale))); err != nil {
				return err
			}
		}
		hi, lo, _ := v.DecimalParts()
		b.Append(decimal128.New(int64(hi), lo))
	case k == datum.BigInt:
		b.Append(decimal128.FromI64(v.Int()))
	default:
		return problem.New(problem.OutOfRange, "%s has more digits than an Arrow decimal", v).WithHint("cast it to text or DOUBLE")
	}
	return nil
}
