package viewplan

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// expirer adds the watermark to a complete query, and marks the state that it frees.
type expirer struct {
	options catalog.Expiry
	symbols *symbolTable
	keys    keyFinder
	times   timeFinder
}

// frontier says how old the future deltas of a relation can be. For the name of a base time, it has the
// microseconds by which that time can trail the watermark.
type frontier map[baseName]int64

// lag returns how far a time can trail the watermark, if that is limited.
func (f frontier) lag(s shifted) (int64, bool) {
	lag, ok := f[s.baseName()]
	return lag - s.least, ok
}

// limit records that a time trails the watermark by at most lag.
func (f frontier) limit(s shifted, lag int64) {
	if known, ok := f[s.baseName()]; !ok || lag+s.most < known {
		f[s.baseName()] = lag + s.most
	}
}

// or returns the frontier of deltas that satisfy f or other.
func (f frontier) or(other frontier) frontier {
	both := frontier{}
	for name, lag := range f {
		if second, ok := other[name]; ok {
			both[name] = max(lag, second)
		}
	}
	return both
}

// The defaults of the option idle_timeout, unless the lateness is longer. Sources that are all silent
// get more time, because they add no state, and an outage must not make their events late.
const (
	defaultIdle   = limit.Duration(5 * time.Minute)
	defaultSilent = limit.Duration(24 * time.Hour)
)

func micros(d limit.Duration) int64 { return time.Duration(d).Microseconds() }

// lateness returns Plan.Lateness.
func lateness(e catalog.Expiry) *dataflow.Lateness {
	if e.Lateness == 0 {
		return nil
	}
	return &dataflow.Lateness{
		Bound:  micros(e.Lateness),
		Idle:   micros(cmp.Or(e.IdleTimeout, max(e.Lateness, defaultIdle))),
		Silent: micros(cmp.Or(e.IdleTimeout, max(e.Lateness, defaultSilent))),
	}
}

// withExpiry applies the options lateness and ttl to a complete query, and describes them in result.
func (e expirer) withExpiry(r *relation, outputs []string, result *Result) *relation {
	e.symbols.requireVersion2("the expiry of state")
	e.admitEvents(r)
	f := e.expire(r)
	result.Closing, result.Frontier = e.closing(r, f, outputs), e.published(r, f, outputs)
	if e.options.TTL > 0 {
		return e.withTTL(r, f)
	}
	if !r.expires() {
		refuseOption("group by a window such as time_bucket(INTERVAL '1 hour', ts), limit the time between joined events, or remove the option",
			"lateness would free no state of this query")
	}
	return r
}

func (r *relation) expires() bool {
	return r.Expires != nil || slices.ContainsFunc(r.inputs, (*relation).expires)
}

// keepsEvents reports whether a join or a window function in r stores events that never expire.
func (r *relation) keepsEvents() bool {
	for side, in := range r.inputs {
		stores := (r.isJoin() || r.isSequence() || r.Op == flowplan.Tick) && (r.Expires == nil || r.Expires[side].Column == "")
		if stores && in.passesEvents() || in.keepsEvents() {
			return true
		}
	}
	return false
}

// passesEvents reports whether the rows of r grow with the events.
func (r *relation) passesEvents() bool {
	reduces := r.Expires == nil && (r.Op == flowplan.Group || r.Op == flowplan.Top || r.Op == flowplan.Temporal)
	return r.Op == flowplan.Admit || r.AppendOnly || !reduces && slices.ContainsFunc(r.inputs, (*relation).passesEvents)
}

// withTTL removes each row when the ttl has passed since the end of its window.
func (e expirer) withTTL(r *relation, f frontier) *relation {
	window, ok := e.closest(r, f, r.symbols)
	if !ok {
		refuseOption("group by a window, or use a condition such as HAVING max(ts) > now() - INTERVAL '1 day'", "ttl needs a window or an event time for each row of the result")
	}
	end := flowplan.Bound{Offset: micros(e.options.TTL) - e.times.timeOf(r, ref(window.Column)).least, Leaves: true}
	r, end.Column = e.symbols.extend(r, e.symbols.cast(ref(window.Column), timestampTZ))
	return above(r, flowplan.Node{Op: flowplan.Temporal, Bounds: []flowplan.Bound{end}, Final: &window.Offset})
}

// closest returns the column that tells the event time most precisely, and its lag.
func (e expirer) closest(r *relation, f frontier, columns []string) (best flowplan.Bound, found bool) {
	var delay int64
	for _, column := range columns {
		s := e.times.timeOf(r, ref(column))
		if lag, ok := f.lag(s); ok && (!found || lag+s.most < delay) {
			best, delay, found = flowplan.Bound{Column: column, Offset: lag}, lag+s.most, true
		}
	}
	return best, found
}

