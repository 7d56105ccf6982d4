package result

import (
	"cmp"
	"math"
	"slices"
)

// orderedSet holds the first rows of an ordered result, followed by a reserve of further rows. For
// a grouped query it holds all rows, because the groups are already in memory.
type orderedSet struct {
	all bool // the rows are groups
	top topK[*row]

	offset    int // index in top of the first row of the result
	end       int // index after the last row of the result
	byID      map[string]*row
	published orderedRows // returned by rows
	changed   bool        // a row before end may have changed since the last call of changes
	bytes     int
}

func newOrderedSet(p *Plan) *orderedSet {
	r := &orderedSet{all: p.Grouping != nil, offset: p.Offset, end: p.Offset + p.Limit, byID: map[string]*row{}}
	r.top.compare = func(a, b *row) int {
		for i := range p.Order {
			if c := p.Order[i].compare(a.sort[i], b.sort[i]); c != 0 {
				return c
			}
		}
		return cmp.Compare(a.id, b.id)
	}
	return r
}

func (r *orderedSet) accepts(x *row) bool { return r.top.covers(x) }

func (r *orderedSet) put(x *row) {
	r.remove(x.id)
	at, _ := r.top.find(x)
	r.changed = r.changed || at < r.end
	r.byID[x.id] = x
	r.bytes += x.memory()
	for _, dropped := range r.top.insert(at, x) {
		r.forget(dropped)
	}
}

// trim truncates a full reserve at once, which put does only at twice the size.
func (r *orderedSet) trim() {
	if len(r.top.items) < r.top.keep {
		return
	}
	for _, dropped := range r.top.truncate(r.top.keep) {
		r.forget(dropped)
	}
}

func (r *orderedSet) remove(id string) {
	held := r.byID[id]
	if held == nil {
		return
	}
	at, _ := r.top.find(held)
	r.changed = r.changed || at < r.end
	r.top.remove(at)
	r.forget(held)
}

func (r *orderedSet) forget(x *row) {
	delete(r.byID, x.id)
	r.bytes -= x.memory()
}

func (r *orderedSet) reset(reserve int) {
	r.top.keep = r.end + reserve + 1
	if r.all {
		r.top.keep = math.MaxInt / 2
	}
	clear(r.byID)
	r.top.items, r.top.truncated, r.top.bound = nil, false, nil
	r.bytes, r.changed = 0, true
}

func (r *orderedSet) touched() bool { return r.changed }

func (r *orderedSet) changes() ([]Change, error) {
	if !r.top.complete(r.end) {
		return nil, ErrRebuild
	}
	if !r.changed {
		return nil, nil
	}
	r.changed = false
	n := len(r.top.items)
	before := r.published
	r.published = slices.Clone(r.top.items[min(r.offset, n):min(r.end, n)])
	return before.Diff(r.published), nil
}

func (r *orderedSet) rows() Rows { return r.published }

func (r *orderedSet) memory() int { return r.bytes }

// orderedRows are the rows of an ordered result.
type orderedRows []*row

func (l orderedRows) Diff(now Rows) []Change { return diffLists(l, now.(orderedRows)) }
