// Package flowplan describes the operators of a materialized view as the catalog stores them. Package
// dataflow compiles and runs them.
package flowplan

import "kalamlog.dev/kalam/internal/sql/datum"

// The aggregates whose result has all their arguments. A Group only stores the elements, and returns
// the number of the transaction that has last changed them. The Collect above it builds the results.
const (
	List      = "list"
	StringAgg = "string_agg"
)

// Collects reports whether the Group of a must be the input of a Collect.
func (a Aggregate) Collects() bool { return a.Func == List || a.Func == StringAgg }

// The versions of plans. Any change to the results, the state or the work units of an operator needs a
// new version, because logs are replayed.
const (
	FirstVersion = 1
	Version      = 2 // needs feature.Pipelines
)

// Op is the kind of a Node.
type Op string

// The operators, with the fields of Node that they use.
const (
	Source    Op = "source"    // Source, AppendOnly, Fields
	Unit      Op = "unit"      // one row without columns
	Filter    Op = "filter"    // Where
	Project   Op = "project"   // Columns
	Union     Op = "union"     // all inputs have the same columns
	InnerJoin Op = "join"      // Keys, RightKeys, Where
	LeftJoin  Op = "left join" // like InnerJoin
	MarkJoin  Op = "mark join" // like InnerJoin; returns the left row, and in Name whether it has a match
	Group     Op = "group"     // Keys, Aggregates
	Collect   Op = "collect"   // Fields are the results of the aggregates of its Group that collect
	Window    Op = "window"    // Keys, Order, Reverse, Calls
	AsOf      Op = "asof join" // Keys, RightKeys, Order, RightOrder, Strict; a left join with the last right row before each
	Top       Op = "top"       // Keys, Order, Limit; Name is the optional row number
	Expand    Op = "expand"    // Keys are a list, or the ends of a series with Months and Step; Name is the element
	Temporal  Op = "temporal"  // Bounds
	Tick      Op = "tick"      // Name is the time of Clock
	Admit     Op = "admit"     // Bounds has the event time; Lanes, Identity; drops late events and observes the others
	Freeze    Op = "freeze"    // drops the deltas whose time in Bounds is before the watermark
)

// Node is an operator. It refers to the columns of its inputs by name. Expressions are encoded by
// expr.Encode.
type Node struct {
	Op     Op      `json:"op"`
	Inputs []*Node `json:"inputs,omitempty"`

	Source     int           `json:"source,omitempty"` // Delta.Port of its rows
	AppendOnly bool          `json:"append_only,omitempty"`
	Fields     []datum.Field `json:"fields,omitempty"`
	Where      []byte        `json:"where,omitempty"`
	Columns    []Column      `json:"columns,omitempty"`
	Keys       []string      `json:"keys,omitempty"`
	RightKeys  []string      `json:"right_keys,omitempty"`
	Aggregates []Aggregate   `json:"aggregates,omitempty"`
	Order      []Order       `json:"order,omitempty"`
	RightOrder []Order       `json:"right_order,omitempty"` // the first column corresponds to Order
	Reverse    bool          `json:"reverse,omitempty"`     // also reverses the order of ties
	Strict     bool          `json:"strict,omitempty"`      // a row that sorts equal does not match
	Calls      []Call        `json:"calls,omitempty"`
	Limit      int           `json:"limit,omitempty"`
	Step       int64         `json:"step,omitempty"`
	Months     int32         `json:"months,omitempty"` // never of the opposite sign to Step
	Bounds     []Bound       `json:"bounds,omitempty"`
	Clock      *Clock        `json:"clock,omitempty"`
	Name       string        `json:"name,omitempty"`

	// Next computes the following element of a series from the column Element. Months and Step
	// are then only approximate.
	Next []byte `json:"next,omitempty"`

	// Interval has a time column for each input of a join. Its Offset is how much later the other can be.
	Interval []Bound `json:"interval,omitempty"`

	// Expires has a time, or a zero Bound, for each input. Once the watermark has passed it, the operator
	// no longer needs the row. Session is a key of a Group that never decreases with that time.
	Expires []Bound `json:"expires,omitempty"`
	Session string  `json:"session,omitempty"`
	Lanes   int     `json:"lanes,omitempty"` // partitions whose event times advance separately

	// Final marks the Temporal of a ttl. A row is final once its column trails the watermark by more.
	Final *int64 `json:"final,omitempty"`

	// Forgets tells that a session, or a partition of a Window, is not needed once all its rows have expired.
	Forgets bool `json:"forgets,omitempty"`

	// Distinct makes an Expand skip the repeated elements of its list.
	Distinct bool `json:"distinct,omitempty"`
	// DropsList makes an Expand replace its list by NULL, because no later operator reads it.
	DropsList bool `json:"drops_list,omitempty"`

	// Only is the one right column that an AsOf returns, or empty for all. A new right row affects only
	// the left rows for which that column changes.
	Only string `json:"only,omitempty"`

	// NullSafe has the positions in the Keys of a join at which NULL matches NULL.
	NullSafe []int `json:"null_safe,omitempty"`

	// Identity is the input of a join or a Top, counted from 1, whose IDs the output rows keep. Its
	// rows must match at most once. With 0, a join combines both IDs, and a Top of one row uses the group.
	// An Admit then appends the event time.
	Identity int `json:"identity,omitempty"`
}

