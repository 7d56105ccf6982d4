package dataflow

import (
	"strconv"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/dataflow/internal/eventtime"
)

// CutAt changes g so that it leaves the rows before a cut as they are. If it has a ttl, they are
// deleted at their time plus leaves.
func CutAt(g *catalog.Generation, cut catalog.Cut, leaves int64) error {
	h := Inheritance{Cut: &cut}
	if g.TTL > 0 {
		h.Departures = []Departure{{expr.Encode(expr.Column{Name: strconv.Itoa(cut.Column)}), leaves}}
	}
	g.Cut = &cut
	return h.addTo(g)
}

// precedesCut reports whether a result row belongs to an earlier generation.
func (p *Program) precedesCut(values []datum.Value) bool {
	return p.cut != nil && eventtime.Of(values[p.cut.Column]) < eventtime.UnixEpoch.Plus(p.cut.Before)
}

// retains reports whether the first publication keeps a row of the table, and counts it.
func (r *Run) retains(key []byte) bool {
	p := r.program
	final := p.heir != nil && p.heir.lacks(r, key) || p.cut != nil && p.precedesCut(r.sink.Values(key))
	stays := final && p.stays(r, key)
	r.Rows += oneIf(stays)
	return stays
}

// StartAt changes next so that its watermark starts at w, if it has the same event times as old. Both
// must have a lateness.
func StartAt(w *Watermark, old, next *catalog.Generation) error {
	var times [2]meaning
	for i, g := range []*catalog.Generation{old, next} {
		a, err := analyze(g)
		if err != nil {
			return err
		}
		for _, op := range a.allOf(flowplan.Admit) {
			times[i].rows = append(times[i].rows, a.input(op).columns[op.Bounds[0].Column])
		}
	}
	if !times[0].rowSet().equals(times[1].rowSet()) {
		return nil
	}
	return editPlan(next, func(p *Plan) { p.Lateness.Start = int64(w.at) })
}
