package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// published returns what the readers of a complete query with the frontier f can rely on.
func (e expirer) published(r *relation, f frontier, outputs []string) *catalog.Frontier {
	all := &catalog.Frontier{Prompt: r.isPrompt()}
	window, _ := e.closest(r, f, r.symbols)
	for i, column := range outputs {
		s := e.times.timeOf(r, ref(column))
		lag, ok := f.lag(s)
		if !ok {
			s, lag, ok = e.groupedTime(r, s)
		}
		if !ok {
			continue
		}
		t := catalog.ResultTime{Column: i, Lag: lag}
		if e.options.TTL > 0 && window.Column != "" {
			t.Leaves = e.leaves(s, e.times.timeOf(r, ref(window.Column)), column == window.Column)
		}
		all.Times = append(all.Times, t)
	}
	return all
}

// leaves returns catalog.ResultTime.Leaves for the time s, if the ttl counts from the end of window.
func (e expirer) leaves(s, window shifted, isWindow bool) *int64 {
	switch {
	case isWindow:
		return new(micros(e.options.TTL) - s.least)
	case s.baseName() == window.baseName():
		return new(micros(e.options.TTL) - s.most)
	}
	return nil
}

// groupedTime resolves a time that the last Group of r takes from one of its rows, such as max(ts) or the
// start of a session, and returns its lag.
func (e expirer) groupedTime(r *relation, s shifted) (_ shifted, lag int64, ok bool) {
	for r.Op == flowplan.Project || r.Op == flowplan.Filter {
		r = r.inputs[0]
	}
	if r.Op != flowplan.Group || r.Expires == nil || r.Session != "" && !r.Forgets || !e.times.isTime(s.base) {
		return s, 0, false
	}
	column := r.Expires[0].Column
	if i := slices.IndexFunc(r.Aggregates, func(a flowplan.Aggregate) bool { return a.Func == "first" && same(s.base, ref(a.Name)) }); i >= 0 {
		column = r.Aggregates[i].Arg
	} else if !same(s.base, ref(r.Session)) {
		return s, 0, false
	}
	s = e.times.timeOf(r.inputs[0], ref(column)).by(s.least, s.most)
	lag, ok = e.frontierAt(r.inputs[0], r.Expires[0]).lag(s)
	return s, lag, ok
}

// isPrompt reports whether r only filters its events, converts them, and joins them with tables.
func (r *relation) isPrompt() bool {
	switch {
	case !r.contains(flowplan.Admit):
		return true
	case r.Op == flowplan.Freeze:
		r = r.inputs[0]
	case r.followsClock(), !r.rowwise() && r.Op != flowplan.Union:
		return false
	}
	return !slices.ContainsFunc(r.inputs, func(in *relation) bool { return !in.isPrompt() })
}
