package expr

import (
	"sync"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/internal/sql/operand"
)

// runWithin evaluates p over the current row.
func runWithin(b *meter.Budget, p *Program) (_ datum.Value, err error) {
	defer operand.Catch(&err)
	if !b.Take(p.fixed) {
		return datum.Value{}, b.Err()
	}
	v, err := p.eval(b)
	if b.Exceeded() { // also if TRY has turned the error into NULL
		return datum.Value{}, b.Err()
	}
	return v, err
}

// spareBudgets are for evaluations whose callers give no Budget.
var spareBudgets = sync.Pool{New: func() any { return new(meter.Budget) }}

// runAlone evaluates p with a default Budget of its own.
func runAlone(p *Program, row datum.Row) (datum.Value, error) {
	b, _ := spareBudgets.Get().(*meter.Budget)
	b.Reset(meter.AllowanceOf(meter.DefaultSteps))
	b.Over(row)
	v, err := runWithin(b, p)
	b.Over(nil)
	spareBudgets.Put(b)
	return v, err
}

// Program is a compiled expression, safe for concurrent use.
type Program struct {
	typ     datum.Type
	eval    operand.Func
	columns []int
	limit   *operand.Limit
	misread *problem.Error
	marks   operand.Marks

	compiling datum.Cost // what compiling has cost
	fixed     datum.Cost // see operand.Builder
	costly    bool       // see operand.Builder
}

// Cost returns what compiling has cost. Its Bytes bound the memory of the folded constants.
func (p *Program) Cost() datum.Cost { return p.compiling }

// Costly reports whether the program can take more than a few passes over the values of a row.
func (p *Program) Costly() bool { return p.costly }

// Type returns the type of the result. Its kind is Null if the result is always NULL.
func (p *Program) Type() datum.Type { return p.typ }

// Columns returns the indexes of the fields that the program may read, in ascending order.
func (p *Program) Columns() []int { return p.columns }

// Misread returns an error if the expression reads a constant text as another day than its author
// meant: day = '1/2/24' is about a day in the year 1. New statements are refused with this error.
// Stored expressions keep their meaning, because replicas apply them again.
func (p *Program) Misread() error {
	if p.misread == nil {
		return nil
	}
	return p.misread
}

// Eval computes the expression for a row. If the row is from Budget.Over, that Budget pays for it;
// otherwise each call has a default Budget. The error is a *problem.Error (OutOfRange,
// InvalidValue, TooExpensive).
func (p *Program) Eval(row datum.Row) (datum.Value, error) {
	if b, ok := row.(*meter.Budget); ok {
		return runWithin(b, p)
	}
	if p.costly {
		return runAlone(p, row)
	}
	return p.eval(row)
}

// Match reports whether a row satisfies a program of type Bool. As in WHERE, NULL counts as false.
func (p *Program) Match(row datum.Row) (bool, error) {
	if _, budgeted := row.(*meter.Budget); !budgeted && !p.costly { // it saves a call in the hottest path
		v, err := p.eval(row)
		return v.Kind() == datum.Bool && v.RawInt() != 0, err
	}
	v, err := p.Eval(row)
	return v.Kind() == datum.Bool && v.RawInt() != 0, err
}

// Limit returns the limit that a condition sets to one column. It returns nil if the condition is
// not that simple. The limit must not be changed.
func (p *Program) Limit() *operand.Limit { return p.limit }

// UsesRichTypes reports whether a release without the types of IsRich cannot compile the expression.
func (p *Program) UsesRichTypes() bool { return p.marks.Rich > 0 }
