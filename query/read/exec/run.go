package exec

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/read/access"
)

// The limits of an execution, beyond which DuckDB is faster or can spill to disk.
const (
	maxRows  = 10_000   // read from the state
	maxSteps = 30_000   // rows that loops produce, seeks and lookups
	maxBytes = 16 << 20 // read, computed or buffered

	stepsPerOutput = 10           // allowed in addition, because a large result is also slow in DuckDB
	liveSteps      = 5 * maxSteps // for a live query, which would otherwise run again after any write to its tables

	costPerYield = 1 << 16 // steps of expressions, which can make a few rows expensive

	serializableFactor = 10 // multiplies the rows and steps for Env.Serializable
)

var (
	errRows       = &Fallback{Reason: fmt.Sprintf("it reads more than %d rows", maxRows), lasting: true}
	errSteps      = &Fallback{Reason: "it combines too many rows", lasting: true}
	errBytes      = &Fallback{Reason: fmt.Sprintf("it needs more than %d MiB", maxBytes>>20), lasting: true}
	errExpression = &Fallback{Reason: "an expression has failed"}
	errChanged    = &Fallback{Reason: "a definition or a materialized view has changed meanwhile"}
	errComplex    = &Fallback{Reason: "it has too many joins"}
)

// operator produces rows. For each, it sets its columns in the frame and calls emit. emit leaves those
// columns unchanged, or restores them. Operators are immutable.
type operator interface {
	run(x *run, emit func() error) error
	// describe returns a line of EXPLAIN, or "" to show only the inputs.
	describe() (line string, inputs []operator)
}

// run is the state of one execution.
type run struct {
	Env
	ctx     context.Context
	query   *plan.Query
	tree    *tree
	frame   []datum.Value // the current value of each column
	memos   map[plan.Column][]datum.Value
	tables  map[*scan][]access.Row        // small tables that were read
	lists   map[*membership][]datum.Value // sorted
	failed  error                         // of a lazy column
	budget  meter.Budget
	scratch []datum.Value
	current row.Row // for guards

	selected string // the part that is being computed, if there is a Subset
	clock    *clock // nil unless changes in time are recorded

	evaluation, evaluations int               // the number of the innermost call of eval, and of the last one
	caused                  map[*subquery]int // the evaluation in which each has last had its effects

	own, cursor  *materializer.View
	steps, bytes int
	extraSteps   int
	yieldedAt    int64 // the steps of budget at the last yield
	searches     bool  // see searchFactor
	result       Result
}

func (p *Program) start(ctx context.Context, e Env) (x *run, err error) {
	x, _ = p.runs.Get().(*run)
	if x == nil {
		x = &run{frame: make([]datum.Value, partColumn(p.query)+1)}
	}
	x.Env, x.ctx, x.query = e, ctx, p.query
	x.tree = &p.empty
	x.budget.Reset(meter.AllowanceOf(meter.DefaultSteps))
	for _, in := range p.query.Inputs {
		switch v := &x.frame[in.Column]; {
		case in.Value != nil:
			*v, err = x.eval(in.Value)
		case in.Hosted != nil:
			*v, err = x.callHost(in.Hosted)
		case in.Call != nil:
			*v, _, err = e.Session.Call(*in.Call)
		default:
			*v = e.Params[in.Param-1]
		}
		if err != nil {
			return x, err
		}
	}
	if e.Horizon != 0 && p.clock != nil {
		x.clock = newClock(x, p.clock)
	}
	x.checkPremises()
	x.tree = p.tree(&x.Env)
	if x.tree.root.op == nil {
		return x, errComplex
	}
	x.result.Path = pathNames[x.tree.root.path]
	return x, nil
}

func (p *Program) finish(x *run) {
	if x.cursor != nil {
		x.cursor.Close()
	}
	if x.own != nil {
		x.own.Close()
	}
	clear(x.frame)
	clear(x.memos)
	*x = run{frame: x.frame, memos: x.memos}
	p.runs.Put(x)
}

// view returns the state that all scans of the execution read.
func (x *run) view() (_ *materializer.View, err error) {
	if x.cursor != nil {
		return x.cursor, nil
	}
	if x.View == nil {
		if x.own, err = x.State.View(); err != nil {
			return nil, err
		}
	}
	x.cursor = cmp.Or(x.View, x.own).Cursor()
	x.result.Position = x.cursor.Position()
	if x.cursor.Catalog().Version() != x.Catalog ||
		slices.ContainsFunc(x.query.Scans, func(s *plan.Scan) bool { return s.Table.IsMaterialized() && !x.cursor.IsWhole(s.Table.ID) }) {
		return nil, errChanged
	}
	return x.cursor, nil
}

