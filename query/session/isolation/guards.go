package isolation

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rangecheck"
	"kalamlog.dev/kalam/materializer/row"
)

// The guards of a commit have a budget, which bounds their size and the work of apply.
const (
	guardBudget = 512 << 10 // in bytes
	entryCost   = 200       // of a seek or an entry, in addition to its size
)

// guards builds the preconditions that hold as long as the reads have the same result as in a view.
type guards struct {
	view   *materializer.View
	budget int
	list   []mutation.Mutation
}

// add guards the reads of t, which has some ends in the view.
func (g *guards) add(t *catalog.Table, reads *tableReads, ends []log.Offset) {
	budget := g.budget
	ranges, ok := reads.byPartition(budget / entryCost)
	for p := range ranges {
		for i := 0; ok && i < len(ranges[p]); i++ {
			ok = g.count(t, log.PartitionID(p), &ranges[p][i])
		}
	}
	if !ok {
		g.budget = budget
		g.addWhole(t, ends)
		return
	}
	for p, in := range ranges {
		if len(in) > 0 {
			g.list = append(g.list, rangecheck.Expect(t, log.PartitionID(p), ends[p], in))
		}
	}
}

func (g *guards) addWhole(t *catalog.Table, ends []log.Offset) {
	for p, end := range ends {
		g.list = append(g.list, catalog.ExpectEnd(partitionOf(t, p), end))
	}
}

// count sets r.Entries, and reports whether that was possible within the budget.
func (g *guards) count(t *catalog.Table, p log.PartitionID, r *rangecheck.Range) bool {
	ix, ok := rangecheck.IndexOf(t, r.Index)
	if !ok || ix == nil && len(r.Low)+len(r.High) == 0 {
		return false
	}
	g.budget -= entryCost + len(r.Low) + len(r.High)
	for e, err := range g.view.Entries(t, ix, p, r.Bounds()) {
		g.budget -= entryCost + len(e.Value)
		if err != nil || g.budget < 0 {
			return false
		}
		r.Entries++
	}
	return g.budget >= 0
}

// byPartition returns the ranges that were read. ok is false if there are more than most.
func (t *tableReads) byPartition(most int) (all [][]rangecheck.Range, ok bool) {
	most -= len(t.keys)
	for _, r := range t.ranges {
		most -= len(r.spans) * t.table.Partitions
	}
	if t.whole || most < 0 {
		return nil, false
	}
	all = make([][]rangecheck.Range, t.table.Partitions)
	for key := range t.keys {
		values, err := row.DecodeKey(t.table.Schema(), []byte(key))
		if err != nil {
			return nil, false
		}
		p, err := t.table.PartitionOf(values)
		if err != nil {
			return nil, false
		}
		all[p] = append(all[p], rangecheck.Range{Low: []byte(key), High: []byte(key + "\x00")})
	}
	for _, r := range t.ranges {
		for _, s := range r.spans {
			in := rangecheck.Range{Low: []byte(s.Low), High: []byte(s.High)}
			if r.index != nil {
				in.Index = r.index.ID
			}
			for p := range all {
				all[p] = append(all[p], in)
			}
		}
	}
	return all, true
}
