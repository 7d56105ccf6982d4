package dataflow

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// Inheritance tells how the only Group of a plan continues that of the plan before it, whose sources
// have lost rows. Positions are counted from 0, and -1 stands for none.
type Inheritance struct {
	Aggregates []Inherited `json:"aggregates"`           // for each aggregate
	OtherRows  bool        `json:"other_rows,omitempty"` // the conditions below the Group have changed
	Keys       []int       `json:"keys"`                 // for each result column, the key of the Group that it copies
	Reads      [][]int     `json:"reads"`                // for each result column, the aggregates that it depends on

	// Timed has an element for each Temporal that takes over closed windows: the old position of each field.
	Timed [][]int `json:"timed,omitempty"`

	// Departures tells when the other closed windows leave.
	Departures []Departure `json:"departures,omitempty"`

	// Cut is set, at most with Departures, if the plan inherits only rows of the table.
	Cut *catalog.Cut `json:"cut,omitempty"`

	// Extension is set, at most with the Cut of the earlier plan, if all operators inherit.
	Extension Extension `json:"extension,omitempty"`

	// Leaders is set alone if a Top inherits instead. It has the old position of each field of its input.
	Leaders []int `json:"leaders,omitempty"`
}

// Inherited is the origin of an aggregate.
type Inherited struct {
	From    int  `json:"from"`              // the old aggregate whose state it continues
	Changed bool `json:"changed,omitempty"` // that had another argument
	Unknown bool `json:"unknown,omitempty"` // some groups may have no value for it
}

// Mixes reports whether a value can combine rows that the two queries have counted differently.
func (h *Inheritance) Mixes() bool {
	return h.OtherRows || slices.ContainsFunc(h.Aggregates, func(a Inherited) bool { return a.Changed })
}

// rollup is a plan with one Group, below which each event counts by itself.
type rollup struct {
	*analysis
	group *operator
	above []*operator
}

var errNoRollup = errors.New("only one GROUP BY without list aggregates, over streams and lookups by key, can keep its results, or else a lookup join or top-N with the same conditions, or a view with lateness that shows its window")

func rollupOf(g *catalog.Generation) (*rollup, error) {
	if g.Plan == nil {
		return nil, errNoRollup
	}
	a, err := analyze(g)
	if err != nil {
		return nil, err
	}
	r := &rollup{analysis: a, group: a.firstOf(flowplan.Group)}
	if r.group == nil || a.extension != nil || a.input(r.group).opaque {
		return nil, errNoRollup
	}
	for op := r.group.parent; op != nil; op = op.parent {
		if op.Op != flowplan.Filter && op.Op != flowplan.Project && op.Op != flowplan.Temporal {
			return nil, errNoRollup
		}
		r.above = append(r.above, op)
	}
	return r, nil
}

// allOf returns the operators of a kind, inputs first.
func (p *Program) allOf(kind flowplan.Op) []*operator {
	return slices.DeleteFunc(slices.Clone(p.operators), func(op *operator) bool { return op.Op != kind })
}

func (p *Program) firstOf(kind flowplan.Op) *operator { return cmp.Or(p.allOf(kind)...) }

func (r *rollup) keys() []term       { return r.outputs(r.group)[:len(r.group.Keys)] }
func (r *rollup) aggregates() []term { return r.outputs(r.group)[len(r.group.Keys):] }

// retracts reports whether rows can leave a group.
func (r *rollup) retracts() bool { return !r.group.inputs[0].appendOnly }

// having identifies the conditions on groups, except for the offsets of times.
func (r *rollup) having() term {
	t := r.result().rowSet()
	for _, op := range r.above {
		for _, b := range op.Bounds {
			t = termOf(b.Leaves, t, r.input(op).columns[b.Column])
		}
	}
	return t
}

// closing identifies the time at which the state of a group is freed.
func (r *rollup) closing() (t term) {
	for _, b := range r.group.Expires {
		t = termOf(b.Offset, r.input(r.group).columns[b.Column])
	}
	return t
}

// succession compares two rollups.
type succession struct {
	Inheritance
	old, next *rollup
}

// Inherit changes next.Plan so that it continues the groups of old. key has the result columns of the
// table's key. The error tells users why that is not possible.
func Inherit(old, next *catalog.Generation, key []int) (_ *Inheritance, err error) {
	s := new(succession)
	if s.old, err = rollupOf(old); err != nil {
		return nil, err
	}
	if s.next, err = rollupOf(next); err != nil {
		return nil, err
	}
	if err := cmp.Or(s.matchKeys(key), s.matchAggregates()); err != nil {
		return nil, err
	}
	if err := cmp.Or(s.checkConditions(), s.matchClosed()); err != nil {
		return nil, err
	}
	return &s.Inheritance, s.addTo(next)
}

func (h *Inheritance) addTo(g *catalog.Generation) error {
	return editPlan(g, func(p *Plan) { p.Inherits = h })
}

func editPlan(g *catalog.Generation, edit func(*Plan)) error {
	var plan Plan
	err := json.Unmarshal(g.Plan, &plan)
	if err == nil {
		edit(&plan)
		g.Plan, err = json.Marshal(plan)
	}
	return err
}