// Column implements expr.Row.
func (x *run) Column(i int) datum.Value {
	if s := x.tree.lazy[i]; s != nil && x.failed == nil {
		if err := s.compute(x, plan.Column(i)); err != nil {
			x.frame[i], x.failed = datum.Value{}, err
		}
	}
	return x.frame[i]
}

// eval never returns the error of the expression, which DuckDB may not evaluate at all.
func (x *run) eval(s *plan.Scalar) (datum.Value, error) {
	if x.clock != nil {
		x.clock.observe(s)
	}
	return x.evalUnobserved(s)
}

func (x *run) evalUnobserved(s *plan.Scalar) (datum.Value, error) {
	outer := x.evaluation
	x.evaluations++
	x.evaluation = x.evaluations
	v, err := s.Eval(x.budget.Over(x))
	x.evaluation = outer
	if spent := x.budget.Spent().Steps; spent-x.yieldedAt > costPerYield {
		x.yieldedAt = spent
		_ = admission.Yield(x.ctx) // step reports the end of the context
	}
	switch {
	case x.failed != nil:
		return datum.Value{}, x.failed
	case err != nil:
		return datum.Value{}, errExpression
	}
	return v, nil
}

func (x *run) holds(conditions ...*plan.Scalar) (bool, error) {
	for _, c := range conditions {
		if v, err := x.eval(c); v.IsNull() || !v.Bool() {
			return false, err
		}
	}
	return true, nil
}

// scaled returns a limit of rows or steps for this execution.
func (x *run) scaled(most int) int {
	if x.searches {
		return searchFactor * most
	}
	if x.query.Hosts && len(x.query.Scans) == 0 {
		return catalogFactor * most
	}
	if x.tree.division != nil {
		return dividedFactor * most
	}
	if x.Serializable {
		return serializableFactor * most
	}
	return most
}

func (x *run) step(n int) error {
	const checkEvery = 64
	before := x.steps
	x.steps += n
	switch {
	case x.steps > x.scaled(maxSteps)+x.extraSteps && (x.Reads == nil || x.steps > liveSteps+x.extraSteps):
		return errSteps
	case x.steps/checkEvery != before/checkEvery:
		return admission.Yield(x.ctx)
	}
	return nil
}

func (x *run) reserve(bytes int) error {
	x.bytes += bytes
	if x.bytes > maxBytes {
		return errBytes
	}
	return nil
}

// valueBytes is the size of a value without its text or elements.
var valueBytes = datum.Value{}.Size()

// save appends the values of some columns to dst.
func (x *run) save(dst []datum.Value, columns []plan.Column) []datum.Value {
	dst = slices.Grow(dst, len(columns))
	for _, c := range columns {
		dst = append(dst, x.frame[c])
	}
	return dst
}

func (x *run) restore(columns []plan.Column, values []datum.Value) {
	for i, c := range columns {
		x.frame[c] = values[i]
	}
}

// appendKey encodes some columns so that equal values have equal bytes.
func (x *run) appendKey(dst []byte, columns []plan.Column) []byte {
	for _, c := range columns {
		v := datum.Canonical(datum.Shown(x.frame[c]))
		if isFloat(v.Kind()) && math.IsNaN(v.Float()) {
			v = datum.FloatOf(v.Kind(), math.NaN())
		}
		dst = datum.AppendValue(dst, v)
	}
	return dst
}

func isFloat(k datum.Kind) bool { return k == datum.Real || k == datum.Double }

func (x *run) output() error {
	values, width := x.result.Values, len(x.query.Outputs)
	if len(values)+width > cap(values) {
		values = slices.Grow(values, max(width, min(4*len(values), 1024), len(values)))
	}
	for _, o := range x.query.Outputs {
		v := datum.Shown(x.frame[o.Column])
		values, x.Room = append(values, v), x.Room-v.Size()
	}
	x.result.Values, x.extraSteps = values, x.extraSteps+stepsPerOutput
	if x.Room < 0 {
		return errBytes
	}
	return x.reserve(width * valueBytes)
}

// stop ends an input early. Each use has its own, so that only its receiver handles it.
type stop struct{ _ byte }

func (*stop) Error() string { return "exec: stopped" }

// until runs an operator until each returns true.
func (x *run) until(op operator, each func() (done bool, _ error)) error {
	var own error = new(stop)
	err := op.run(x, func() error {
		done, err := each()
		if done && err == nil {
			return own
		}
		return err
	})
	if err == own { //nolint:errorlint // operators do not wrap errors
		return nil
	}
	return err
}

// first leaves the first row of an operator in the frame.
func (x *run) first(op operator) (found bool, err error) {
	err = x.until(op, func() (bool, error) {
		found = true
		return true, nil
	})
	return found, err
}
