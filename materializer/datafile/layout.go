package datafile

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/row"
)

// These are the names of the system columns.
const (
	PartitionColumn = "_partition"
	OffsetColumn    = "_offset"
	TimestampColumn = "_timestamp"
	OpColumn        = "_op"
	PreviousColumn  = "_previous"
)

// firstSystemFieldID is the Parquet field id of _partition. The other system columns have the ids
// that follow. They are above every column id and below the ids that Iceberg reserves.
const firstSystemFieldID = 1_000_000_001

// LastFieldID is the highest field ID in any file.
const LastFieldID = firstSystemFieldID + systemColumns - 1

// These are the indexes of the system columns, counted from the end of the table's columns.
const (
	partitionPlace = iota
	offsetPlace
	timestampPlace
	opPlace
	previousPlace
	systemColumns
)

// Layout maps the columns of one version of a table's schema to those of a file. It is immutable.
type Layout struct {
	table   *row.Schema
	columns []column // the table's columns; each has exactly one Parquet leaf, with the same index
	digits  []int    // the places of the columns that have a DigitsColumn
	parquet *parquet.Schema
	ops     [row.Deleted + 1]parquet.Value
}

// column describes how a column of the table is stored in a file.
type column struct {
	id       uint32
	name     string
	typ      datum.Type
	key      bool
	required bool
	leaf     leafType
}

// NewLayout returns the layout of s. It returns an error if two columns have the same name, or if
// one has the name of a system column, because such a file could not be read by name.
func NewLayout(s *row.Schema) (*Layout, error) {
	l := &Layout{table: s, columns: make([]column, len(s.Columns))}
	for _, place := range s.Key {
		l.columns[place].key = true
	}
	seen := map[string]bool{PartitionColumn: true, OffsetColumn: true, TimestampColumn: true, OpColumn: true, PreviousColumn: true}
	for i, c := range s.Columns {
		if seen[c.Name] {
			return nil, fmt.Errorf("lay out schema version %d: column name %q is taken", s.Version, c.Name)
		}
		seen[c.Name] = true
		col := &l.columns[i]
		col.id, col.name, col.typ, col.leaf = c.ID, c.Name, c.Type, leafTypeOf(c.Type)
		// The row of a delete has only the key columns. A table without a key is a stream, which
		// has no deletes.
		col.required = c.Type.Kind != datum.List && c.NotNull && (col.key || len(s.Key) == 0)
	}
	l.parquet = l.schema(nil)
	for op, name := range map[row.ChangeOp]string{
		row.Inserted: "insert", row.Updated: "update", row.Deleted: "delete",
	} {
		l.ops[op] = parquet.ByteArrayValue([]byte(name))
	}
	return l, nil
}

// Nullable returns s without NOT NULL outside of its key, for encoding rows that were read from a
// file. Deletes have NULL there, and so can changes that precede the constraint.
func Nullable(s *row.Schema) *row.Schema {
	relaxed := *s
	relaxed.Columns = slices.Clone(s.Columns)
	for i := range relaxed.Columns {
		relaxed.Columns[i].NotNull = s.Columns[i].NotNull && s.IsKey(i)
	}
	relaxed.Prepare()
	return &relaxed
}

// Schema returns the version of the table's schema that l was made for.
func (l *Layout) Schema() *row.Schema { return l.table }

// system returns the index of the leaf of a system column.
func (l *Layout) system(place int) int { return len(l.columns) + place }

// schema returns the Parquet schema. The columns have the encodings that suit the rows of sample,
// or the plain encoding if sample is nil.
func (l *Layout) schema(sample *Batch) *parquet.Schema {
	fields := make([]parquet.Field, 0, len(l.columns)+systemColumns)
	for i := range l.columns {
		c := &l.columns[i]
		n := c.node(c.typ, 0, c.encoding(i, sample))
		if !c.required {
			n = parquet.Optional(n)
		}
		fields = append(fields, field{name: c.name, Node: parquet.FieldID(n, int(c.id))})
	}
	return parquet.NewSchema("kalam", group{fields: slices.Concat(fields, systemFields(), l.digitsFields())})
}

// node returns the node of the type t inside depth lists of the column.
func (c *column) node(t datum.Type, depth int, e encoding.Encoding) parquet.Node {
	if t.Kind == datum.List {
		return parquet.List(parquet.FieldID(parquet.Optional(c.node(*t.Elem, depth+1, e)), ElementID(c.id, depth)))
	}
	return parquet.Encoded(typeNode(t), e)
}

// ElementID returns the field ID of the elements of a list column. depth is 0 for the outermost list.
// The IDs lie between those of the table's columns and those of the system columns.
func ElementID(column uint32, depth int) int { return 100_000_000 + depth*1_000_000 + int(column) }

func systemFields() []parquet.Field {
	nodes := [systemColumns]parquet.Node{
		partitionPlace: parquet.Encoded(parquet.Int(32), &parquet.RLEDictionary),
		offsetPlace:    parquet.Encoded(parquet.Int(64), &parquet.DeltaBinaryPacked),
		timestampPlace: parquet.Encoded(parquet.TimestampAdjusted(parquet.Microsecond, true), &parquet.DeltaBinaryPacked),
		opPlace:        parquet.Encoded(parquet.String(), &parquet.RLEDictionary),
		previousPlace:  parquet.Optional(parquet.Encoded(parquet.Int(64), &parquet.DeltaBinaryPacked)),
	}
	names := [systemColumns]string{PartitionColumn, OffsetColumn, TimestampColumn, OpColumn, PreviousColumn}
	fields := make([]parquet.Field, systemColumns)
	for i := range fields {
		fields[i] = field{name: names[i], Node: parquet.FieldID(nodes[i], firstSystemFieldID+i)}
	}
	return fields
}

// group is a Parquet group that keeps its fields in the given order. A parquet.Group sorts them by
// name.
type group struct {
	parquet.Group
	fields []parquet.Field
}

func (g group) Fields() []parquet.Field { return g.fields }

func (g group) String() string { return "kalam" }

type field struct {
	parquet.Node
	name string
}

func (f field) Name() string { return f.name }

// Value implements parquet.Field. It is only used to write Go structs, which this package does not
// do.
func (f field) Value(base reflect.Value) reflect.Value { return base.MapIndex(reflect.ValueOf(f.name)) }