// positions returns where each of some terms is among others.
func positions(terms, others []term) (all []int) {
	for _, t := range terms {
		all = append(all, slices.IndexFunc(others, t.equals))
	}
	return all
}

func (s *succession) matchKeys(key []int) error {
	s.Keys = positions(s.next.results(), s.next.keys())
	before := positions(s.old.results(), s.old.keys())
	if !slices.EqualFunc(s.old.keys(), s.next.keys(), term.equals) || slices.ContainsFunc(key, func(i int) bool { return s.Keys[i] < 0 || s.Keys[i] != before[i] }) {
		return errors.New("GROUP BY must stay the same, and be the key of the view")
	}
	return nil
}

// matchAggregates finds for each aggregate the same one, or else the one in its place in a column.
func (s *succession) matchAggregates() error {
	for _, from := range positions(s.next.aggregates(), s.old.aggregates()) {
		s.Aggregates = append(s.Aggregates, Inherited{From: from})
	}
	for _, t := range s.next.results() {
		s.Reads = append(s.Reads, t.aggregates)
	}
	for column, before := range s.old.results() {
		for n, i := range s.Reads[column] {
			if s.Aggregates[i].From >= 0 {
				continue
			}
			if len(before.aggregates) != len(s.Reads[column]) || !s.next.group.grouping.aggregates[i].continues(&s.old.group.grouping.aggregates[before.aggregates[n]]) {
				return fmt.Errorf("column %d has another aggregate function or type; add it as a new column", column+1)
			}
			s.Aggregates[i] = Inherited{From: before.aggregates[n], Changed: true}
		}
	}
	for i, a := range s.Aggregates {
		s.Aggregates[i].Unknown = a.From < 0 || s.old.heir != nil && s.old.heir.Aggregates[a.From].Unknown
	}
	return nil
}

// continues reports whether a can use the state of old.
func (a *aggregator) continues(old *aggregator) bool {
	sameType := a.result.Equal(old.result) || a.spec.Wide != old.spec.Wide
	return a.spec.Func == old.spec.Func && a.spec.Distinct == old.spec.Distinct && sameType && a.function.Of.Equal(old.function.Of) &&
		slices.EqualFunc(a.order, old.order, func(x, y sortColumn) bool {
			return x.Desc == y.Desc && x.NullsFirst == y.NullsFirst && x.typ.Equal(y.typ)
		})
}

func (s *succession) checkConditions() error {
	s.OtherRows = !s.old.input(s.old.group).rowSet().equals(s.next.input(s.next.group).rowSet())
	if s.Mixes() && (s.old.retracts() || s.next.retracts()) { // it would retract other values than it has added
		return errors.New("a query that also reads a table must keep its FROM, WHERE and existing aggregates")
	}
	if slices.ContainsFunc(s.next.having().aggregates, func(i int) bool { return s.Aggregates[i].Unknown }) {
		return errors.New("HAVING cannot use an aggregate that the kept rows lack")
	}
	return nil
}

// matchClosed handles the windows whose state the old plan has freed. They must stay closed, and those
// that wait for a time must still enter and leave the result.
func (s *succession) matchClosed() error {
	if s.old.group.Expires == nil {
		return nil
	}
	if !s.old.closing().equals(s.next.closing()) {
		return errors.New("the option lateness must stay, so that closed windows remain closed")
	}
	old, next := s.old.allOf(flowplan.Temporal), s.next.allOf(flowplan.Temporal)
	if len(old)+len(next) == 0 {
		return nil
	}
	s.equateChanged()
	before := s.old.results()
	same := len(old) == len(next) && s.old.having().equals(s.next.having()) && slices.EqualFunc(before, s.next.results()[:len(before)], term.equals)
	for i := 0; same && i < len(old); i++ {
		same = !slices.Contains(positions(s.old.outputs(old[i]), s.next.outputs(next[i])), -1)
		s.Timed = append(s.Timed, positions(s.next.outputs(next[i]), s.old.outputs(old[i])))
		for to, from := range s.Timed[i] { // a sum has the same term if it is Wide
			same = same && (from < 0 || old[i].fields[from].Type.Kind == next[i].fields[to].Type.Kind)
		}
		if slices.ContainsFunc(old[i].Bounds, func(b flowplan.Bound) bool { return b.Leaves }) {
			break // it also stores the rows that it has passed on
		}
	}
	var shown bool
	s.Departures, shown = s.departures()
	if !same {
		s.Timed = nil
	}
	if !same && !shown {
		return errors.New("the ttl, HAVING and columns of closed windows can change only if the view shows the window, and no row waits for now() to enter it")
	}
	return nil
}

// equateChanged gives each changed aggregate the term of the one that it continues.
func (s *succession) equateChanged() {
	for i, a := range s.Aggregates {
		if a.Changed {
			s.next.meanings[s.next.group.Node].columns[s.next.group.Aggregates[i].Name] = term{s.old.aggregates()[a.From].digest, []int{i}}
		}
	}
	for _, op := range s.next.above {
		s.next.describe(op)
	}
}
