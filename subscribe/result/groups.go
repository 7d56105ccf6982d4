package result

import "kalamlog.dev/kalam/internal/sql/datum"

// groups holds the aggregates of each group of a grouped query.
type groups struct {
	plan    *Plan
	output  set
	reserve int // number of values that can be removed from a min or max
	byKey   map[string]*group
	changed []*group // changed since the last update
	bytes   int      // memory use of all groups

	key    []byte        // scratch buffer
	values []datum.Value // scratch buffer
}

// group is the state of one group. It produces a result row if it satisfies HAVING.
type group struct {
	id           string       // encoded group keys
	values       datum.Values // keys, then aggregates
	rows         int64        // number of rows in the group
	accumulators []accumulator
	changed      bool // changed since the last update
}

// Estimated sizes of a group, excluding its aggregates, and of one aggregate.
const (
	groupBytes       = 200
	accumulatorBytes = 96
)

func newGroups(p *Plan, output set, reserve int) *groups {
	g := &groups{plan: p, output: output, reserve: reserve, byKey: map[string]*group{}}
	if len(p.Grouping.Keys) == 0 {
		g.markChanged(g.newGroup("", nil))
	}
	return g
}

// count adds row to its group (n = 1) or removes it (n = -1).
func (g *groups) count(row datum.Row, n int) error {
	of, err := g.groupOf(row)
	if err != nil {
		return err
	}
	of.rows += int64(n)
	calls, before := g.plan.Grouping.Aggregates, g.bytes
	for i := range calls {
		grown, err := calls[i].accumulate(of.accumulators[i], row, n)
		if err != nil {
			return err
		}
		if g.bytes += grown; g.bytes-before > MaxRowBytes {
			return ErrLargeRow
		}
	}
	g.markChanged(of)
	return nil
}

// groupOf returns the group of row, and creates it if necessary.
func (g *groups) groupOf(row datum.Row) (*group, error) {
	keys := g.plan.Grouping.Keys
	g.key, g.values = g.key[:0], g.values[:0]
	room := MaxRowBytes
	for _, p := range keys {
		v, err := p.Eval(row)
		if err != nil {
			return nil, err
		}
		if room -= v.Size(); room < 0 {
			return nil, ErrLargeRow
		}
		key := datum.Canonical(v)
		if !p.Type().HoldsJSONB() { // a group shows the scales of its first row
			v = key
		}
		g.key, g.values = datum.AppendValue(g.key, key), append(g.values, v)
	}
	if known := g.byKey[string(g.key)]; known != nil {
		return known, nil
	}
	return g.newGroup(string(g.key), g.values), nil
}

func (g *groups) newGroup(id string, keys []datum.Value) *group {
	calls := g.plan.Grouping.Aggregates
	n := &group{id: id, values: make(datum.Values, len(keys)+len(calls)), accumulators: make([]accumulator, len(calls))}
	g.bytes += groupBytes + 2*len(id) + accumulatorBytes*len(calls)
	for i, v := range keys {
		n.values[i] = v.Clone()
		g.bytes += v.Size()
	}
	for i := range calls {
		n.accumulators[i] = calls[i].newAccumulator(g.reserve)
	}
	g.byKey[id] = n
	return n
}

// markChanged schedules n for the next update.
func (g *groups) markChanged(n *group) {
	if !n.changed {
		n.changed = true
		g.changed = append(g.changed, n)
	}
}

// update writes the changed groups to the output set. It stops early if the memory use exceeds most
// bytes. It may fail with ErrRebuild.
func (g *groups) update(most int) error {
	for _, n := range g.changed {
		n.changed = false
		if err := g.updateGroup(n); err != nil || g.memory() > most {
			return err
		}
	}
	g.changed = g.changed[:0]
	return nil
}

// updateGroup updates the row of one group.
func (g *groups) updateGroup(n *group) error {
	grouping := g.plan.Grouping
	if n.rows == 0 && len(grouping.Keys) > 0 {
		g.dropGroup(n)
		g.output.remove(n.id)
		return nil
	}
	for i, cell := range n.accumulators {
		v, err := cell.value()
		if err != nil {
			return err
		}
		n.values[len(grouping.Keys)+i] = v
	}
	if grouping.Having != nil {
		if ok, err := grouping.Having.Match(n.values); !ok || err != nil {
			g.output.remove(n.id)
			return err
		}
	}
	return g.plan.put(g.output, n.id, n.values)
}

// dropGroup removes an empty group. The memory of its aggregates' values was already subtracted.
func (g *groups) dropGroup(n *group) {
	delete(g.byKey, n.id)
	g.bytes -= groupBytes + 2*len(n.id) + accumulatorBytes*len(n.accumulators)
	for _, v := range n.values[:len(g.plan.Grouping.Keys)] {
		g.bytes -= v.Size()
	}
}

func (g *groups) memory() int { return g.bytes + g.output.memory() }
