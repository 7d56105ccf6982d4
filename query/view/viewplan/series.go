package viewplan

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// series joins each row of r with the results of generate_series.
func (st *symbolTable) series(r *relation, element datum.Type, args []expr.Node) *relation {
	first, last := st.cast(args[0], element), st.cast(args[1], element)
	r = st.expand(r, element, 1, first, last)
	if len(args) > 2 {
		r.Months, r.Step = st.step(args[2], element)
	}
	if r.Months == 0 && r.Step == 0 {
		refuse("the step of generate_series must be a constant that is either positive or negative")
	}
	if r.Months != 0 || r.Step < 0 {
		st.requireVersion2("a series of months or with a negative step")
	}
	if element.Kind == datum.TimestampTZ && r.Months < 0 && r.Step < 0 { // hours go before the months, but days after them
		r.Next = st.successor(element, binary(ref(flowplan.Element), "+", st.cast(args[2], intervalType)))
	}
	st.checkExpansion(r, first, last)
	return r
}

// successor encodes n as the Next of a series.
func (st *symbolTable) successor(element datum.Type, n expr.Node) []byte {
	own := symbolTable{fields: []datum.Field{{Name: flowplan.Element, Type: element}}, version: st.version, exact: st.exact}
	return own.encode(n)
}

// unnest joins each row of r with the elements of a list. PostgreSQL's dialect makes a list of a series
// in a named time zone. That becomes a series again, which can be much longer.
func (st *symbolTable) unnest(r *relation, element datum.Type, list expr.Node) *relation {
	args := zonedSeries(list)
	if args == nil || element.Kind != datum.TimestampTZ || symbolsIn(args[0], args[3]) != nil || !st.ascends(args[3]) {
		r = st.expand(r, element, 0, list)
		st.checkExpansion(r, list)
		return r
	}
	r = st.series(r, element, args[1:])
	r.Next = st.successor(element, call("pg_add_interval_in_zone", args[0], ref(flowplan.Element), args[3]))
	return r
}

// zonedSeries returns the time zone, the ends and the step of such a list, or nil.
func zonedSeries(list expr.Node) []expr.Node {
	switch n := list.(type) {
	case expr.Cast:
		if k := n.Type.Base().Kind; k == datum.Text || k == datum.TimestampTZ {
			return zonedSeries(n.X)
		}
	case expr.Call:
		if n.Name == "pg_time_series_in_zone" {
			return n.Args
		}
	}
	return nil
}

// ascends reports whether adding a constant interval gives a later time in any time zone.
func (st *symbolTable) ascends(step expr.Node) bool {
	v, err := dataflow.Constant(st.compile(st.cast(step, intervalType)))
	if err != nil || v.IsNull() {
		return false
	}
	months, days, micros := v.IntervalParts()
	return min(months, days) >= 0 && max(months, days) > 0 && micros >= 0
}

// step evaluates the last argument of generate_series. It returns zeros if that is not a valid step.
func (st *symbolTable) step(n expr.Node, element datum.Type) (months int32, step int64) {
	if symbolsIn(n) != nil {
		return 0, 0
	}
	if isInstant(element) {
		element = intervalType
	}
	v, err := dataflow.Constant(st.compile(st.cast(n, element)))
	if err != nil || v.IsNull() {
		return 0, 0
	} else if v.Kind() != datum.Interval {
		return 0, v.Int()
	}
	months, days, micros := v.IntervalParts()
	step, ok := numeric.Add(int64(days)*microsPerDay, micros)
	if !ok || (step-micros)/microsPerDay != int64(days) || months < 0 && step > 0 || months > 0 && step < 0 {
		return 0, 0
	}
	return months, step
}

// checkExpansion refuses an Expand whose arguments are constants for which it would always fail.
func (st *symbolTable) checkExpansion(r *relation, args ...expr.Node) {
	if symbolsIn(args...) != nil {
		return
	}
	values := make([]datum.Value, len(args))
	for i, arg := range args {
		v, err := dataflow.Constant(st.compile(arg))
		check(err)
		values[i] = v
	}
	if err := r.CheckExpansion(st.version, values[0], values[len(values)-1]); err != nil {
		refuse("one of its table functions always fails: %s", problem.As(err).Message)
	}
}
