package plan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/hosted"
	"kalamlog.dev/kalam/query/plan/predicate"
)

// Node is an operator with its inputs.
type Node struct {
	Op       Operator
	Inputs   []*Node
	Produces Set
	Free     Set // the columns of enclosing queries that it reads
}

// Operator is a pointer to one of the types in this file.
type Operator interface{ uses() usage }

// usage tells what an operator reads and defines.
type usage struct {
	scalars []*Scalar
	columns []Column
	defines []Column
	hides   bool // it does not pass on the columns of its inputs
}

// New returns a node. An input may read the columns of those before it.
func New(op Operator, inputs ...*Node) *Node {
	u, n := op.uses(), &Node{Op: op, Inputs: inputs}
	for _, in := range inputs {
		n.Free = n.Free.Union(in.Free.Without(n.Produces))
		n.Produces = n.Produces.Union(in.Produces)
	}
	reads := Set{}.With(u.columns...)
	for _, s := range u.scalars {
		reads = reads.Union(s.Reads)
	}
	n.Free = n.Free.Union(reads.Without(n.Produces))
	if r, ok := op.(*Recursion); ok {
		n.Free = n.Free.Without(Set{}.With(r.Previous))
	}
	if u.hides {
		n.Produces = nil
	}
	n.Produces = n.Produces.With(u.defines...)
	return n
}

// The system columns that follow those of the schema in a Scan.
const (
	PartitionColumn = iota
	OffsetColumn
	TimestampColumn
)

// SystemFields describes the system columns.
var SystemFields = [...]datum.Field{
	PartitionColumn: {Name: "_partition", Type: datum.Type{Kind: datum.Integer}},
	OffsetColumn:    {Name: "_offset", Type: datum.Type{Kind: datum.BigInt}},
	TimestampColumn: {Name: "_timestamp", Type: datum.Type{Kind: datum.TimestampTZ}},
}

// Scan has the rows of a table that the caller may see.
type Scan struct {
	Table     *catalog.Table
	Within    *catalog.StoredView // the view that names the table, or nil
	Columns   []Column            // consecutive
	Indexed   []*Indexed          // one for each field of Extension
	Extension predicate.Extension
}

// Place returns the position of c in Columns. ok is false unless c is a column of the schema.
func (s *Scan) Place(c Column) (place int, ok bool) {
	place = int(c - s.Columns[0])
	return place, place >= 0 && place < len(s.Table.Schema().Columns)
}

// Name returns the name of the column at a position in Columns.
func (s *Scan) Name(place int) string {
	stored := s.Table.Schema().Columns
	if place < len(stored) {
		return stored[place].Name
	}
	return SystemFields[place-len(stored)].Name
}

// Hosted has the rows of a relation of PostgreSQL's catalog.
type Hosted struct {
	Relation *hosted.Relation
	Columns  []Column // one for each field
}

func (h *Hosted) uses() usage { return usage{defines: h.Columns} }

// Values has listed rows. A query without FROM reads one row without columns.
type Values struct {
	Rows    [][]*Scalar
	Columns []Column
}

func (v *Values) uses() usage {
	u := usage{defines: v.Columns}
	for _, row := range v.Rows {
		u.scalars = append(u.scalars, row...)
	}
	return u
}

// Unnest makes rows of the elements of lists. Each list fills an equal share of the columns, with
// NULL once it has ended.
type Unnest struct {
	Lists   []*Scalar
	Columns []Column
}

func (u *Unnest) uses() usage { return usage{scalars: u.Lists, defines: u.Columns} }

// JoinKind tells which rows without a match a Join keeps.
type JoinKind int

// The kinds of Join.
const (
	Inner JoinKind = iota
	Left
	Full
)

// Join has the combinations of rows that satisfy its conditions. With one input, it is a filter.
type Join struct {
	Kind JoinKind
	On   []*Condition
}

