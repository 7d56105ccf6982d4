package row

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
)

// Conversion computes the values that a converted column has in the rows of earlier schema versions.
// It belongs to the first version that has the column, and needs feature.Conversions.
//
// A converted column without a Conversion has unknown values in those rows. That is the case after a
// volatile USING, and after any conversion by release 0.4 or earlier.
type Conversion struct {
	Column uint32 `json:"column"` // its ID
	// Expr is a result of expr.Encode, and refers to the columns of the preceding version by name.
	Expr  []byte `json:"expr"`
	Trims bool   `json:"trims,omitempty"` // see Column.Trimmed
	// Strict makes a NULL result a failure if an input other than the converted column is NULL. An update
	// may have filled that input later, as a preparation for the conversion.
	Strict bool `json:"strict,omitempty"`
	// Partial tells that Expr may fail for a replaced or deleted row, whose value is then unknown.
	Partial bool `json:"partial,omitempty"`
	// Known has some of the offsets for whose rows a Partial conversion succeeds.
	Known []OffsetRange `json:"known,omitempty"`
}

// Using announces a change of type that has no Conversion, because its USING changes no stored row or is
// volatile. It applies only to the records of open Kafka transactions, and needs feature.Conversions. Its
// schema version has the columns of the preceding one.
type Using struct {
	Column     uint32      `json:"column"` // its Column.Number
	Type       datum.Type  `json:"type"`
	Conversion *Conversion `json:"conversion,omitempty"` // nil: the values cannot be computed
}

// OffsetRange is a range of the changes of a table. It includes both ends.
type OffsetRange struct {
	Partition log.PartitionID `json:"partition"`
	First     log.Offset      `json:"first"`
	Last      log.Offset      `json:"last"`
}

// Converter evaluates a Conversion. It is immutable.
type Converter struct {
	Inputs []Column // that the expression reads

	program *expr.Program
	result  Column
	strict  bool
}

// NewConverter compiles c for the columns of the preceding version. result is the converted column.
func NewConverter(c *Conversion, preceding []Column, result Column) (*Converter, error) {
	n, err := expr.Decode(c.Expr)
	if err != nil {
		return nil, err
	}
	inputs := &Schema{}
	for _, place := range (&Schema{Columns: preceding}).PlacesIn(n) {
		inputs.Columns = append(inputs.Columns, preceding[place])
	}
	program, err := expr.CompileStoredLocal(n, inputs.Fields())
	if err != nil {
		return nil, err
	}
	result.Trimmed = c.Trims
	return &Converter{Inputs: inputs.Columns, program: program, result: result, strict: c.Strict}, nil
}

// ConverterAt compiles the Conversion of versions[i], which must have one and cannot be the first.
func ConverterAt(versions []*Schema, i int) (*Converter, error) {
	s := versions[i]
	return NewConverter(s.Conversion, versions[i-1].Columns, s.Columns[s.ColumnByID(s.Conversion.Column)])
}

// Convert returns the converted value for the values of Inputs, or NULL and an error.
func (c *Converter) Convert(inputs datum.Row) (datum.Value, error) {
	v, err := c.program.Eval(inputs)
	if err == nil {
		v, err = datum.AssignValue(v, c.result.Type)
	}
	if err == nil && c.strict && v.IsNull() {
		err = c.checkInputs(inputs)
	}
	if err != nil {
		return datum.Value{}, datum.InColumn(c.result.Name, err)
	}
	return c.result.Trim(v), nil
}

// checkInputs implements Conversion.Strict.
func (c *Converter) checkInputs(inputs datum.Row) error {
	for i, input := range c.Inputs {
		if input.Number() != c.result.Number() && inputs.Column(i).IsNull() {
			return problem.New(problem.InvalidValue, "its conversion needs a value in column %q", input.Name)
		}
	}
	return nil
}

// keepsNull reports whether c has one input, and gives NULL if that is NULL.
func (c *Converter) keepsNull() bool {
	if len(c.Inputs) != 1 {
		return false
	}
	v, _ := c.Convert(datum.Values{{}}) // a failure gives NULL
	return v.IsNull()
}

// ConvertedAt returns the index of the version in which a conversion or UNDROP COLUMN has produced a
// column, or 0 if that has not happened after versions[0].
func ConvertedAt(versions []*Schema, column uint32) int {
	i := slices.IndexFunc(versions, func(s *Schema) bool { return s.ColumnByID(column) >= 0 })
	if i <= 0 {
		return 0
	}
	c := &versions[i].Columns[versions[i].ColumnByID(column)]
	replaced := slices.ContainsFunc(versions[i-1].Columns, func(old Column) bool { return old.Number() == c.Replaces })
	restored := slices.ContainsFunc(versions[i:], func(s *Schema) bool {
		place := s.ColumnByID(column)
		return place >= 0 && s.Columns[place].Restores != 0
	})
	if !replaced && !restored {
		return 0
	}
	return i
}

// ConversionSteps returns the number of conversions that a read of a column evaluates in a row of
// versions[0].
func ConversionSteps(versions []*Schema, column uint32) int {
	i := ConvertedAt(versions, column)
	if i == 0 || versions[i].Conversion == nil {
		return 0
	}
	steps := 1
	if c, err := ConverterAt(versions, i); err == nil {
		for _, input := range c.Inputs {
			steps += ConversionSteps(versions[:i], input.ID)
		}
	}
	return steps
}

// Gap tells that values of a column can be unknown in the rows that were written before a schema
// version. Data files present such rows in a later version, so that Row.Unknown does not detect them.
type Gap struct {
	Version uint32
	// Derived tells that a later conversion may have computed any value from an unknown one. Otherwise
	// unknown values read as NULL.
	Derived bool
	Known   []OffsetRange // see Conversion
}

// Excludes reports whether the row that a change has written is certainly outside the gap.
func (g *Gap) Excludes(p log.PartitionID, offset log.Offset) bool {
	return slices.ContainsFunc(g.Known, func(r OffsetRange) bool { return r.Partition == p && r.First <= offset && offset <= r.Last })
}

// Gaps returns the gaps of a column of the last of versions.
func Gaps(versions []*Schema, column uint32) (all []Gap) {
	i := ConvertedAt(versions, column)
	if i == 0 {
		return nil
	}
	own := Gap{Version: versions[i].Version}
	if versions[i].Conversion == nil {
		return []Gap{own}
	}
	c, err := ConverterAt(versions, i)
	if err != nil {
		return []Gap{own}
	}
	if versions[i].Conversion.Partial {
		own.Known = versions[i].Conversion.Known
		all = append(all, own)
	}
	for _, input := range c.Inputs {
		for _, g := range Gaps(versions[:i], input.ID) {
			g.Derived = g.Derived || !c.keepsNull()
			if !slices.ContainsFunc(all, func(h Gap) bool { return h.Version == g.Version && h.Derived == g.Derived }) {
				all = append(all, g)
			}
		}
	}
	return all
}
