package viewplan

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/numeric"
	"kalamlog.dev/kalam/materializer/dataflow"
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
	st.checkExpansion(r, first, last)
	return r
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
