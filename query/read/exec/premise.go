package exec

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query/plan"
)

// checkPremises records the premises that do not hold for the inputs.
func (x *run) checkPremises() {
	for i, p := range x.query.Premises {
		values, err := x.valuesOf(p.Of)
		if err != nil || slices.ContainsFunc(values, func(v datum.Value) bool { return !x.satisfies(p, v) }) {
			x.refuted = append(x.refuted, i)
		}
	}
}

func (x *run) satisfies(p *plan.Premise, v datum.Value) (ok bool) {
	v, err := datum.CastAnyDigits(v, x.query.Fields[p.Of.Column].Type)
	if err == nil {
		x.frame[p.Of.Column] = v
		ok, _ = x.holds(p.Test) // an error refutes it
	}
	return ok
}

// withoutRefuted returns the bounds whose premises hold.
func (p *planner) withoutRefuted(bounds []*plan.Bound) []*plan.Bound {
	return slices.DeleteFunc(slices.Clone(bounds), func(b *plan.Bound) bool {
		return slices.Contains(p.env.refuted, slices.Index(p.Premises, b.If))
	})
}
