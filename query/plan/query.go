package plan

import (
	"slices"
	"strconv"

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
	Hosts   bool // it has a Hosted or a HostedCall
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

	// NarrowSums are the sums that a stored query reads other than through a cast to DECIMAL(38,0).
	NarrowSums Set
}

// Output is a column of the result. Name is empty if the query gives it none.
type Output struct {
	Name   string
	Column Column
}

// Input is a value that is constant during one execution. It has one of Param, Call, Value and Hosted.
type Input struct {
	Column Column
	Param  int        // counted from 1
	Call   *expr.Call // depends on the caller or the clock
	Value  *Scalar    // reads earlier inputs
	Hosted *Lazy      // a HostedCall that reads earlier inputs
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
	Exists     LazyKind = iota // whether Rows has a row
	Single                     // Value in the only row of Rows, or NULL
	List                       // Value in each row of Rows
	Record                     // a JSON object of Fields
	Series                     // a list from Fields[0] to Fields[1], in steps of Fields[2] or 1
	Member                     // Fields[0] IN (Value in Rows); only in standing queries
	Callback                   // of Target with Fields; never in standing queries
	HostedCall                 // of the catalog function Target with Fields; likewise
)

// Lazy is a subquery, or a value that package expr cannot compute.
type Lazy struct {
	Kind   LazyKind
	Rows   *Node
	Value  Column
	Fields []*Scalar
	Reads  Set

	Target  string // see package callback
	Effects bool   // it is or contains a Callback with effects

	// In a stored query, a Member can be ANY with another comparison than =, or can compare further
	// Fields with further columns of Rows.
	Comparison string
	Further    []Column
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
	// Membership is an equivalent of = ANY with a constant list or an uncorrelated subquery, or nil.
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
	Matches                  // the text search query that is the only value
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

// Ref returns the node by which a bound expression reads c.
func Ref(c Column) expr.Node { return expr.Column{Name: strconv.Itoa(int(c))} }

// ColumnOf is the inverse of Ref.
func ColumnOf(n expr.Node) (Column, bool) {
	c, ok := n.(expr.Column)
	if !ok {
		return 0, false
	}
	id, _ := strconv.Atoi(c.Name)
	return Column(id), true
}

// LazyOf returns the definition of n if that is a lazy column, and otherwise nil.
func (q *Query) LazyOf(n expr.Node) *Lazy {
	if c, ok := ColumnOf(n); ok {
		return q.Lazy[c]
	}
	return nil
}

// Expand returns a bound expression with the inputs as they were written. by replaces its other columns.
func (q *Query) Expand(n expr.Node, by func(Column) expr.Node) expr.Node {
	return expr.Replace(n, func(n expr.Node) expr.Node {
		c, ok := ColumnOf(n)
		if !ok {
			return nil
		}
		for _, in := range q.Inputs {
			switch {
			case in.Column != c, in.Hosted != nil:
			case in.Call != nil:
				return *in.Call
			case in.Value != nil:
				return q.Expand(in.Value.Node, by)
			default:
				return expr.Param{Number: in.Param}
			}
		}
		return by(c)
	})
}

// FindUsed sets Used. It is the last step of binding.
func (q *Query) FindUsed() {
	for _, o := range q.Outputs {
		q.use(o.Column)
	}
	q.useNode(q.Root)
}

func (q *Query) use(c Column) {
	if q.Used.Has(c) {
		return
	}
	q.Used = q.Used.With(c)
	l := q.Lazy[c]
	if l == nil {
		return
	}
	q.useScalars(l.Fields)
	for _, further := range l.Further {
		q.use(further)
	}
	if l.Rows != nil && l.Kind != Exists {
		q.use(l.Value)
	}
	if l.Rows != nil {
		q.useNode(l.Rows)
	}
}

func (q *Query) useScalars(all []*Scalar) {
	for _, s := range all {
		for _, c := range s.Columns() {
			q.use(Column(c))
		}
	}
}

// useNode visits the readers of a column before its definition.
func (q *Query) useNode(n *Node) {
	if p, ok := n.Op.(*Project); !ok || q.Used.Has(p.Column) || q.HasEffects(p.Value) {
		u := n.Op.uses()
		q.useScalars(u.scalars)
		for _, c := range u.columns {
			q.use(c)
		}
	}
	for _, in := range slices.Backward(n.Inputs) {
		q.useNode(in)
	}
}

// HasEffects reports whether it matters how often an expression is evaluated.
func (q *Query) HasEffects(s *Scalar) bool {
	return slices.ContainsFunc(s.Columns(), func(c int) bool { return q.Lazy[Column(c)] != nil && q.Lazy[Column(c)].Effects })
}