// expire sets Node.Expires in r and below it, and returns the frontier of r.
func (e expirer) expire(r *relation) frontier {
	var inputs []frontier
	for _, in := range r.inputs {
		inputs = append(inputs, e.expire(in))
	}
	f := frontier{}
	switch r.Op {
	case flowplan.Source, flowplan.Unit, flowplan.Tick, flowplan.Freeze, flowplan.Collect:
	case flowplan.Admit:
		f.limit(e.times.timeOf(r, ref(r.Bounds[0].Column)), 0)
	case flowplan.Filter, flowplan.Project, flowplan.Expand:
		return inputs[0]
	case flowplan.Temporal: // the clock is never behind the watermark
		f = inputs[0]
		for _, b := range r.Bounds {
			f = f.or(e.frontierAt(r, b))
		}
	case flowplan.Union:
		for _, symbol := range r.symbols {
			a, first := inputs[0].lag(e.times.timeOf(r.inputs[0], ref(symbol)))
			b, second := inputs[1].lag(e.times.timeOf(r.inputs[1], ref(symbol)))
			if first && second {
				f.limit(e.times.timeOf(r, ref(symbol)), max(a, b))
			}
		}
	case flowplan.AsOf:
		return e.expireAsOf(r, inputs)
	case flowplan.Group, flowplan.Top, flowplan.Window:
		return e.expireGroups(r, inputs[0])
	case flowplan.InnerJoin, flowplan.LeftJoin, flowplan.MarkJoin:
		return e.expireJoin(r, inputs)
	}
	return f
}

// frontierAt returns the frontier of the rows of r for which a bound is not before the watermark.
func (e expirer) frontierAt(r *relation, b flowplan.Bound) frontier {
	f := frontier{}
	f.limit(e.times.timeOf(r, ref(b.Column)), b.Offset+b.Clock.Lag())
	return f
}

// expireGroups frees the groups of an operator that has a window among its keys, or else what its
// order allows.
func (e expirer) expireGroups(r *relation, in frontier) frontier {
	window, ok := e.closest(r.inputs[0], in, r.Keys)
	if !ok && r.isSequence() {
		return e.expireSequence(r, in)
	}
	if !ok {
		if r.Op == flowplan.Group {
			e.expireSessions(r, in)
		}
		return nil
	}
	r.Expires = []flowplan.Bound{window}
	if r.Op == flowplan.Group { // it passes on only the keys, which are those of an input delta
		return in
	}
	return e.frontierAt(r.inputs[0], window)
}

// expireJoin frees the rows that no future delta of the other input can match.
func (e expirer) expireJoin(r *relation, inputs []frontier) frontier {
	f := frontier{}
	for side := range r.inputs {
		passed := side == 0 || r.Op == flowplan.InnerJoin // otherwise its columns can be NULL
		if event, ok := e.closest(r.inputs[side], inputs[side], r.inputs[side].symbols); ok && passed && e.joinsTable(r, side) {
			return e.freeze(r, side, event)
		}
		if matched := e.expireSide(r, side, inputs); passed {
			maps.Copy(f, inputs[side].or(matched))
		}
	}
	return f
}

// expireSide handles one input of a join, and returns the frontier of its rows that can still be matched.
func (e expirer) expireSide(r *relation, side int, inputs []frontier) frontier {
	matched := frontier{}
	for _, o := range e.times.timeOrders(r) {
		if o.side != side {
			continue
		}
		lag, ok := inputs[1-side].lag(e.times.timeOf(r.inputs[1-side], o.earlier))
		if !ok {
			continue
		}
		in, later := r.inputs[side], e.times.shiftOf(o.later)
		matched.limit(e.times.timeOf(in, o.later), lag)
		own, final := inputs[side].lag(e.times.timeOf(in, later.base)) // a row must stay while it can be retracted
		if !final && in.retracts() {
			continue
		}
		until := flowplan.Bound{Offset: max(own, lag+later.most)}
		r.inputs[side], until.Column = e.symbols.extend(in, later.base)
		r.expireInput(side, until)
	}
	return matched
}

// expireInput sets one of Node.Expires of a join, unless it already has a shorter one.
func (r *relation) expireInput(side int, until flowplan.Bound) {
	if r.Expires == nil {
		r.Expires = make([]flowplan.Bound, 2)
	}
	if b := &r.Expires[side]; b.Column == "" || until.Offset < b.Offset {
		*b = until
	}
}

// retracts reports whether rows can leave r.
func (r *relation) retracts() bool {
	keeps := r.AppendOnly || r.rowwise() && !r.followsClock() || r.Op == flowplan.InnerJoin || r.Op == flowplan.Union
	return !keeps || slices.ContainsFunc(r.inputs, (*relation).retracts)
}

// joinsTable reports whether the other input of a join has no events. A joined row must not be
// identified by the table's key alone, which could then recur.
func (e expirer) joinsTable(r *relation, side int) bool {
	other := r.inputs[1-side]
	return !other.contains(flowplan.Admit) && other.streams() == nil && !e.keys.matchesOnce(r, side, e.keys.of(r.inputs[side]))
}

// freeze frees the events in a join with a table. Changes of the table then no longer affect them.
func (e expirer) freeze(r *relation, side int, event flowplan.Bound) frontier {
	join := *r
	join.expireInput(side, event)
	*r = *above(&join, flowplan.Node{Op: flowplan.Freeze, Bounds: []flowplan.Bound{event}})
	return e.frontierAt(r, event)
}
