package viewplan

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// branch is a source with the filters, projections and expansions directly above it.
type branch struct {
	top, source *relation
	times       []expr.Node // the candidates for its event time
}

// branches returns the branches of r.
func (r *relation) branches() (all []*branch) {
	source := r
	for source.rowwise() && !source.followsClock() {
		source = source.inputs[0]
	}
	if source.Op == flowplan.Source {
		return []*branch{{top: r, source: source}}
	}
	for _, in := range r.inputs {
		all = append(all, in.branches()...)
	}
	return all
}

// streams returns the streams, topics and event tables in r, except those that it reduces to one row
// for each key, which makes them tables.
func (r *relation) streams() (all []*relation) {
	if r.Op == flowplan.Source && !r.isUpdatable() {
		return []*relation{r}
	}
	for _, in := range r.inputs {
		if r.Op != flowplan.Top || r.Limit != 1 {
			all = append(all, in.streams()...)
		}
	}
	return all
}

// admitEvents chooses the event time of each source that has one, and adds its Admit operator.
func (e expirer) admitEvents(root *relation) {
	all, used := root.branches(), e.usedTimes(root)
	for _, b := range all {
		for _, n := range used {
			known := slices.ContainsFunc(b.times, func(t expr.Node) bool { return slices.Equal(expr.Encode(t), expr.Encode(n)) })
			if b.top.provides(n) && !known {
				b.times = append(b.times, n)
			}
		}
	}
	timed := e.namedBranches(all)
	for _, b := range all {
		if b.times != nil && !b.source.isUpdatable() && !slices.Contains(timed, b) {
			timed = append(timed, b)
		}
	}
	if timed == nil {
		timed = fallbackBranches(all, root.streams())
	}
	for _, b := range timed {
		if len(b.times) > 1 {
			refuseOption("name it, as in WITH (event_time = 'table.column')", "the event time of %s is ambiguous", b.source.table.QualifiedName())
		}
		e.admit(b)
	}
}

// usedTimes returns the bases of the times by which r and the operators below it group, sort or join.
func (e expirer) usedTimes(r *relation) (all []expr.Node) {
	switch {
	case r.isJoin():
		for _, o := range e.times.timeOrders(r) {
			all = slices.Concat(all, e.basesOf(r.inputs[o.side], o.later), e.basesOf(r.inputs[1-o.side], o.earlier))
		}
	case !r.rowwise():
		for _, key := range r.Keys {
			all = append(all, e.basesOf(r.inputs[0], ref(key))...)
		}
	}
	if r.isSequence() && all == nil {
		all = e.basesOf(r.inputs[0], ref(r.Order[0].Column))
	}
	if r.Op == flowplan.AsOf {
		all = append(all, e.basesOf(r.inputs[1], ref(r.RightOrder[0].Column))...)
	}
	for _, in := range r.inputs {
		all = append(all, e.usedTimes(in)...)
	}
	return all
}

// basesOf returns the base of a time, or those on both sides of a union.
func (e expirer) basesOf(r *relation, n expr.Node) []expr.Node {
	if !e.times.isTime(n) {
		return nil
	}
	base := e.times.timeOf(r, n).base
	if by := r.definitionOf(base); by != nil && by.Op == flowplan.Union {
		return append(e.basesOf(by.inputs[0], base), e.basesOf(by.inputs[1], base)...)
	}
	return []expr.Node{base}
}

// namedBranches returns the branches for which the option event_time has a column, and keeps only their
// times that read it. An unqualified name refers to a keyed table only if no stream has the column.
func (e expirer) namedBranches(all []*branch) (named []*branch) {
	for _, name := range e.options.EventTime {
		found := slices.DeleteFunc(slices.Clone(all), func(b *branch) bool { return b.source.symbolNamed(name) == "" })
		if slices.ContainsFunc(found, func(b *branch) bool { return !b.source.isUpdatable() }) {
			found = slices.DeleteFunc(found, func(b *branch) bool { return b.source.isUpdatable() })
		}
		if len(found) == 0 {
			refuseOption("write 'column' or 'table.column', without an alias", "event_time names %q, which is no column of a source", name)
		}
		for _, b := range found {
			symbol := b.source.symbolNamed(name)
			b.times = slices.DeleteFunc(b.times, func(n expr.Node) bool { return !slices.Contains(symbolsIn(n), symbol) })
			if len(b.times) == 0 {
				b.times = []expr.Node{ref(symbol)}
			}
			if !e.times.isTime(b.times[0]) || slices.Contains(named, b) {
				refuseOption("each source can have one, which is a date or timestamp", "%q cannot be an event time", name)
			}
			named = append(named, b)
		}
	}
	return named
}

// symbolNamed returns the symbol of a source for column or table.column, or "".
func (r *relation) symbolNamed(name string) string {
	if dot := strings.LastIndex(name, "."); dot >= 0 {
		if !strings.EqualFold(name[:dot], r.table.Name) && !strings.EqualFold(name[:dot], r.table.QualifiedName()) {
			return ""
		}
		name = name[dot+1:]
	}
	if place, ok := r.table.Schema().Column(name); ok {
		return r.symbols[place]
	}
	if name == "_timestamp" && r.table.Kind == catalog.Stream {
		return r.symbols[slices.Index(r.ids, catalog.SourceTimestamp)]
	}
	return ""
}

// fallbackBranches chooses the events of a query that uses no time of a stream: the rows of its streams
// at their arrival or, if it has none, those of the only table whose time it uses.
func fallbackBranches(all []*branch, streams []*relation) (timed []*branch) {
	for _, b := range all {
		switch arrival := b.source.symbolNamed("_timestamp"); {
		case slices.Contains(streams, b.source) && arrival != "":
			b.times = []expr.Node{ref(arrival)}
		case len(streams) > 0 || b.times == nil:
			continue
		case timed != nil && timed[0].source.table.ID != b.source.table.ID:
			refuseOption("name their times, as in WITH (event_time = 'a.column, b.column')", "it is ambiguous which tables hold the events")
		}
		timed = append(timed, b)
	}
	return timed
}

// admit adds the Admit operator of a branch above its filters and, if possible, below its expansions.
func (e expirer) admit(b *branch) {
	b.source.events = catalog.EventTime{Timed: true, Computed: true}
	if c, ok := b.times[0].(expr.Column); ok && b.source.provides(c) {
		b.source.events = catalog.EventTime{Timed: true, Column: b.source.ids[slices.Index(b.source.symbols, c.Name)]}
	}
	at, t := b.top, b.source.table
	for at.contains(flowplan.Expand) && at.inputs[0].provides(b.times[0]) {
		at = at.inputs[0]
	}
	n, below := flowplan.Node{Op: flowplan.Admit, Lanes: 1}, *at
	if t.Kind == catalog.Stream && (t.Topic != nil || t.Derived != nil) { // writes to other tables have one order
		n.Lanes = t.Partitions
	}
	in, column := e.symbols.extend(&below, b.times[0])
	if !b.source.isUpdatable() || subset(symbolsIn(b.times[0]), e.keys.of(b.source)[0]) {
		n.Identity = 1
	}
	n.Bounds = []flowplan.Bound{{Column: column}}
	*at = *above(in, n)
}
