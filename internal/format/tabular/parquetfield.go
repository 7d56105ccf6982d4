package tabular

import (
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// field is a column of a Parquet file or a part of one. What it has of a row is the values of its
// leaves, each with levels that say where in nested lists it is and how much of its way exists.
type field struct {
	name     string
	optional bool
	repeated bool
	defined  int // the definition level of a value that exists
	repeats  int // the repetition level of a further element
	first    int // place of its first leaf
	leaves   int
	list     *field // of an annotated list: its element
	entries  *field // of an annotated map: its keys and values
	fields   []*field
	leaf     leaf
	nanos    bool // a leaf of it has nanoseconds
	wide     bool // a decimal with more digits than a DECIMAL keeps
	variant  bool
	unit     string // of a duration, such as ms; "" for other fields
}

func newField(c *parquet.Column) *field {
	f := &field{
		name: c.Name(), optional: c.Optional(), repeated: c.Repeated(), defined: c.MaxDefinitionLevel(), repeats: c.MaxRepetitionLevel(),
		first: firstLeaf(c),
	}
	if c.Leaf() {
		f.leaves, f.leaf, f.nanos = 1, leafOf(c.Type()), hasNanoseconds(c.Type())
		_, decimal := logicalType(c.Type()).(*format.DecimalType)
		f.wide = decimal && f.leaf.typ.Kind == datum.Text
		return f
	}
	for _, child := range c.Columns() {
		g := newField(child)
		f.fields = append(f.fields, g)
		f.leaves, f.nanos, f.variant = f.leaves+g.leaves, f.nanos || g.nanos, f.variant || g.variant
	}
	if _, ok := logicalType(c.Type()).(*format.VariantType); ok {
		f.variant = true
	}
	if len(f.fields) == 1 && f.fields[0].repeated {
		f.annotate(c)
	}
	return f
}

// annotate finds out what the repeated group within a group stands for.
func (f *field) annotate(c *parquet.Column) {
	inner := f.fields[0]
	switch logicalType(c.Type()).(type) {
	case *format.ListType:
		f.list = inner
		if len(inner.fields) == 1 && !inner.fields[0].repeated && inner.name != "array" && inner.name != c.Name()+"_tuple" {
			element := *inner.fields[0] // one level is there for the list alone
			f.list = &element
		}
	case *format.MapType:
		if len(inner.fields) == 2 {
			f.entries = inner
		} else if len(inner.fields) == 1 { // a set of keys
			f.list = new(*inner.fields[0])
		}
	}
}

func firstLeaf(c *parquet.Column) int {
	for !c.Leaf() && len(c.Columns()) > 0 {
		c = c.Columns()[0]
	}
	return c.Index()
}

func logicalType(t parquet.Type) format.LogicalTypeValue {
	if l := t.LogicalType(); l != nil {
		return l.Value
	}
	return nil
}

// note returns the Column.Note of a column that holds the field.
func (f *field) note() string {
	switch {
	case f.unit != "":
		return "it has durations, which are stored as numbers in the unit " + f.unit
	case f.variant:
		return "it has a VARIANT, which is stored in its binary encoding"
	case f.nanos && f.columnType().Kind != datum.JSON:
		return nanosecondNote
	}
	return ""
}

// columnType is the type of a column that holds the field.
func (f *field) columnType() datum.Type {
	t := f.valueType()
	if f.repeated && f.fields == nil {
		return datum.Type{Kind: datum.List, Elem: &t}
	}
	return t
}

// valueType is the type of one value of the field, whether or not that is repeated.
func (f *field) valueType() datum.Type {
	switch {
	case f.list != nil:
		return datum.Type{Kind: datum.List, Elem: new(f.list.valueType())}
	case len(f.fields) == 0:
		return f.leaf.typ
	}
	return datum.Type{Kind: datum.JSON}
}

// append writes what the field has next in values, and takes it from there.
func (f *field) append(dst []byte, values [][]parquet.Value) []byte {
	switch {
	case f.repeated:
		return f.elements(dst, values, f, f.one)
	case f.optional && !f.exists(values):
		f.drop(values)
		return append(dst, "null"...)
	}
	return f.one(dst, values)
}

// one writes a value that exists.
func (f *field) one(dst []byte, values [][]parquet.Value) []byte {
	switch {
	case f.list != nil:
		element := f.list
		if element == f.fields[0] {
			return f.elements(dst, values, f.fields[0], element.one)
		}
		return f.elements(dst, values, f.fields[0], element.append)
	case f.entries != nil:
		return f.object(dst, values)
	case f.fields == nil:
		v := values[f.first][0]
		values[f.first] = values[f.first][1:]
		return f.leaf.append(dst, v)
	}
	dst = append(dst, '{')
	for i, g := range f.fields {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(jsontext.AppendString(dst, []byte(g.name)), ':')
		dst = g.append(dst, values)
	}
	return append(dst, '}')
}

// elements writes an array of what repeated has next.
func (f *field) elements(dst []byte, values [][]parquet.Value, repeated *field, element func([]byte, [][]parquet.Value) []byte) []byte {
	dst = append(dst, '[')
	repeated.each(values, func(i int) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = element(dst, values)
	})
	return append(dst, ']')
}

// object writes a map. Keys that are no texts become such.
func (f *field) object(dst []byte, values [][]parquet.Value) []byte {
	dst = append(dst, '{')
	f.entries.each(values, func(i int) {
		if i > 0 {
			dst = append(dst, ',')
		}
		start := len(dst)
		if dst = f.entries.fields[0].append(dst, values); dst[start] != '"' {
			dst = jsontext.AppendString(dst[:start], append([]byte(nil), dst[start:]...))
		}
		dst = f.entries.fields[1].append(append(dst, ':'), values)
	})
	return append(dst, '}')
}

// each calls element, which takes one from values, for each element of the repeated field f.
func (f *field) each(values [][]parquet.Value, element func(i int)) {
	if !f.exists(values) {
		f.drop(values)
		return
	}
	for i := 0; ; i++ {
		element(i)
		if next := values[f.first]; len(next) == 0 || next[0].RepetitionLevel() < f.repeats {
			return
		}
	}
}

func (f *field) exists(values [][]parquet.Value) bool {
	next := values[f.first]
	return len(next) > 0 && next[0].DefinitionLevel() >= f.defined
}

// drop takes the marks of a value that does not exist.
func (f *field) drop(values [][]parquet.Value) {
	for i := f.first; i < f.first+f.leaves; i++ {
		if len(values[i]) > 0 {
			values[i] = values[i][1:]
		}
	}
}