func (j *Join) uses() (u usage) {
	for _, c := range j.On {
		u.scalars = append(u.scalars, c.Scalar)
	}
	return u
}

// Project adds a computed column.
type Project struct {
	Column  Column
	Value   *Scalar
	Indexed *Indexed // has the same value; may be nil
}

func (p *Project) uses() usage {
	return usage{scalars: []*Scalar{p.Value}, defines: []Column{p.Column}}
}

// Generate adds a column that gets a new value for each row.
type Generate struct {
	Column Column
	Next   func() datum.Value
}

func (g *Generate) uses() usage { return usage{defines: []Column{g.Column}} }

// Barrier encloses a view. No expression from outside may be evaluated on the rows within it.
type Barrier struct{}

func (*Barrier) uses() usage { return usage{} }

// Group has one row for each value of its keys, or exactly one if it has no keys.
type Group struct {
	Keys       []Column
	Aggregates []*Aggregate

	// A stored query can group by several Sets of the keys. The other keys are then NULL, and SetNumber
	// counts the sets from 1.
	Sets      []Set
	SetNumber Column
}

// Function is an aggregate function.
type Function int

// The aggregate functions.
const (
	Count Function = iota
	Sum
	Average
	Min // the first argument in the row with the least last argument
	Max
	First
	Collect     // a list
	Concatenate // the second argument is the separator
	Variance    // or a standard deviation, as Name tells; only in stored queries
)

// Aggregate is a call of an aggregate function.
type Aggregate struct {
	Name       string // as written
	Function   Function
	Args       []Column // in a standing query, they are NULL where Filter does not hold
	Filter     *Scalar  // may be nil
	Order      []Order
	Distinct   bool
	KeepsNulls bool
	Result     Column
}

func (g *Group) uses() usage {
	u := usage{hides: true}
	u.columns, u.defines = append(u.columns, g.Keys...), append(u.defines, g.Keys...)
	if g.Sets != nil {
		u.defines = append(u.defines, g.SetNumber)
	}
	for _, a := range g.Aggregates {
		u.columns, u.defines = append(append(u.columns, a.Args...), ColumnsOf(a.Order)...), append(u.defines, a.Result)
		if a.Filter != nil {
			u.scalars = append(u.scalars, a.Filter)
		}
	}
	return u
}

// Order is a column to sort by.
type Order struct {
	Column           Column
	Desc, NullsFirst bool
}

// ColumnsOf returns the columns of an order.
func ColumnsOf(order []Order) []Column {
	columns := make([]Column, len(order))
	for i, o := range order {
		columns[i] = o.Column
	}
	return columns
}

// Sort orders the rows.
type Sort struct{ Order []Order }

func (s *Sort) uses() usage { return usage{columns: ColumnsOf(s.Order)} }

// Distinct keeps the first row for each value of its keys.
type Distinct struct {
	Keys []Column
	On   bool // other columns may be read afterwards
}

func (d *Distinct) uses() usage { return usage{columns: d.Keys} }

// Limit skips Offset rows and then keeps Count rows. Both are integers or NULL, and read only inputs.
type Limit struct{ Count, Offset *Scalar }

func (*Limit) uses() usage { return usage{} }

// SetKind is the operator of a SetOperation.
type SetKind int

// The kinds of SetOperation. All of them keep duplicates, as with ALL.
const (
	Union SetKind = iota
	Intersect
	Except
)

// SetOperation combines two inputs. Operands has their columns, with the types of Columns.
type SetOperation struct {
	Kind     SetKind
	Operands [2][]Column
	Columns  []Column
}

func (s *SetOperation) uses() usage {
	return usage{columns: append(append([]Column{}, s.Operands[0]...), s.Operands[1]...), defines: s.Columns, hides: true}
}

// Recursion is a union whose second input is repeated until it has no rows. That input reads the
// values of the previous rows as one list in Previous.
type Recursion struct {
	SetOperation
	Previous Column
	Distinct bool
}
