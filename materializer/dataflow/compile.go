package dataflow

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// Program is a compiled Plan. It is immutable. The zero Program has no operators, and only publishes
// the rows that are passed to Run.Stage.
type Program struct {
	operators []*operator // inputs before their consumers
	labeled   []*operator // by their labels
	sources   map[int]*operator

	turns      int64 // in a round
	sequential bool  // the result depends on where transactions end, so they are never merged

	lateness *Lateness   // nil: there is no watermark
	lanes    []*operator // the Admit of each
	timers   *operator   // whose state has them
	ttl      *ttl        // or nil

	cut   *catalog.Cut
	stays func(r *Run, key []byte) bool // see compiler.departure
	heir  *heir                         // nil without Plan.Inherits

	extension       Extension // or nil
	inheritsLeaders bool

	Version       int  // of the plan
	UsesRichTypes bool // see expr.Program.UsesRichTypes
	CallsRecent   bool // see feature.Routines
}

// operator is a compiled Node. It has either push or drain, unless it is a source.
type operator struct {
	*flowplan.Node
	number     int       // from 1; its queue has the same number
	label      int       // identifies it in the state; it is the number, unless an Extension keeps an earlier one
	ancestor   *Ancestor // nil without an Extension
	inputs     []*operator
	parent     *operator
	port       int // which input of parent it is
	fields     []datum.Field
	appendOnly bool // it never retracts a row
	origin     int  // the source whose IDs its rows have, or -1
	revises    bool // it may retract in one turn what it has emitted in an earlier one
	amplified  bool // each row of its output may cause much work

	lookup   *lookup   // of a source whose rows a join can read from its table
	grouping *grouping // of a Group
	sequence *sequence // of a Window or an AsOf
	top      *top

	restrictions []Restriction // of a filter

	// convert computes the output of a filter or a projection for a row, and reports whether there is any.
	convert func(r *Run, values []datum.Value) ([]datum.Value, bool, error)
	// push handles a delta immediately, in constant time.
	push func(r *Run, d delta.Delta)
	// drain handles the deltas in the operator's queue, and reports whether it has finished.
	drain func(r *Run) bool
	// setTimer is called for each output if the state of parent expires. free is expiry.free.
	setTimer func(r *Run, d delta.Delta)
	free     func(r *Run, subject []byte) bool
}

// Compile compiles the JSON form of a Plan.
func Compile(raw []byte) (*Program, error) {
	var plan Plan
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(&plan); err != nil {
		return nil, fmt.Errorf("decode plan: %w", err)
	}
	if plan.Version < flowplan.FirstVersion || plan.Version > flowplan.Version {
		return nil, fmt.Errorf("unknown plan version %d", plan.Version)
	}
	c := &compiler{Program: Program{Version: plan.Version, sources: map[int]*operator{}}}
	c.lateness, c.sequential = plan.Lateness, plan.Lateness != nil
	if plan.Inherits != nil {
		c.extension = plan.Inherits.Extension
	}
	c.node(plan.Root)
	c.inherit(plan.Inherits)
	c.schedule()
	return &c.Program, c.err
}

// Upgrade returns a stored plan with the same operators in the newest version.
func Upgrade(raw []byte) ([]byte, error) {
	var plan struct {
		Version int             `json:"version"`
		Root    json.RawMessage `json:"root"`
	}
	if err := json.Unmarshal(raw, &plan); err != nil {
		return nil, fmt.Errorf("decode plan: %w", err)
	}
	if plan.Version == flowplan.Version {
		return raw, nil
	}
	plan.Version = flowplan.Version
	return json.Marshal(plan)
}

// AppendOnly reports whether rows never leave the result.
func (p *Program) AppendOnly() bool { return p.operators[len(p.operators)-1].appendOnly }

// Fields returns the columns of the result.
func (p *Program) Fields() []datum.Field { return p.operators[len(p.operators)-1].fields }

