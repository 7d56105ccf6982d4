package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// Closing describes a query whose open rows depend only on recent events. Durations are microseconds.
type Closing struct {
	Reach int64 // events that trail the watermark by more affect only final rows

	Column int   // of the result, which tells whether a row is final; -1: none
	Lag    int64 // a row is final if that column trails the watermark by more
	Leaves int64 // with a ttl, a row leaves this long after that column
}

// closing returns nil if an event of any age can affect the open rows of r, which has the frontier f.
func (e expirer) closing(r *relation, f frontier, outputs []string) *Closing {
	reach, ok := e.reach(r)
	if !ok {
		return nil
	}
	c := &Closing{Reach: reach, Column: -1}
	shown, ok := e.closest(r, f, outputs)
	if best, _ := e.closest(r, f, r.symbols); ok && (e.options.TTL == 0 || e.delay(r, best) == e.delay(r, shown)) {
		c.Reach, c.Column, c.Lag = reach+e.delay(r, shown), slices.Index(outputs, shown.Column), shown.Offset
		c.Leaves = micros(e.options.TTL) - e.times.timeOf(r, ref(shown.Column)).least
	}
	return c
}

// delay returns how long after the time of its event a row of r can reach a bound.
func (e expirer) delay(r *relation, b flowplan.Bound) int64 {
	return max(0, b.Offset+e.times.timeOf(r, ref(b.Column)).most)
}

// reach returns for how long the operators in r remember an event, if they all forget it.
func (e expirer) reach(r *relation) (longest int64, _ bool) {
	if r.Op == flowplan.Admit {
		return 0, true
	}
	for side, in := range r.inputs {
		if !in.contains(flowplan.Admit) && in.readsOnlyTables() {
			continue
		}
		below, ok := e.reach(in)
		switch expires := r.Expires != nil && r.Expires[side].Column != ""; {
		case ok && r.rowwise() && !r.followsClock():
		case ok && expires && r.Op != flowplan.AsOf && (r.isJoin() || r.Session == "" && slices.Contains(r.Keys, r.Expires[side].Column)):
			below += e.delay(in, r.Expires[side])
		default:
			return 0, false
		}
		longest = max(longest, below)
	}
	return longest, r.contains(flowplan.Admit)
}

// readsOnlyTables reports whether no rows can expire from the sources of r.
func (r *relation) readsOnlyTables() bool {
	if r.Op == flowplan.Source {
		return r.isUpdatable()
	}
	return !slices.ContainsFunc(r.inputs, func(in *relation) bool { return !in.readsOnlyTables() })
}
