package viewplan

import (
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// timeFinder derives how far apart the times in a relation can be. It modifies no relation.
type timeFinder struct{ symbols *symbolTable }

// shifted describes a time that lies between base + least and base + most, in microseconds. The start
// of a window is such a shift of the event time.
type shifted struct {
	base        expr.Node
	least, most int64
	origin      *relation // of a column of base; set by timeOf
}

const microsPerDay = int64(24 * time.Hour / time.Microsecond)

// baseName is equal for equal bases. The copies of a subquery have the same symbols, but other origins.
type baseName struct {
	origin *relation
	text   string
}

func (s shifted) baseName() baseName { return baseName{s.origin, string(expr.Encode(s.base))} }

func (s shifted) by(least, most int64) shifted {
	s.least, s.most = s.least+least, s.most+most
	return s
}

// isTime reports whether n is a date or timestamp that depends on the row.
func (tf timeFinder) isTime(n expr.Node) bool {
	return symbolsIn(n) != nil && isInstant(tf.symbols.typeOf(n))
}

// shiftOf removes the outer operations of n that move a time by a limited amount.
func (tf timeFinder) shiftOf(n expr.Node) shifted {
	var step shifted
	switch n := n.(type) {
	case expr.Cast:
		step.base = n.X
	case expr.Binary:
		step = shiftOfSum(n)
	case expr.Call:
		step = shiftOfCall(n)
	}
	if step.base == nil || !tf.isTime(step.base) || !tf.isTime(n) {
		return shifted{base: n}
	}
	if tf.symbols.typeOf(n).Kind == datum.Date {
		step.least -= microsPerDay - 1
	}
	return tf.shiftOf(step.base).by(step.least, step.most)
}

// shiftOfSum returns no base unless n adds or subtracts a constant interval.
func shiftOfSum(n expr.Binary) shifted {
	if n.Op == "+" && symbolsIn(n.L) == nil {
		n.L, n.R = n.R, n.L
	}
	switch least, most, ok := lengthOf(n.R); {
	case ok && n.Op == "+":
		return shifted{base: n.L, least: least, most: most}
	case ok && n.Op == "-":
		return shifted{base: n.L, least: -most, most: -least}
	}
	return shifted{}
}

// shiftOfCall returns no base unless the function is known to shift its argument.
func shiftOfCall(n expr.Call) shifted {
	if name, ok := strings.CutSuffix(n.Name, "_in_zone"); ok { // the zone's offset can change in between
		return shiftOfCall(expr.Call{Name: name, Args: n.Args[1:]}).by(-microsPerDay, microsPerDay)
	}
	switch n.Name {
	case "time_bucket", "pg_date_bin":
		return truncation(n.Args[1], n.Args[0])
	case "date_trunc", "datetrunc":
		return truncation(n.Args[1], one(n.Args[0]))
	case "pg_date_trunc":
		return truncation(n.Args[0], one(n.Args[1]))
	case "pg_add_interval":
		return shiftOfSum(asSum(n))
	case "pg_to_local", "pg_from_local":
		return shifted{base: n.Args[0], least: -microsPerDay, most: microsPerDay}
	case "timezone": // only UTC
		return shifted{base: n.Args[len(n.Args)-1]}
	}
	return shifted{}
}

func truncation(of, width expr.Node) shifted {
	if _, most, ok := lengthOf(width); ok && most > 0 {
		return shifted{base: of, least: 1 - most, most: 0}
	}
	return shifted{}
}

// lengthOf returns the limits of the microseconds in a constant interval of up to some centuries.
func lengthOf(n expr.Node) (least, most int64, ok bool) {
	v, err := expr.Constant(expr.Cast{X: n, Type: intervalType})
	if err != nil || v.IsNull() {
		return 0, 0, false
	}
	const maxDays = 100 * 366
	months, days, micros := v.IntervalParts()
	short, long := int64(months)*28+int64(days), int64(months)*31+int64(days)
	ok = !slices.ContainsFunc([]int64{short, long, micros / microsPerDay}, func(n int64) bool { return max(n, -n) > maxDays })
	return min(short, long)*microsPerDay + micros, max(short, long)*microsPerDay + micros, ok
}

// timeOf is like shiftOf, but also follows the columns of r to their definitions.
func (tf timeFinder) timeOf(r *relation, n expr.Node) shifted {
	s := tf.shiftOf(n)
	switch by := r.definitionOf(s.base); {
	case by == nil:
	case by.Op == flowplan.Project:
		return tf.timeOf(by.inputs[0], by.value).by(s.least, s.most)
	case by.Op == flowplan.Expand && (by.Step > 0 || by.Months > 0):
		first, last := tf.timeOf(by.inputs[0], ref(by.Keys[0])), tf.timeOf(by.inputs[0], ref(by.Keys[1]))
		if first.baseName() == last.baseName() {
			first.most = last.most
			return first.by(s.least, s.most)
		}
	}
	if read := symbolsIn(s.base); read != nil {
		s.origin = r.definitionOf(ref(read[0]))
	}
	return s
}

// definitionOf returns the operator that introduces n, or nil if n is not a column.
func (r *relation) definitionOf(n expr.Node) *relation {
	if _, ok := n.(expr.Column); !ok {
		return nil
	}
	for _, in := range r.inputs {
		if r.Op != flowplan.Union && in.provides(n) {
			return in.definitionOf(n)
		}
	}
	return r
}

// timeOrder is a condition of a join: a time of one input is not before a time of the other.
type timeOrder struct {
	side           int // of later
	later, earlier expr.Node
}

// timeOrders returns what the conditions of a join imply about its times.
func (tf timeFinder) timeOrders(r *relation) (all []timeOrder) {
	add := func(later, earlier expr.Node) {
		later, earlier = tf.withoutDifference(later, earlier)
		earlier, later = tf.withoutDifference(earlier, later)
		for side, in := range r.inputs {
			if in.provides(later) && r.inputs[1-side].provides(earlier) && tf.isTime(later) && tf.isTime(earlier) {
				all = append(all, timeOrder{side, later, earlier})
			}
		}
	}
	for _, n := range r.conditions {
		if b, ok := n.(expr.Between); ok && !b.Not {
			add(b.X, b.Low)
			add(b.High, b.X)
		}
		b, _ := n.(expr.Binary)
		if b.Op == ">" || b.Op == ">=" || b.Op == "=" {
			add(b.L, b.R)
		}
		if b.Op == "<" || b.Op == "<=" || b.Op == "=" {
			add(b.R, b.L)
		}
	}
	return all
}

// withoutDifference turns the operands x - y and length of a comparison into x and y + length, if x and y
// are times. It returns other operands unchanged.
func (tf timeFinder) withoutDifference(difference, length expr.Node) (_, _ expr.Node) {
	b := asSum(difference)
	if b.Op != "-" || !tf.isTime(b.L) || !tf.isTime(b.R) || symbolsIn(length) != nil || tf.symbols.typeOf(b).Kind != datum.Interval {
		return difference, length
	}
	return b.L, expr.Binary{Op: "+", L: b.R, R: tf.symbols.cast(length, tf.symbols.typeOf(b))}
}

// interval returns Node.Interval for a join whose conditions limit the distance of two columns.
func (tf timeFinder) interval(r *relation, conditions []expr.Node) []flowplan.Bound {
	if tf.symbols.version == flowplan.FirstVersion {
		return nil
	}
	ahead := map[[2]string]int64{} // how far the second column can be after the first
	for _, o := range tf.timeOrders(&relation{inputs: r.inputs, conditions: conditions}) {
		later, earlier := tf.shiftOf(o.later), tf.shiftOf(o.earlier)
		own, isColumn := later.base.(expr.Column)
		other, areColumns := earlier.base.(expr.Column)
		if !isColumn || !areColumns {
			continue
		}
		reach := later.most - earlier.least
		if back, ok := ahead[[2]string{other.Name, own.Name}]; ok {
			both := make([]flowplan.Bound, 2)
			both[o.side], both[1-o.side] = flowplan.Bound{Column: own.Name, Offset: reach}, flowplan.Bound{Column: other.Name, Offset: back}
			return both
		}
		ahead[[2]string{own.Name, other.Name}] = reach
	}
	return nil
}