// compiler builds a Program. It retains the first error.
type compiler struct {
	Program
	err error
}

func (c *compiler) node(n *flowplan.Node) *operator {
	op := &operator{Node: n, fields: n.Fields, appendOnly: n.Op != flowplan.Source || n.AppendOnly, origin: n.Source}
	var inputs []*operator
	for port, node := range n.Inputs {
		in := c.node(node)
		in.parent, in.port = op, port
		inputs, op.appendOnly = append(inputs, in), op.appendOnly && in.appendOnly
		op.fields, op.origin = inputs[0].fields, inputs[0].origin
	}
	if c.err != nil {
		return op
	}
	op.inputs = inputs
	c.register(op)
	switch n.Op {
	case flowplan.Source:
		c.sources[n.Source] = op
	case flowplan.Unit:
		op.origin = -1
	case flowplan.Filter:
		c.filter(op)
	case flowplan.Project:
		c.project(op)
	case flowplan.Union:
		c.union(op)
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin:
		c.join(op, inputs[1].fields)
	case flowplan.Group:
		c.group(op)
	case flowplan.Top:
		c.top(op)
	case flowplan.Collect:
		c.collect(op, inputs[0])
	case flowplan.Window:
		c.window(op)
	case flowplan.AsOf:
		c.asOf(op, inputs[1].fields)
	case flowplan.Expand:
		c.expand(op)
	case flowplan.Temporal:
		c.temporal(op)
	case flowplan.Tick:
		c.tick(op)
	case flowplan.Admit:
		c.admit(op)
	case flowplan.Freeze:
		c.freeze(op)
	default:
		c.err = fmt.Errorf("unknown operator %q", n.Op)
	}
	return op
}

// register gives op its number and its label.
func (c *compiler) register(op *operator) {
	c.operators = append(c.operators, op)
	op.number, op.label = len(c.operators), len(c.operators)
	if op.number <= len(c.extension) {
		op.ancestor = &c.extension[op.number-1]
		op.label = op.ancestor.Label
	}
	for len(c.labeled) <= op.label {
		c.labeled = append(c.labeled, nil)
	}
	c.labeled[op.label] = op
}

// expression compiles an encoded expression. It returns nil if there is none or it is invalid.
func (c *compiler) expression(raw []byte, fields []datum.Field) (p *expr.Program) {
	if raw == nil {
		return nil
	}
	n, err := expr.Decode(raw)
	if err == nil && c.Version > flowplan.FirstVersion {
		p, err = expr.CompileStoredInView(n, fields)
	} else if err == nil {
		p, err = expr.CompileStored(n, fields)
	}
	c.UsesRichTypes = c.UsesRichTypes || err == nil && p.UsesRichTypes()
	c.CallsRecent = c.CallsRecent || err == nil && p.Since() >= feature.Routines
	c.err = cmp.Or(c.err, err)
	return p
}

// column returns the position and the description of a column.
func (c *compiler) column(fields []datum.Field, name string) (int, datum.Field) {
	i := slices.IndexFunc(fields, func(f datum.Field) bool { return f.Name == name })
	if i < 0 {
		c.err = cmp.Or(c.err, fmt.Errorf("the plan has no column %q", name))
		return i, datum.Field{}
	}
	return i, fields[i]
}

func (c *compiler) columns(fields []datum.Field, names []string) (places []int, found []datum.Field) {
	for _, name := range names {
		i, f := c.column(fields, name)
		places, found = append(places, i), append(found, f)
	}
	return places, found
}

func (c *compiler) ordering(fields []datum.Field, order []flowplan.Order) (o ordering) {
	for _, by := range order {
		i, f := c.column(fields, by.Column)
		o = append(o, sortColumn{by, i, f.Type})
	}
	return o
}

func withField(fields []datum.Field, name string, t datum.Type) []datum.Field {
	return append(slices.Clip(fields), datum.Field{Name: name, Type: t})
}