// Column is an output of a projection. Without Expr, it is the input column of the same name.
type Column struct {
	Name string `json:"name"`
	Expr []byte `json:"expr,omitempty"`
}

// Aggregate is an aggregate function. It ignores rows in which Arg or an Order column is NULL.
type Aggregate struct {
	Name     string  `json:"name"`
	Func     string  `json:"func"`          // count, sum, avg, a variance, List, StringAgg, or first for the first Arg in Order
	Arg      string  `json:"arg,omitempty"` // empty for count(*)
	Order    []Order `json:"order,omitempty"`
	Distinct bool    `json:"distinct,omitempty"`
	Wide     bool    `json:"wide,omitempty"` // a sum of integers has the type WideSum, and the same state

	// When is a column. If it is given, exactly the rows in which it is NULL are ignored.
	When      string `json:"when,omitempty"`
	Separator []byte `json:"separator,omitempty"` // of StringAgg
}

// Order is a sort column. Ties are broken by Delta.ID.
type Order struct {
	Column     string `json:"column"`
	Desc       bool   `json:"desc,omitempty"`
	NullsFirst bool   `json:"nulls_first,omitempty"`
}

// Bound is the time at which a row enters the result or, with Leaves, leaves it: a TIMESTAMPTZ
// column plus Offset microseconds. In a Temporal, that can be the time of another Clock.
type Bound struct {
	Column string `json:"column"`
	Offset int64  `json:"offset,omitempty"`
	Leaves bool   `json:"leaves,omitempty"`
	Clock  *Clock `json:"clock,omitempty"`
}

// Call is a function of a Window. It sees only the current row and those before it, including the
// results of earlier calls. A second Window with Reverse supplies what depends on later rows.
type Call struct {
	Name  string `json:"name"`
	Func  string `json:"func"` // one of the constants below, or an Aggregate.Func without an order
	Arg   string `json:"arg,omitempty"`
	Other string `json:"other,omitempty"` // the default of Lag, or the column that Min and Max compare
	Rows  int64  `json:"rows,omitempty"`
	Limit int64  `json:"limit,omitempty"` // rows with a greater number or rank are omitted
	Wide  bool   `json:"wide,omitempty"`  // as in Aggregate

	// A frame starts with the partition. With Moving, it starts at the first row that does not sort
	// before the columns Start, or else Rows before the current one.
	Moving bool     `json:"moving,omitempty"`
	Start  []string `json:"start,omitempty"`
	// Ahead extends the frame. It is the result of Preceding for Arg in the reverse order.
	Ahead string `json:"ahead,omitempty"`
	// SkipsNulls makes FirstValue or LastValue ignore the rows in which Arg is NULL.
	SkipsNulls bool `json:"skips_nulls,omitempty"`
}

// The functions of a Call. The last four have a frame.
const (
	RowNumber  = "row_number"
	Rank       = "rank"
	DenseRank  = "dense_rank"
	Lag        = "lag"        // Arg, Rows before the current row
	Preceding  = "preceding"  // the list of Arg in the previous Rows
	FirstPeer  = "first_peer" // Arg in the first row that sorts equal
	Nearest    = "nearest"    // a column of the previous right row of AsOf
	FirstValue = "first_value"
	LastValue  = "last_value"
	Min        = "min"
	Max        = "max"
)
