package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// clockComparison recognizes an inequality between a function of the current time, which it returns as
// the left operand, and a value of the row.
func clockComparison(n expr.Node) (expr.Binary, bool) {
	b, _ := n.(expr.Binary)
	if !slices.Contains([]string{"<", "<=", ">", ">="}, b.Op) {
		return b, false
	}
	if usesClock(b.R) {
		b = expr.Binary{Op: mirrored[b.Op], L: b.R, R: b.L}
	}
	// now() - ts < length. In such a comparison, a month has 30 days.
	if age := asSum(b.L); age.Op == "-" && usesClock(age.L) && symbolsIn(age.R) != nil && symbolsIn(b.R) == nil && !usesClock(b.R) {
		if k := constantOf(b.R).Kind(); k == datum.Interval || k == datum.Text {
			months, days, micros := partsOf(b.R)
			b.R = expr.Literal{Value: datum.IntervalOf(0, 0, months*30*microsPerDay+days+micros)}
		} else if !k.IsInteger() { // the days between dates
			return b, false
		}
		b.L, b.R = age.L, binary(age.R, "+", b.R)
	}
	if !usesClock(b.L) || symbolsIn(b.L) != nil || usesClock(b.R) {
		return b, false
	}
	_, ok := tryStepsOf(b.L)
	if !ok {
		_, ok = fixedShift(b.L)
	}
	return b, ok
}

func isClockComparison(n expr.Node) bool {
	_, ok := clockComparison(n)
	return ok
}

// asSum returns n if it is a binary operation, also in the spellings of PostgreSQL's dialect for times.
func asSum(n expr.Node) expr.Binary {
	switch c, _ := n.(expr.Call); c.Name {
	case "pg_add_interval":
		return expr.Binary{Op: "+", L: c.Args[0], R: c.Args[1]}
	case "pg_time_diff", "pg_date_diff":
		return expr.Binary{Op: "-", L: c.Args[0], R: c.Args[1]}
	}
	b, _ := n.(expr.Binary)
	return b
}

// turningPoint returns r with the time at which the result of a clockComparison changes.
func (rw rewriter) turningPoint(r *relation, b expr.Binary) (*relation, flowplan.Bound) {
	// now() + shift < x holds until x - shift, and <= holds for one more microsecond.
	bound := flowplan.Bound{Leaves: b.Op[0] == '<'}
	if b.Op == "<=" || b.Op == ">" {
		bound.Offset = 1
	}
	if shift, ok := fixedShift(b.L); ok {
		bound.Offset -= shift
	} else {
		rw.symbols.requireVersion2("this function of the current time")
		bound.Clock = clockOf(b.L)
		bound.Clock.Once = rw.keys.queue // a row that enters again would be another job
	}
	r, bound.Column = rw.symbols.extend(r, rw.symbols.cast(b.R, timestampTZ))
	return r, bound
}

// one returns the interval of a unit.
func one(unit expr.Node) expr.Node {
	return expr.Cast{X: binary(text("1 "), "||", unit), Type: intervalType}
}

// shiftsClock reports whether n adds constants to the current time.
func shiftsClock(n expr.Node) bool {
	switch n := n.(type) {
	case expr.Cast:
		return shiftsClock(n.X)
	case expr.Binary:
		return (n.Op == "+" || n.Op == "-") && shiftsClock(n.L) && !usesClock(n.R) && symbolsIn(n.R) == nil
	}
	return isClock(n)
}

// fixedShift returns the microseconds that n adds to the current time. It evaluates n in each month
// of more than a century to find out whether that is a constant.
func fixedShift(n expr.Node) (shift int64, ok bool) {
	if !shiftsClock(n) {
		return 0, false
	}
	const month, months = 30*microsPerDay + 1_234_567, 1700
	for i := range int64(months) {
		v := valueAt(n, i*month)
		if v.Kind() != datum.Timestamp && v.Kind() != datum.TimestampTZ || i > 0 && v.Int()-i*month != shift {
			return 0, false
		}
		shift = v.Int() - i*month
	}
	return shift, true
}

// valueAt evaluates an expression without columns for a value of the current time.
func valueAt(n expr.Node, now int64) datum.Value {
	p, err := expr.CompileInView(expr.Replace(n, func(n expr.Node) expr.Node {
		if !isClock(n) {
			return nil
		}
		v, _, err := expr.Session{Now: now}.Call(n.(expr.Call))
		check(err)
		return expr.Literal{Value: v}
	}), nil, false)
	if err != nil {
		refuseClock()
	}
	v, err := dataflow.Constant(p)
	if err != nil {
		refuseClock()
	}
	return v
}
