package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow"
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
	if age := asSum(b.L); age.Op == "-" && usesClock(age.L) && symbolsIn(age.R) != nil {
		if least, most, ok := lengthOf(b.R); ok && least == most {
			b.L, b.R = age.L, binary(age.R, "+", expr.Cast{X: b.R, Type: intervalType})
		} else if days, _ := b.R.(expr.Literal); days.Value.Kind().IsInteger() { // of dates
			b.L, b.R = age.L, binary(age.R, "+", days)
		}
	}
	return b, usesClock(b.L) && symbolsIn(b.L) == nil && !usesClock(b.R)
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
	case "pg_time_diff":
		return expr.Binary{Op: "-", L: c.Args[0], R: c.Args[1]}
	}
	b, _ := n.(expr.Binary)
	return b
}

// turningPoint returns r with the time at which the result of a clockComparison changes.
func (rw rewriter) turningPoint(r *relation, b expr.Binary) (*relation, dataflow.Bound) {
	// now() + shift < x holds until x - shift, and <= holds for one more microsecond.
	bound := dataflow.Bound{Leaves: b.Op[0] == '<'}
	if b.Op == "<=" || b.Op == ">" {
		bound.Offset = 1
	}
	for f, x := b.L, b.R; ; {
		if !isInstant(datum.TypeOf(valueAt(f, 0))) {
			refuseClock()
		}
		r, bound.Column = rw.symbols.extend(r, rw.symbols.cast(x, timestampTZ))
		if shift, ok := fixedShift(f); ok {
			bound.Offset -= shift
			return r, bound
		}
		x = ref(bound.Column)
		if bound.Offset > 0 {
			x, bound.Offset = binary(x, "+", one(text("microsecond"))), 0
		}
		f, x = invert(f, x)
	}
}

func refuseClock() {
	refuse("the current time can only be shifted by an interval or truncated, in UTC; in another time zone, shift it by hours")
}

// one returns the interval of a unit.
func one(unit expr.Node) expr.Node {
	return expr.Cast{X: binary(text("1 "), "||", unit), Type: intervalType}
}

// invert removes the outermost operation of f, so that f < x is equivalent to inner < limit.
func invert(f, x expr.Node) (inner, limit expr.Node) {
	cast, _ := f.(expr.Cast)
	c, _ := f.(expr.Call)
	switch sum := asSum(f); {
	case isClock(f) && valueAt(f, 0).Kind() == datum.Date:
		return call("now"), nextMidnight(x)
	case cast.Type.Kind == datum.Date:
		inner, limit = cast.X, nextMidnight(x)
	case isInstant(cast.Type) && cast.Type.Width == 0:
		inner, limit = cast.X, x
	case (sum.Op == "+" || sum.Op == "-") && !usesClock(sum.R):
		inner, limit = sum.L, invertSum(sum, x)
	case c.Name == "date_trunc":
		inner, limit = c.Args[1], roundedUp(c, one(c.Args[0]), x)
	case c.Name == "pg_date_bin", c.Name == "time_bucket" && len(c.Args) == 2 && valueAt(f, 0).Kind() != datum.Date:
		inner, limit = c.Args[1], roundedUp(c, expr.Cast{X: c.Args[0], Type: intervalType}, x)
	default:
		refuseClock()
	}
	return inner, limit
}

// roundedUp returns the first result of a truncation that is not before x.
func roundedUp(truncate expr.Call, width, x expr.Node) expr.Node {
	if _, _, ok := lengthOf(width); !ok {
		refuseClock()
	}
	truncate.Args = slices.Clone(truncate.Args)
	truncate.Args[1] = binary(x, "-", one(text("microsecond")))
	return binary(truncate, "+", width)
}

// nextMidnight returns the first midnight that is not before x.
func nextMidnight(x expr.Node) expr.Node {
	return roundedUp(expr.Call{Name: "date_trunc", Args: []expr.Node{text("day"), x}}, one(text("day")), x)
}

// invertSum returns the limit of invert for the addition of an interval, or of days to a date.
func invertSum(sum expr.Binary, x expr.Node) expr.Node {
	back := map[string]string{"+": "-", "-": "+"}[sum.Op]
	if valueAt(sum.R, 0).Kind().IsInteger() {
		return binary(x, back, binary(one(text("day")), "*", sum.R))
	}
	length := expr.Cast{X: sum.R, Type: intervalType}
	months, days, micros := valueAt(length, 0).IntervalParts()
	if months == 0 {
		return binary(x, back, length)
	}
	if days != 0 || micros != 0 || !isMidnight(sum.L) { // such a time repeats the last day of a shorter month
		refuse("months or years can be added to current_date, but not to now(), and not together with days")
	}
	day := binary(nextMidnight(x), back, length)
	tooEarly := binary(binary(day, sum.Op, length), "<", x) // its month is too short
	return expr.Case{Whens: []expr.When{{Cond: tooEarly, Then: binary(day, "+", one(text("day")))}}, Else: day}
}

// isMidnight reports whether a function of the current time returns only whole days.
func isMidnight(f expr.Node) bool {
	const step, steps = microsPerDay/3 + 1_234_567, 1000
	for i := range int64(steps) {
		if v := valueAt(f, i*step); v.Kind() != datum.Date && v.Int()%microsPerDay != 0 {
			return false
		}
	}
	return true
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
	v, err := expr.Constant(expr.Replace(n, func(n expr.Node) expr.Node {
		if !isClock(n) {
			return nil
		}
		v, _, err := expr.Session{Now: now}.Call(n.(expr.Call))
		check(err)
		return expr.Literal{Value: v}
	}))
	if err != nil {
		refuseClock()
	}
	return v
}
