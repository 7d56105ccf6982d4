package plan

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// Column identifies a value. It is an index in Query.Fields.
type Column int

// Query is a bound query.
type Query struct {
	Root    *Node
	Outputs []Output
	Fields  []datum.Field
	Inputs  []Input // in the order of their evaluation
	Scans   []*Scan
	// Indexed has the indexed expressions of all scans.
	Indexed []*Indexed
	// Premises has the premises of all bounds.
	Premises []*Premise
	// Lazy defines the columns that are computed when an expression reads them.
	Lazy map[Column]*Lazy
	// Used has the columns on which the result depends.
	Used Set
	// Inlined has the indexes of the parameters for whose values alone the plan is valid.
	Inlined []int
}

// Output is a column of the result. Name is empty if the query gives it none.
type Output struct {
	Name   string
	Column Column
}

// Input is a value that is constant during one execution. It has one of Param, Call and Value.
type Input struct {
	Column Column
	Param  int        // counted from 1
	Call   *expr.Call // depends on the caller or the clock
	Value  *Scalar    // reads earlier inputs
}

// Scalar is a compiled expression over Query.Fields.
type Scalar struct {
	*expr.Program
	Node expr.Node
	// Reads has the columns that must have values first. It omits inputs, and has the columns that a
	// lazy one reads in place of it.
	Reads Set
}

// LazyKind tells how a Lazy column is computed.
type LazyKind int

// The kinds of Lazy.
const (
	Exists LazyKind = iota // whether Rows has a row
	Single                 // Value in the only row of Rows, or NULL
	List                   // Value in each row of Rows
	Record                 // a JSON object of Fields
	Series                 // a list from Fields[0] to Fields[1], in steps of Fields[2] or 1
	Member                 // Fields[0] IN (Value in Rows); only in standing queries
)

// Lazy is a subquery, or a value that package expr cannot compute.
type Lazy struct {
	Kind   LazyKind
	Rows   *Node
	Value  Column
	Fields []*Scalar
	Reads  Set
}

// Condition is one operand of the AND in a WHERE, ON or HAVING clause.
type Condition struct {
	*Scalar
	// Bounds hold for every row that satisfies the condition.
	Bounds []*Bound
	// Branches has the bounds for each operand of an OR.
	Branches [][]*Bound
	// For IN or NOT IN with a subquery, List is the subquery, and Probe is an equivalent with EXISTS.
	Probe *Scalar
	List  Column
	// Membership is an equivalent of = ANY with a constant list, or nil.
	Membership *Membership
}

// Relation is the comparison of a Bound.
type Relation int

// The relations between a column and the values of its Bound.
const (
	Equal    Relation = iota // to one of the values, or to an element of one that is a list
	AtMost                   // the greatest value
	AtLeast                  // the least value
	IsNull                   // there are no values
	Constant                 // Limit replaces the values
)

// Bound restricts the values of a column, so that a key or an index can find the rows. It never
// replaces its condition, so any operator may ignore it. Only IsNull admits NULL.
type Bound struct {
	Column   Column
	Relation Relation
	Strict   bool
	Values   []*Scalar
	Limit    *operand.Limit
	Reads    Set
	If       *Premise // nil: it holds in each execution
}
